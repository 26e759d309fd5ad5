package kvarchive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/node"
	"github.com/hessonite/kv/internal/packed"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/internal/wait"
)

// A review reads back all kept cuts, the oldest first, with one request at a time. A cut shares
// most files with the one before, so each object is read about once. It looks only for changed
// bytes: an object that is missing may just have expired, which only a sweep can tell.

const (
	reviewSuffix = ":review"
	// saveReviewEvery bounds what a new holder does again.
	saveReviewEvery = time.Minute
	// maxFound bounds the spans of a review. Beyond that, the last one takes in intact cuts too.
	maxFound = 100
)

// review is the progress of the reviews, in a key of the cluster.
type review struct {
	Timeline string    `json:"timeline"`
	Began    time.Time `json:"began,omitzero"` // the latest review
	Next     uint64    `json:"next,omitempty"` // the cut at which it goes on; 0: it has ended
	// Covers is when the last complete review began, or else the first one.
	Covers time.Time `json:"covers"`
	// Found are the damaged cuts of the latest review. While that runs, Before has those of the one
	// before it.
	Found  []span `json:"found,omitempty"`
	Before []span `json:"before,omitempty"`
}

// reviewer is the goroutine of a holder that makes the reviews.
type reviewer struct {
	*holder
	review
	limit *wait.Limiter
	runs  map[file]*readRun // of the cut before, by their first files
	stuck int               // how often in a row the cut Next could not be read
}

// readRun is the part of a run that a review has read.
type readRun struct {
	files  int
	total  packed.Measure
	intact int   // so many files have matched a checksum
	gone   bool  // a file is missing
	damage error // of all cuts that need so many files
}

func (h *holder) keepReviewing(ctx context.Context) {
	r := &reviewer{holder: h, limit: wait.NewLimiter(h.CheckBytesPerSecond)}
	for pause := h.Every; wait.Sleep(ctx, pause) == nil; {
		p := h.plan.Load()
		pause = h.Every
		if p == nil || p.last.Number == 0 {
			continue
		}
		err := r.advance(ctx, p)
		h.findings.report("its earlier backups cannot be read back", err)
		soon := min(h.CheckEvery, h.CheckAllEvery) / 8
		pause = max(h.Every, min(soon, time.Minute))
		if err != nil {
			pause = max(pause, min(soon, 10*time.Minute))
		}
	}
}

// advance begins a review if one is due, and goes on with one that has begun.
func (r *reviewer) advance(ctx context.Context, p *plan) error {
	now := r.node.Now()
	if r.Timeline != p.timeline {
		var saved review
		if err := r.load(ctx, reviewSuffix, &saved); err != nil {
			return err
		}
		r.review = saved
		if saved.Timeline != p.timeline {
			r.review = review{Timeline: p.timeline, Covers: now}
		}
	}
	if node.InFuture(r.Began, now) || node.InFuture(r.Covers, now) {
		r.Began, r.Covers = time.Time{}, now
	}
	r.reviewed.Store(new(r.Covers))
	if r.Next == 0 {
		if !r.suspect.Swap(false) && now.Sub(r.Began) < r.CheckAllEvery {
			return nil
		}
		r.Began = now
		r.Next = 1
		r.Before = r.Found
		r.Found = nil
	}
	err := r.readCuts(ctx, p)
	news := len(r.Found)+len(r.Before) > 0
	if err == nil {
		r.Next = 0
		r.Before = nil
		r.runs = nil
		if r.Began.After(r.Covers) {
			r.Covers = r.Began
		}
		r.reviewed.Store(new(r.Covers))
	}
	saveErr := r.note(ctx, reviewSuffix, r.review)
	if err == nil && news {
		signal(r.untidy) // a sweep counts the lost moments
	}
	return errors.Join(err, saveErr)
}

