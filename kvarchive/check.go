package kvarchive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/node"
	"github.com/hessonite/kv/internal/packed"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/internal/wait"
)

// The holder looks at its store in four ways. A glance opens the full files, and so soon notices a
// store that was emptied. A sweep lists all files anyway. A check reads every byte that the last
// cut needs, and compares checksums. A review does so for all cuts. None needs a key. The files
// were checked as backups before they were packed.

const glanceEvery = time.Minute

// damage is a loss that a glance or a check has found.
type damage struct {
	files   run    // zero for a manifest
	cut     uint64 // the number of that manifest
	allLost bool   // the store has no earlier file of the timeline
	err     error
}

// findings is what the other goroutines tell the one that makes the cuts.
type findings struct {
	wake chan struct{} // holds a token if damage was found

	mu       sync.Mutex // taken alone
	damages  []damage
	checked  time.Time
	failures map[string]failure // by what has failed
}

type failure struct {
	text  string
	times int  // in a row
	sure  bool // it is no passing fault
}

func (f *findings) found(d damage) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.damages = append(f.damages, d)
	signal(f.wake)
}

// report notes how a chore has ended.
func (f *findings) report(what string, err error) { f.note(what, err, false) }

// reportSure is report for a failure that shows the first time.
func (f *findings) reportSure(what string, err error) { f.note(what, err, true) }

func (f *findings) note(what string, err error, sure bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failures == nil {
		f.failures = map[string]failure{}
	}
	if err == nil {
		delete(f.failures, what)
	} else {
		f.failures[what] = failure{survey.Text(err), f.failures[what].times + 1, sure}
	}
}

// troubles returns the chores that have failed twice in a row, or for sure.
func (f *findings) troubles() (all []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, what := range slices.Sorted(maps.Keys(f.failures)) {
		if failed := f.failures[what]; failed.times > 1 || failed.sure {
			all = append(all, what+": "+failed.text)
		}
	}
	return all
}

// heed takes the findings into the state. A loss counts only if the last cut needs the object:
// others may have been swept since the plan was made.
func (h *holder) heed(ctx context.Context) error {
	f := &h.findings
	f.mu.Lock()
	damages, checked := f.damages, f.checked
	f.damages = nil
	f.mu.Unlock()
	s := &h.state
	now := h.node.Now()
	changed := checked.After(s.Checked) && !node.InFuture(checked, now)
	if changed {
		s.Checked = checked
	}
	for _, d := range damages {
		counts := d.cut == h.last.Number
		h.unsent = h.unsent || counts
		for _, c := range h.last.Chains {
			if slices.ContainsFunc(c.Runs, d.files.overlaps) &&
				!slices.Contains(s.Broken, c.Group) {
				s.Broken, counts = append(s.Broken, c.Group), true
			}
		}
		if !counts {
			continue
		}
		text, shown := "damage was found at %s: %s", h.damageShown
		if d.allLost {
			text, shown = "at %s the store had lost all earlier backups, as if its volume were "+
				"not mounted, or not shared by all hosts: %s", h.Keep
			h.news.Oldest, h.outdated = time.Time{}, h.losses.Load()
		}
		s.Damage = fmt.Sprintf(text, now.UTC().Format(time.RFC3339), survey.Text(d.err))
		s.DamageUntil, changed = now.Add(shown), true
		h.log.Error("the archive is damaged; what the next cut needs is saved again", "error",
			d.err)
	}
	if !changed {
		return nil
	}
	return h.saveState(ctx)
}

func (h *holder) keepGlancing(ctx context.Context) {
	for pause := h.Every; wait.Sleep(ctx, pause) == nil; {
		if p := h.plan.Load(); p != nil && p.whole {
			h.findings.report("its files cannot be opened", h.glance(ctx, p))
			pause = min(max(glanceEvery, h.Every), h.CheckEvery/4)
		}
	}
}

// glance opens the full files of a plan.
func (h *holder) glance(ctx context.Context, p *plan) error {
	var missing []damage
	for _, c := range p.last.Chains {
		name := c.Runs[0].object(p.timeline)
		r, err := h.store.Get(ctx, name)
		if err == nil {
			r.Close()
		} else if errors.Is(err, fs.ErrNotExist) {
			missing = append(missing, damage{files: c.Runs[0], err: errMissing(name)})
		} else {
			return err
		}
	}
	if len(missing) == 0 && len(p.last.Chains) > 0 {
		h.glanced.Store(p)
	}
	h.reportDamage(ctx, p, missing...)
	return nil
}

// reportDamage first finds out whether the store has lost all. Cuts may have added files since.
func (h *holder) reportDamage(ctx context.Context, p *plan, found ...damage) {
	if len(found) == 0 {
		return
	}
	allLost, before := true, cmp.Or(h.glanced.Load(), p)
	for o, err := range h.store.List(ctx, filePrefix(p.timeline)) {
		if f, ok := parseFile(p.timeline, o.Name); err != nil || ok && before.covers(f) {
			allLost = false
			break
		}
	}
	for _, d := range found {
		d.allLost = allLost
		h.findings.found(d)
	}
}

