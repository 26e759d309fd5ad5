package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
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
	Reset     bool     // of Follow: a new copy begins
	Complete  bool     // of Follow: the copy is whole
	Next      Position // where a watch goes on after this event
}

// Position is a place in a group's log.
type Position struct {
	From    WatchFrom
	Version cluster.Version // WatchAfter: everything up to this version was delivered
	// If Skip is not 0, only the first Skip records of that entry were delivered.
	Skip int
	// Places is set for a watch over all groups. With WatchAfter, the fields above replace the place
	// of Version's group, so an event needs no list of its own. See List.
	Places *Places
}

// WatchOptions tell what a watch covers and yields.
type WatchOptions struct {
	// If Progress is not 0, a watch also yields events without a key, about that often. They tell
	// how far it has come. None is yielded if that is no news.
	Progress  time.Duration
	KeysOnly  bool
	AllGroups bool
}

// WatchFrom tells where a watch begins.
type WatchFrom uint8

const (
	WatchNow     WatchFrom = iota // with the next change
	WatchStart                    // with the first change that the group ever made
	WatchAfter                    // after a Version
	WatchNowhere                  // no watch can go on from a copy that is not complete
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
	n        *Node
	prefix   []byte
	keysOnly bool
	from     Position
	only     cluster.GroupID // of a feed: the group that the node must be in
	view     uint64          // of a feed: the version of the view that it has last looked at
	born     cluster.SlotSet // the slots that the group took along from another one
	given    splitNote       // what the last entry has noted, until that is told
	begun    bool            // from was found in the log
	passed   int64           // bytes of log that were decoded
	group    cluster.GroupID
	at       cluster.LSN     // everything up to this LSN was delivered
	skip     int             // this many records of the next entry were delivered too
	part     cluster.Version // version of that entry; zero if skip is 0
	last     cluster.Version // version of the record at at; zero before the first one
	wake     chan struct{}
	// leased is closed when there may be a lease again. It is nil if the lease was not missing.
	leased <-chan struct{}
	recs   []record.Record
}

func (n *Node) newWatch(prefix []byte, from Position, keysOnly bool) *watch {
	return &watch{n: n, prefix: prefix, from: from, keysOnly: keysOnly,
		wake: make(chan struct{}, 1)}
}

func (w *watch) close() { w.n.ring.forget(w.wake) }

// errConsumerLeft ends a watch whose consumer has left its loop.
var errConsumerLeft = errors.New("the consumer has stopped")

// events returns the sequence of what run yields, followed by the error that ended it.
func (n *Node) events(
	ctx context.Context, run func(context.Context, func(Event) bool) error,
) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		ctx, end := n.untilClosed(ctx)
		defer end()
		if err := run(ctx, func(e Event) bool { return yield(e, nil) }); err != errConsumerLeft {
			yield(Event{}, err)
		}
	}
}

// Watch yields the changes to keys with a prefix, in the order of the log, as they are committed.
// It ends when ctx ends, when the node cannot go on, or when the caller stops. If there is an
// error, it is the last thing that is yielded.
func (n *Node) Watch(
	ctx context.Context, prefix []byte, from Position, o WatchOptions,
) iter.Seq2[Event, error] {
	return n.events(ctx, func(ctx context.Context, yield func(Event) bool) error {
		prefix, from := bytes.Clone(prefix), from
		if !o.AllGroups && from.Places == nil && !n.spansGroups() {
			w := n.newWatch(prefix, from, o.KeysOnly)
			if err := w.run(ctx, o.Progress, yield); err != errSpans {
				return err
			}
			from = w.position()
		}
		return n.watchGroups(ctx, prefix, from, o, yield)
	})
}

