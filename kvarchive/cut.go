package kvarchive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/groupid"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/node"
	"github.com/hessonite/kv/internal/packed"
	"github.com/hessonite/kv/internal/survey"
)

const (
	// A cut keeps its files in memory up to cutBuffer, and each file up to fileBuffer in any case.
	// So the usual cut lets go of the primaries' captures before it calls the store.
	cutBuffer  = 16 << 20
	fileBuffer = 256 << 10
	// parallelPuts is how many of these files are stored at a time.
	parallelPuts = 8
)

// errNewGroup ends a cut whose view was too old. With the next one, the group's file is a step.
var errNewGroup = errors.New("the groups have changed during the cut")

// cut is one attempt.
type cut struct {
	*holder
	earlier map[cluster.GroupID]chain // on which its files may build
	since   map[cluster.GroupID]kv.Version
	uploads []*upload
	limit   *deadline

	captured time.Time     // a moment after that of the cut; zero if there was none
	pinned   time.Duration // for which the primaries kept their captures
	changed  bool          // it differs from the last cut
	merged   bool          // it has dealt with the merge that has ended
}

func newCut(h *holder, limit *deadline) *cut {
	c := &cut{holder: h, limit: limit, earlier: map[cluster.GroupID]chain{},
		since: map[cluster.GroupID]kv.Version{}, merged: h.merge.hasEnded()}
	for id, g := range h.node.View().Groups {
		if old, ok := h.chainFor(g.Slots); ok {
			c.earlier[id], c.since[id] = old, old.Version
			if v, ok := h.seen[old.Group]; ok && v.LSN() > old.Version.LSN() {
				c.since[id] = v
			}
		}
	}
	return c
}

// chainFor returns the chain that a group with these slots may continue: its own, or after a split
// that of its parent. The primary finds out whether that is a part of its history.
func (h *holder) chainFor(slots cluster.SlotSet) (chain, bool) {
	for _, old := range h.last.Chains {
		if !slots.IsEmpty() && slots.Minus(old.Slots).IsEmpty() {
			return old, !old.isEnded() && !slices.Contains(h.state.Broken, old.Group) &&
				h.last.Key == packed.KeyOf(h.Cipher) && h.voided[old.Group] < maxVoided
		}
	}
	return chain{}, false
}

// make stores the files of the cut, and returns its manifest.
func (c *cut) make(ctx context.Context) (m manifest, err error) {
	p := c.node.View().Placement
	m = manifest{Format: manifestFormat, Began: c.node.Now().UTC(), origin: c.state.origin,
		cutName: cutName{Timeline: c.state.Timeline, Number: c.last.Number + 1, Attempt: c.attempt},
		Ahead:   c.state.Ahead, Before: c.news.LastCut, Key: packed.KeyOf(c.Cipher),
		Placement: placement{p.Copies, p.Spread, p.Floor}}
	if err := c.capture(ctx); err != nil {
		return m, err
	}
	m.Time = c.captured.UTC().Add(time.Millisecond - 1).Truncate(time.Millisecond)
	var restored int64
	for _, u := range c.uploads {
		restored = max(restored, groupid.RestoredAt(u.group))
	}
	if restored != c.state.Restored {
		return m, errRestored
	}
	if err := c.storeBuffered(ctx); err != nil {
		return m, err
	}
	for _, u := range c.uploads {
		m.Chains, m.Cluster = append(m.Chains, c.chainAfter(u)), u.head.Cluster
	}
	// A cut from the future needs a successor, or a search for the present time would miss it.
	c.changed = c.changed || len(m.Chains) != len(c.last.Chains) ||
		m.Placement != c.last.Placement || node.InFuture(c.last.Time, m.Time)
	m.Stretch = stretch{m.Number, m.Time}
	if m.Number > 1 && onlyAdds(m, c.last) {
		m.Stretch = c.last.Stretch
	}
	return m, nil
}

// onlyAdds reports whether a cut has all files of the one before.
func onlyAdds(m, before manifest) bool {
	has := runsOf(m.Chains)
	return !slices.ContainsFunc(before.Chains, func(c chain) bool {
		return slices.ContainsFunc(c.Runs, func(r run) bool { return !has.holds(r) })
	})
}