func errMissing(name string) error {
	return fmt.Errorf("%w: the file %s is missing", kv.ErrBadBackup, name)
}

func (h *holder) keepChecking(ctx context.Context) {
	limit := wait.NewLimiter(h.CheckBytesPerSecond)
	// After damage or a failure the next check comes soon, but a bad store is not read all the
	// time.
	retry := min(h.CheckEvery/8, 10*time.Minute)
	var checked time.Time
	unreadable := map[file]int{}
	for pause := h.Every / 2; wait.Sleep(ctx, pause) == nil; {
		p := h.plan.Load()
		pause = h.Every
		if p == nil || !p.whole {
			continue
		}
		if p.checked.After(checked) {
			checked = p.checked
		}
		// A time in the future is that of a wrong clock.
		pause = h.CheckEvery - h.node.Now().Sub(checked)
		if pause > 0 && pause <= h.CheckEvery {
			pause = min(pause, max(h.Every, time.Minute)) // the cluster's time may step meanwhile
			continue
		}
		intact, err := h.check(ctx, p, limit, unreadable)
		h.findings.report("its files cannot be read back", err)
		pause = retry
		if intact && err == nil {
			checked = p.made
			h.findings.mu.Lock()
			h.findings.checked = checked
			h.findings.mu.Unlock()
		}
	}
}

// maxUnreadable is after how many checks in a row a run that cannot be read counts as damaged.
const maxUnreadable = 3

// check reads back what the last cut of a plan needs. It stops at the first damage of each chain.
// unreadable counts those checks, by the first file of the run.
func (h *holder) check(
	ctx context.Context, p *plan, limit *wait.Limiter, unreadable map[file]int,
) (intact bool, _ error) {
	_, err := readManifest(ctx, h.store, p.last.object())
	intact = err == nil
	if isLost(err) {
		h.reportDamage(ctx, p, damage{cut: p.last.Number, err: err})
	} else if err != nil {
		return false, err
	}
	for _, c := range p.last.Chains {
		for _, r := range c.Runs {
			bad, err := checkRun(ctx, h.store, p.timeline, r, limit)
			unreadable[r.file]++
			if err == nil {
				delete(unreadable, r.file)
			} else if errors.Is(err, kv.ErrBadBackup) || unreadable[r.file] >= maxUnreadable {
				delete(unreadable, r.file)
				h.reportDamage(ctx, p, damage{files: bad, err: err})
				intact = false
				break
			} else {
				return false, err
			}
		}
	}
	return intact, nil
}

// checkRun compares the stored bytes of a run with its checksum. If the error matches
// kv.ErrBadBackup, it also returns the files among which the damage is.
func checkRun(
	ctx context.Context, s Store, timeline string, r run, limit *wait.Limiter,
) (run, error) {
	var total packed.Measure
	for f := range r.all() {
		m, err := measureFile(ctx, s, f.object(timeline), r.Stored-total.Stored+1, limit)
		if errors.Is(err, fs.ErrNotExist) {
			return run{file: f, Files: 1}, errMissing(f.object(timeline))
		} else if err != nil {
			return r, err
		}
		if total = addMeasures(total, measureOf(f, m)); total.Stored > r.Stored {
			break
		}
	}
	return r, r.compare(timeline, total)
}

// compare returns an error unless the stored bytes of the run's files have that measure.
func (r run) compare(timeline string, found packed.Measure) error {
	if found.Stored == r.Stored && found.Sum == r.Sum {
		return nil
	}
	return r.errChanged(timeline)
}

func (r run) errChanged(timeline string) error {
	if r.Files == 1 {
		return fmt.Errorf("%w: the file %s has changed", kv.ErrBadBackup, r.object(timeline))
	}
	return fmt.Errorf("%w: one of the %d files from %s on has changed",
		kv.ErrBadBackup, r.Files, r.object(timeline))
}

// measureFile reads at most so many bytes of a file. It tries again, so that a long check outlasts
// a store that fails now and then.
func measureFile(
	ctx context.Context, s Store, name string, most int64, limit *wait.Limiter,
) (_ packed.Measure, err error) {
	for try := range 4 {
		if err := wait.Sleep(ctx, time.Duration(try)*200*time.Millisecond); err != nil {
			return packed.Measure{}, err
		}
		var r io.ReadCloser
		if r, err = s.Get(ctx, name); errors.Is(err, fs.ErrNotExist) {
			break
		} else if err != nil {
			continue
		}
		var meter packed.Meter
		_, err = io.Copy(&meter, pacedReader{ctx, io.LimitReader(r, most), limit})
		r.Close()
		if err == nil {
			return packed.Measure{Stored: meter.Bytes, Sum: meter.Sum()}, nil
		}
	}
	return packed.Measure{}, err
}

type pacedReader struct {
	ctx   context.Context
	r     io.Reader
	limit *wait.Limiter
}

func (p pacedReader) Read(b []byte) (int, error) {
	n, err := p.r.Read(b)
	return n, cmp.Or(p.limit.Wait(p.ctx, n), err)
}
