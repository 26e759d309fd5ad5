package kvarchive

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/packed"
	"github.com/hessonite/kv/internal/wait"
)

// A merge saves some groups again, beside the cuts. Its files are of no common moment, and need not
// be: a cut takes such a file together with the steps that are newer than it. The first of those
// begins before the file ends, which a restore accepts.

// merge is the job that shortens the chains which are due.
type merge struct {
	began time.Time
	took  clock.Stopwatch
	after uint64 // counts.others before its files
	parts map[cluster.GroupID]*mergePart
	ended chan struct{} // is closed when its goroutine is done with the parts
	err   error         // of the first part that has failed
}

// mergePart is the merge of one chain.
type mergePart struct {
	file  file       // its kind is not known yet
	kept  []run      // on which the file builds; none: it is a full one
	upTo  kv.Version // of the chain when the merge began
	saved *upload    // nil if it has failed

	// The goroutine that makes the cuts owns these.
	steps []run // that the chain has got since, one by one
	void  bool  // the chain has been replaced, or has got an exact file
}

// mergeEvery is how often chains are merged for Options.ThinAfter, which keeps the cuts just after.
const mergeEvery = time.Hour

// maxVoided is after how many void merges in a row a cut saves the group in full. Otherwise a chain
// whose steps are all exact would grow on, and none of its files would expire.
const maxVoided = 8

const mergeFails = "its files cannot be merged"

// beginMerge begins a merge if one is due, and none is under way.
func (h *holder) beginMerge(ctx context.Context) {
	now := h.node.Now()
	thin := h.ThinAfter > 0 && now.Sub(h.last.Stretch.Time).Abs() >= mergeEvery
	due := func(maxSteps int) func(chain) bool {
		return func(c chain) bool {
			return c.isDue(maxSteps) || thin && c.steps() > 0 || h.isTooOld(c, now)
		}
	}
	if !slices.ContainsFunc(h.last.Chains, due(h.maxSteps)) {
		h.findings.report(mergeFails, nil) // a cut may have saved the group in full
		return
	}
	if h.merge != nil || h.mergeFailed.Elapsed() < h.mergePause {
		return
	}
	m := &merge{began: now, took: clock.Start(), after: h.counts.others,
		ended: make(chan struct{}), parts: map[cluster.GroupID]*mergePart{}}
	for _, c := range h.last.Chains {
		// Chains that will soon be due come along, because a sweep reads a manifest for each merge.
		if due((h.maxSteps + 1) / 2)(c) {
			p := &mergePart{file: h.nextFile(c.Group, merged), upTo: c.Version}
			m.parts[c.Group] = p
			if !h.isTooOld(c, now) {
				p.kept = c.keptByMerge()
			}
		}
	}
	h.merge = m
	timeline := h.state.Timeline
	h.tasks.Go(func() {
		defer close(m.ended)
		packer := &packed.Packer{Cipher: h.Cipher}
		for _, p := range m.parts {
			err := h.save(ctx, timeline, packer, p)
			if m.err == nil {
				m.err = err
			}
		}
	})
}

// isTooOld reports whether a chain needs a new full file because of its age. Until it has one, it
// holds all that was deleted since the last.
func (h *holder) isTooOld(c chain, now time.Time) bool {
	saved, age := c.Saved, hook.NodeOf(h.node).TombstoneAge()
	if saved.IsZero() {
		saved = h.state.Since
	}
	return age > 0 && now.Sub(saved).Abs() >= age
}

// save stores the file of a part. It uses nothing that the holder changes.
func (h *holder) save(
	ctx context.Context, timeline string, packer *packed.Packer, p *mergePart,
) error {
	var puts sync.WaitGroup
	defer puts.Wait()
	ctx, limit, stop := h.withDeadline(ctx, nil)
	defer stop()
	// The node may not know the deletions since the last kept file, but those since an earlier one.
	for ; ; p.kept = withoutLast(p.kept) {
		on := chain{}.with(p.kept...)
		u := &upload{store: h.store, timeline: timeline, packer: packer, space: new(0),
			group: p.file.Group, on: on, since: on.Version, limit: limit,
			name: func(isFull bool) file {
				f := p.file
				if isFull {
					f.Kind = full
				}
				return f
			}}
		w := u.begin(ctx, &puts)
		_, err := h.node.BackupGroup(ctx, w, u.group, u.since)
		if err != nil {
			_ = w.CloseWithError(err)
			if errors.Is(err, kv.ErrVersionGone) && !u.since.IsZero() && !u.isStreamed() {
				continue
			}
			return err
		}
		if err = w.Close(); err == nil && !u.isStreamed() {
			u.file = u.name(u.isFull())
			err = u.putBuffer(ctx)
		}
		u.buffer = nil
		if err == nil {
			p.saved = u
		}
		return err
	}
}

// withoutLast returns the runs up to the last full or merged file before the last run.
func withoutLast(runs []run) []run {
	n := len(runs) - 1
	for n > 0 && runs[n-1].Kind == step {
		n--
	}
	return runs[:n:n]
}

// hasEnded reports whether the next cut can take the files. m may be nil.
func (m *merge) hasEnded() bool {
	if m != nil {
		select {
		case <-m.ended:
			return true
		default:
		}
	}
	return false
}

// note tells the merge of a file that a cut has added to a chain. m may be nil.
func (m *merge) note(u *upload) {
	if m == nil || m.parts[u.group] == nil {
		return
	}
	p := m.parts[u.group]
	p.steps, p.void = append(p.steps, u.run()), p.void || u.endsMerge()
}

// endsMerge reports whether a file of a cut cannot follow the file of a merge that it overlaps.
func (u *upload) endsMerge() bool { return u.isFull() || u.head.Exact }

// replacement returns the runs of a merged chain, if the merge has a file that fits. u is the
// group's file of a cut that has begun after the merge's end, and added is what the cut has kept of
// that.
func (m *merge) replacement(u *upload, added []run) ([]run, bool) {
	p := m.parts[u.group]
	if p == nil || p.saved == nil || p.void || u.endsMerge() && len(added) > 0 {
		return nil, false
	}
	head := p.saved.head
	if head.LSN < p.upTo.LSN() || head.LSN > u.head.LSN || !head.Slots.Equal(u.head.Slots) ||
		!replog.IsPartOf(u.head.History, head.Version()) {
		return nil, false // for example, after a split or a forced failover
	}
	newer := slices.DeleteFunc(slices.Concat(p.steps, added),
		func(r run) bool { return r.Version.LSN() <= head.LSN })
	return slices.Concat(p.kept, []run{p.saved.run()}, newer), true
}

// endMerge forgets a merge with which a cut has dealt.
func (h *holder) endMerge() {
	m := h.merge
	h.merge = nil
	for id, p := range m.parts {
		h.voided[id]++
		if !p.void {
			delete(h.voided, id)
		}
	}
	h.findings.report(mergeFails, m.err)
	if m.err != nil {
		h.log.Warn("a merge of the archive has failed", "error", m.err)
		h.mergeFailed = clock.Start()
		h.mergePause = wait.Double(m.took.Elapsed(), 6*h.Every, time.Hour)
	}
}
