package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/replica"
)

// A watch reads the node's own log, as a replica's session does, but only up to the commit point.
// So everything that it delivers is on every member of the in-sync set. After a failover the new
// primary has it too, and a position is valid on all members. A watch needs no buffer of its own: a
// slow consumer falls behind the ring, and gets a GapError.
//
// The log is replaced when the node takes over another node's data. It loses its tail when a
// failover has dropped that. So a watch looks at the state and the history before and after each
// read. It delivers only in a state in which log and history belong together, and only if the last
// record that it delivered is in the history.

// Event is one committed change of a key.
type Event struct {
	Key       []byte
	Value     []byte
	Version   cluster.Version
	ExpiresAt int64 // Unix ms; 0: never
	Deleted   bool
	Next      Position // where a watch goes on after this event
}

// Position is a place in a group's log.
type Position struct {
	From    WatchFrom
	Version cluster.Version // WatchAfter: everything up to this version was delivered
	// If Skip is not 0, only the first Skip records of that entry were delivered.
	Skip int
}

// WatchFrom tells where a watch begins.
type WatchFrom uint8

const (
	WatchNow   WatchFrom = iota // with the next change
	WatchStart                  // with the first change that the group ever made
	WatchAfter                  // after a Version
)

// GapError reports that the log no longer has all changes since a position. After a scan, a watch
// can begin at Resume.
type GapError struct {
	Why    string
	Resume Position
}

func (e *GapError) Error() string {
	return "changes were missed: " + e.Why + "; scan, and watch again from Resume"
}

// Is makes a GapError match ErrVersionGone.
func (e *GapError) Is(target error) bool { return target == ErrVersionGone }

// watchRead is how many bytes of log a watch decodes at a time. It decodes more if a single entry
// is larger.
const watchRead = 64 << 10

// watch is the state of a running watch.
type watch struct {
	n      *Node
	prefix []byte
	group  cluster.GroupID
	at     cluster.LSN     // everything up to this LSN was delivered
	skip   int             // this many records of the next entry were delivered too
	part   cluster.Version // version of that entry; zero if skip is 0
	last   cluster.Version // version of the record at at; zero before the first one
	told   cluster.Version // the last version that was yielded
	wake   chan struct{}
	// leased is closed when there may be a lease again. It is nil if the lease was not missing.
	leased <-chan struct{}
	recs   []record.Record
}

// Watch yields the changes of this node's group to keys with a prefix, in the order of the log, as
// they are committed. It ends when ctx ends, when the node cannot go on, or when the caller stops.
// If there is an error, it is the last thing that is yielded.
//
// If progress is not 0, Watch also yields events without a key, about that often. They tell how far
// the watch has come. None is yielded if that is no news.
func (n *Node) Watch(
	ctx context.Context, prefix []byte, from Position, progress time.Duration,
) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		ctx, end := n.untilClosed(ctx)
		defer end()
		w := &watch{n: n, prefix: bytes.Clone(prefix), wake: make(chan struct{}, 1)}
		defer n.ring.forget(w.wake)
		var tick <-chan time.Time
		if progress > 0 {
			t := time.NewTicker(progress)
			defer t.Stop()
			tick = t.C
		}
		begun := false
		for {
			moved, committed := n.stateMove.wait(), n.ring.commits.wait()
			var events []Event
			var err error
			if !begun {
				begun, err = w.begin(from)
			}
			at := w.at
			if err == nil && begun {
				events, err = w.next()
			}
			for i := range events {
				w.told = events[i].Version
				if !yield(events[i], nil) {
					return
				}
			}
			if err == nil && ctx.Err() != nil {
				err = context.Cause(ctx)
			}
			if err != nil {
				yield(Event{}, err)
				return
			}
			if w.at != at {
				continue
			}
			select {
			case <-moved:
			case <-committed:
			case <-w.wake:
			case <-w.leased:
			case <-tick:
				if !w.progress(yield) {
					return
				}
			case <-ctx.Done():
			}
		}
	}
}

// progress yields how far the watch has come, unless the caller knows already. It returns false if
// the caller stops.
func (w *watch) progress(yield func(Event, error) bool) bool {
	if w.last == w.told {
		return true
	}
	w.told = w.last
	return yield(Event{Version: w.last, Next: Position{From: WatchAfter, Version: w.last}}, nil)
}

// begin finds the place in the log where the watch begins. It returns false while this node cannot
// tell.
func (w *watch) begin(from Position) (bool, error) {
	s := w.n.state.Load()
	switch s.machine.State {
	case replica.Opening:
		return false, nil
	case replica.Unassigned, replica.Failed, replica.Closed:
		return false, w.stopped(s)
	}
	w.group = s.machine.Group
	limit, ok := w.limit(s)
	if !ok {
		return false, nil
	}
	h := w.n.engine.Base().History
	switch from.From {
	case WatchStart:
		return true, nil
	case WatchNow:
		if w.at = limit; limit > 0 {
			w.last = w.n.nameOf(h, limit)
		}
		return true, nil
	}
	v := from.Version
	if v.Group() != w.group {
		return false, w.gap(fmt.Sprintf("the position is of group %s, this node is in %s",
			v.Group(), w.group), h, limit)
	}
	if !isPartOf(h, v) {
		if r, ok := h.Last(); !ok || r.Epoch < v.Epoch() {
			return false, nil // this node has not heard of that epoch yet
		}
		return false, w.gap(fmt.Sprintf("%v is not in the group's history, a forced failover has dropped it", v), h, limit)
	}
	w.at, w.last = v.LSN(), v
	if from.Skip > 0 {
		w.at, w.last, w.skip, w.part = v.LSN()-1, cluster.Version{}, from.Skip, v
	}
	return true, nil
}