func (r *reviewer) readCuts(ctx context.Context, p *plan) error {
	cuts, err := p.listCuts(ctx, r.store)
	if err != nil {
		return err
	}
	first, _ := slices.BinarySearchFunc(cuts, r.Next, byNumber)
	saved := clock.Start()
	for _, c := range cuts[first:] {
		harm, err := r.readCut(ctx, c)
		if err != nil {
			r.Next, r.stuck = c.Number, r.stuck+1
			return err
		}
		r.Next, r.stuck = c.Number+1, 0
		if harm != nil {
			r.Found = withCut(r.Found, c.Number, span{Cause: survey.Text(harm)})
		}
		if len(r.Found) > maxFound {
			r.Found = r.Found[:maxFound]
			r.Found[maxFound-1].To = c.Number
		}
		if saved.Elapsed() >= saveReviewEvery {
			saved, _ = clock.Start(), r.note(ctx, reviewSuffix, r.review) // or a later one counts
		}
	}
	return nil
}

// readCut returns the damage of a cut, or else a failure of the store.
func (r *reviewer) readCut(ctx context.Context, c cutName) (harm, _ error) {
	m, err := readManifest(ctx, r.store, c.object())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil && !r.isDamage(ctx, err) {
		return nil, err
	} else if last := r.plan.Load().last; err != nil && last.Number == c.Number {
		r.findings.found(damage{cut: c.Number, err: err})
		m = last // the holder stores it again
	} else if err != nil {
		return err, nil
	}
	if r.runs == nil {
		r.runs = map[file]*readRun{}
	}
	needed := map[file]*readRun{}
	for _, ch := range m.Chains {
		for _, files := range ch.Runs {
			read := r.runs[files.file]
			if read == nil || read.files > files.Files {
				read = &readRun{}
			}
			r.runs[files.file], needed[files.file] = read, read
			if err := r.readOn(ctx, read, files); err != nil {
				return nil, err
			}
			if harm == nil {
				harm = read.damage
			}
		}
	}
	r.runs = needed
	return harm, nil
}

// isDamage also counts an object that has been unreadable for long, in a store that works.
func (r *reviewer) isDamage(ctx context.Context, err error) bool {
	if errors.Is(err, kv.ErrBadBackup) || r.stuck < maxUnreadable {
		return errors.Is(err, kv.ErrBadBackup)
	}
	_, err = readMarker(ctx, r.store, r.Timeline)
	return err == nil
}

// readOn reads the files of a run that the cuts before did not need, and compares the checksum.
func (r *reviewer) readOn(ctx context.Context, read *readRun, whole run) error {
	if read.gone || read.damage != nil {
		return nil
	}
	for f := range whole.from(read.files).all() {
		m, err := measureFile(ctx, r.store, f.object(r.Timeline),
			whole.Stored-read.total.Stored+1, r.limit)
		if read.gone = errors.Is(err, fs.ErrNotExist); read.gone {
			return nil
		} else if err != nil && !r.isDamage(ctx, err) {
			return err
		} else {
			read.damage = err
			if err != nil {
				return nil
			}
		}
		read.files, read.total = read.files+1, addMeasures(read.total, measureOf(f, m))
	}
	if whole.compare(r.Timeline, read.total) == nil {
		read.intact = read.files
		return nil
	}
	suspects := whole.from(read.intact)
	read.damage = suspects.errChanged(r.Timeline)
	r.findings.found(damage{files: suspects, err: read.damage}) // the last cut may need them
	return nil
}

// lateReview returns a trouble if the reviews do not keep up, or "".
func (h *holder) lateReview(now time.Time) string {
	covers := h.reviewed.Load()
	if covers == nil || now.Sub(*covers)/2 <= h.CheckAllEvery {
		return ""
	}
	return fmt.Sprintf("its earlier backups were not all read back since %s; if it is large, "+
		"raise CheckBytesPerSecond or CheckAllEvery", covers.UTC().Format(time.RFC3339))
}