func (c *cut) capture(ctx context.Context) error {
	var puts sync.WaitGroup
	defer puts.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if len(c.earlier) == 0 {
		hide := hook.NodeOf(c.node).LongTasks.Show(c.progress)
		defer hide()
	}
	var pinned clock.Stopwatch
	space := cutBuffer
	_, err := c.node.BackupCluster(ctx, c.since, func(id cluster.GroupID) (io.WriteCloser, error) {
		if c.captured.IsZero() {
			c.captured, pinned = c.node.Now(), clock.Start()
		}
		g := c.node.View().Groups[id]
		if _, could := c.chainFor(g.Slots); could && c.since[id].IsZero() {
			return nil, errNewGroup
		}
		u := &upload{store: c.store, timeline: c.state.Timeline, packer: &c.packer, space: &space,
			group: id, groupName: g.Name, on: c.earlier[id], since: c.since[id], limit: c.limit,
			name: func(isFull bool) file {
				if isFull {
					return c.nextFile(id, full)
				}
				return c.nextFile(id, step)
			}}
		c.uploads = append(c.uploads, u)
		return u.begin(ctx, &puts), nil
	})
	if !c.captured.IsZero() {
		c.pinned = pinned.Elapsed()
	}
	return err
}

// progress tells the status how far a cut has got that builds on no earlier one.
func (c *cut) progress() survey.Progress {
	return survey.Progress{Kind: survey.FullBackup, Name: c.Name,
		Done: c.limit.bytes.Load(), Left: -1}
}

// isNeeded reports whether a file that is complete changes what its chain restores. An exact
// file may hide changes that have cancelled each other out, and that a merge has seen half of.
func (c *cut) isNeeded(u *upload) bool {
	on, head := u.on, u.head
	return u.isStreamed() || head.Exact || on.Group != u.group || !head.Slots.Equal(on.Slots) ||
		head.Cluster != c.last.Cluster || u.changes && head.Version() != on.Version
}

// storeBuffered stores the files that are still in memory, and are needed.
func (c *cut) storeBuffered(ctx context.Context) error {
	for _, u := range c.uploads {
		// The chain may hold old data of these slots, which would count again.
		if gained := u.head.Slots.Minus(u.on.Slots); !u.isFull() && !gained.IsEmpty() {
			return fmt.Errorf("%w: one has got the slots %s", errNewGroup, gained)
		}
	}
	puts, ctx := errgroup.WithContext(ctx)
	puts.SetLimit(parallelPuts)
	for _, u := range c.uploads {
		if u.needed = c.isNeeded(u); u.needed && !u.isStreamed() {
			u.file = u.name(u.isFull())
			puts.Go(func() error { return u.putBuffer(ctx) })
		}
	}
	return puts.Wait()
}

// chainAfter returns the chain of a group in this cut.
func (c *cut) chainAfter(u *upload) chain {
	next := u.on
	var added []run
	if u.needed {
		added, c.changed = []run{u.run()}, true
		next.Excess = next.Excess || !u.head.Slots.Equal(next.Slots)
		next = next.with(added...)
		if u.isFull() {
			next.Saved = c.captured.UTC().Truncate(time.Second)
		}
	}
	if c.merged {
		if runs, ok := c.merge.replacement(u, added); ok {
			old := next
			next, c.changed = (chain{}).with(runs...), true
			if runs[0] == old.Runs[0] {
				next.Excess, next.Saved = old.Excess, old.Saved
			} else {
				next.Saved = c.merge.began.UTC().Truncate(time.Second)
			}
		}
	}
	next.Group = u.group
	next.Name = u.groupName
	next.Slots = u.head.Slots
	return next
}

// settle tells the holder of a cut that counts.
func (c *cut) settle() {
	clear(c.seen)
	for _, u := range c.uploads {
		if u.needed {
			c.merge.note(u)
		} else if u.on.Version.LSN() > 0 { // a file since LSN 0 is a full one
			c.seen[u.group] = u.head.Version()
		}
	}
	if c.merged {
		c.endMerge()
	}
	for _, u := range c.uploads {
		if u.isFull() {
			delete(c.voided, u.group)
		}
	}
}