// stopped returns why a node that is in no group, has failed or is closed has nothing to watch.
func (w *watch) stopped(s *snapshot) error {
	e := &OpError{Op: "watch", Hint: "watch, from the last position, on a member of the group"}
	switch s.machine.State {
	case replica.Failed:
		e.Err = both(ErrStorage, s.cause)
	case replica.Closed:
		return ErrClosed
	default:
		e.Err = fmt.Errorf("%w: this node is in no group", ErrInvalid)
	}
	return e
}

// limit returns the LSN up to which the log may be shown. It returns false in a state in which log
// and history may not belong together.
func (w *watch) limit(s *snapshot) (cluster.LSN, bool) {
	switch {
	case s.machine.Group != w.group:
		return 0, false
	case s.reign != nil && s.reign.group == w.group &&
		(s.machine.State == replica.Primary || s.machine.State == replica.Draining):
		return s.reign.committed(), true
	case s.machine.State == replica.Following:
		told := w.n.link.commitTold()
		return min(told.lsn, w.n.engine.Base().LSN), told.epoch == s.machine.Epoch
	}
	return 0, false
}

// next returns the next events, up to a bound. It returns none if there are none yet.
func (w *watch) next() ([]Event, error) {
	w.leased = nil
	s := w.n.state.Load()
	switch {
	case s.machine.State == replica.Unassigned || s.machine.State == replica.Failed || s.machine.State == replica.Closed:
		return nil, w.stopped(s)
	case s.machine.Group != w.group:
		return nil, &OpError{Op: "watch",
			Err:  fmt.Errorf("%w: this node has left group %s", ErrInvalid, w.group),
			Hint: "watch, from the last position, on a member of the group"}
	}
	limit, ok := w.limit(s)
	if !ok {
		return nil, nil
	}
	h := w.n.engine.Base().History
	b, _, err := w.n.ring.read(w.at, watchRead, w.wake)
	if now := w.n.engine.Base().History; w.n.state.Load() != s || !now.Equal(h) {
		w.again() // what was read may not belong to that history
		return nil, nil
	}
	for _, v := range []cluster.Version{w.last, w.part} {
		if !v.IsZero() && !isPartOf(h, v) {
			return nil, w.gap(fmt.Sprintf("%v is not in the group's history any more, a forced failover has dropped it", v), h, limit)
		}
	}
	if errors.Is(err, errBehind) {
		return nil, w.gap(fmt.Sprintf("record %d is no longer in the log", w.at+1), h, limit)
	}
	if len(b) > 0 && entryLSN(b) > limit {
		// If only this node is required, the commit point is the end of the log, and nothing
		// announces that it moves. So if it has moved since it was read, look again.
		if limit, ok = w.limit(s); ok && entryLSN(b) <= limit {
			w.again()
		}
		return nil, nil
	}
	if s.reign != nil && len(b) > 0 && !w.holdsLease() {
		// Without a lease, a forced failover may have dropped what only this node takes for
		// committed.
		return nil, nil
	}
	return w.decode(b, h, limit)
}

// holdsLease reports whether a primary may show what it has read. If not, leased tells when to look
// again.
func (w *watch) holdsLease() bool {
	if w.n.lease.valid() {
		return true
	}
	w.leased = w.n.lease.renewed.wait()
	return w.n.lease.valid()
}

// decode turns whole entries into events, up to limit.
func (w *watch) decode(b []byte, h cluster.History, limit cluster.LSN) (out []Event, err error) {
	for len(b) > 0 && entryLSN(b) <= limit {
		lsn, recs, size, err := decodeEntry(b, w.recs[:0])
		w.recs = recs
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrStorage, err)
		}
		v := w.n.nameOf(h, lsn)
		before := len(out)
		for i := w.skip; i < len(recs); i++ {
			if r := &recs[i]; bytes.HasPrefix(r.Key, w.prefix) && !record.Hidden(r.Slot, r.Key) {
				out = append(out, Event{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value),
					Version: v, ExpiresAt: r.ExpiresAt, Deleted: r.Tombstone,
					Next: Position{From: WatchAfter, Version: v, Skip: i + 1}})
			}
		}
		if len(out) > before {
			out[len(out)-1].Next.Skip = 0 // the rest of the entry has nothing to deliver
		}
		w.at, w.last, w.skip, w.part = lsn, v, 0, cluster.Version{}
		b = b[size:]
	}
	return out, nil
}

// again makes the watch look once more without waiting.
func (w *watch) again() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// gap returns the error for a position from which the watch cannot continue.
func (w *watch) gap(why string, h cluster.History, limit cluster.LSN) error {
	e := &GapError{Why: why, Resume: Position{From: WatchStart}}
	if limit > 0 {
		e.Resume = Position{From: WatchAfter, Version: w.n.nameOf(h, limit)}
	}
	return e
}

// nameOf returns the version of the record at an LSN of a history.
func (n *Node) nameOf(h cluster.History, lsn cluster.LSN) cluster.Version {
	r, ok := h.At(lsn)
	if !ok && len(h.Reigns) > 0 {
		r = h.Reigns[0] // the data with which the group began: isPartOf accepts this version
	}
	return cluster.NewVersion(h.Group, r.Epoch, lsn)
}