// run yields the changes of the node's own group.
func (w *watch) run(ctx context.Context, progress time.Duration, yield func(Event) bool) error {
	defer w.close()
	var told cluster.Version
	for tick := time.Tick(progress); ctx.Err() == nil; {
		events, due, err := w.poll(ctx, tick)
		if err == nil && due && len(events) == 0 && w.last != told && w.given.to.IsZero() {
			events = []Event{{Version: w.last, Next: w.position()}}
		}
		for _, e := range events {
			if told = e.Version; !yield(e) {
				return errConsumerLeft
			}
		}
		if ctx.Err() == nil && w.n.spansGroups() { // the level has risen
			return errSpans
		}
		if err := cmp.Or(err, w.tellSplit(ctx)); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// poll waits until the watch has begun or moved, and returns the events on the way. It also returns
// at a tick, and then due is set.
func (w *watch) poll(
	ctx context.Context, tick <-chan time.Time,
) (events []Event, due bool, err error) {
	for {
		moved, committed := w.n.stateMove.wait(), w.n.ring.commits.wait()
		if !w.begun {
			w.begun, err = w.begin(w.from)
			if err != nil || w.begun && w.from.From == WatchNow {
				return nil, false, err
			}
		}
		if at := w.at; w.begun {
			if events, err = w.next(); err != nil || w.at != at || !w.given.to.IsZero() {
				select {
				case <-tick:
					due = true
				default:
				}
				return events, due, err
			}
		}
		if w.begun && w.takeView() {
			return nil, true, nil
		}
		select {
		case <-moved:
		case <-committed:
		case <-w.wake:
		case <-w.leased:
		case <-tick:
			return nil, true, nil
		case <-ctx.Done():
			return nil, false, context.Cause(ctx)
		}
	}
}

// position returns how far the watch has come.
func (w *watch) position() Position {
	switch {
	case !w.begun || w.skip > 0:
		return w.from
	case w.last.IsZero() || !w.only.IsZero() && w.last.Group() != w.only:
		return Position{From: WatchStart}
	}
	return Position{From: WatchAfter, Version: w.last}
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
	if w.group = s.machine.Group; !w.only.IsZero() && w.group != w.only {
		return false, fmt.Errorf("%w: this node is not in group %s", ErrNoOwner, w.only)
	}
	limit, ok := w.limit(s)
	if !ok {
		return false, nil
	}
	h := w.n.engine.Base().History
	w.born = w.n.coord.View().Groups[w.group].Birth.Slots
	switch from.From {
	case WatchStart:
		if !w.only.IsZero() {
			w.at = inherited(h)
		}
		return true, nil
	case WatchNow:
		if w.at = limit; limit > 0 {
			w.last = w.n.nameOf(h, limit)
		}
		return true, nil
	}
	v := from.Version
	if v.Group() != w.group && !isPartOf(h, v) {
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
	if len(b) > 0 && w.missesEnd(h) {
		return nil, w.gap("a forced failover has dropped changes from before a split", h, limit)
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

// decode turns whole entries into events, up to limit. It stops after the note of a split.
func (w *watch) decode(b []byte, h cluster.History, limit cluster.LSN) (out []Event, err error) {
	for from := w.at; len(b) > 0 && entryLSN(b) <= limit && w.given.to.IsZero(); {
		lsn, recs, size, err := decodeEntry(b, w.recs[:0])
		w.recs = recs
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrStorage, err)
		}
		v := w.n.nameOf(h, lsn)
		if v.Group() == w.group && slices.ContainsFunc(recs, w.clears) {
			if w.at != from {
				break // what came before is delivered first
			}
			return nil, w.gap("slots have come back to the group without their keys", h, limit)
		}
		out = w.takeEntry(out, v, recs)
		b, w.passed = b[size:], w.passed+int64(size)
	}
	return out, nil
}

// takeEntry appends the events of one entry, and moves the position. Of inherited entries it leaves
// out what has stayed with the other group.
func (w *watch) takeEntry(out []Event, v cluster.Version, recs []record.Record) []Event {
	before, own := len(out), v.Group() == w.group
	for i := w.skip; i < len(recs); i++ {
		switch r := &recs[i]; {
		case record.Hidden(r.Slot, r.Key):
			if own && !w.given.add(r) && w.only.IsZero() { // one split is told at a time
				w.from, w.skip, w.part = Position{From: WatchAfter, Version: v, Skip: i}, i, v
				return out
			}
		case bytes.HasPrefix(r.Key, w.prefix) && (own || w.born.Has(r.Slot)):
			if w.keysOnly {
				r.Value = nil
			}
			out = append(out, Event{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value),
				Version: v, ExpiresAt: r.ExpiresAt, Deleted: r.Tombstone,
				Next: Position{From: WatchAfter, Version: v, Skip: i + 1}})
		}
	}
	if len(out) > before {
		out[len(out)-1].Next.Skip = 0 // the rest of the entry has nothing to deliver
	}
	w.at, w.last, w.skip, w.part = v.LSN(), v, 0, cluster.Version{}
	return out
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
	return cluster.NewVersion(h.GroupOf(r), r.Epoch, lsn)
}
