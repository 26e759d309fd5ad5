package watch

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/replica"
)

// A watch reads the node's own log, as a replica's session does, but only up to the commit point.
// So everything that it delivers is on every member of the in-sync set. After a failover the new
// primary has it too, and a position is valid on all members. A watch needs no buffer of its own: a
// slow consumer falls behind the log, and gets a GapError.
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
	Expired   bool     // with Deleted: the log says that the entry had expired
	Reset     bool     // of Follow: a new copy begins
	Complete  bool     // of Follow: the copy is complete
	CutOff    bool     // with Progress: the watch would not hear of a change now
	Next      Position // where a watch goes on after this event

	// lent means that Key and Value point into a log or a backlog. They are copied when the event
	// is yielded.
	lent bool
}

// EndsBatch reports whether the watch yields nothing more of the event's log entry. Whoever leaves
// out events clears Skip in the last one that stays. Feeds of every release do.
func (e *Event) EndsBatch() bool { return e.Key != nil && e.Next.Skip == 0 }

// Position is a place in a group's log.
type Position struct {
	From    From
	Version cluster.Version // FromVersion: everything up to this version was delivered
	// If Skip is not 0, only the first Skip records of that entry were delivered.
	Skip int
	// Places is set for a watch over all groups. With FromVersion, the fields above replace the
	// place of Version's group, so an event needs no list of its own. See List.
	Places *Places
}

// Options tell what a watch covers and yields.
type Options struct {
	// If Progress is not 0, a watch also yields events without a key, about that often. They tell
	// its position. None is yielded if that has not changed, unless the watch is cut off.
	Progress  time.Duration
	KeysOnly  bool
	AllGroups bool
}

// From tells where a watch begins.
type From uint8

const (
	FromNow     From = iota // with the next change
	FromStart               // with the first change that the group ever made
	FromVersion             // after a Version
	FromNowhere             // no watch can go on from a copy that is not complete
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
func (e *GapError) Is(target error) bool { return target == kverr.ErrVersionGone }

// A watch reads at most readBytes bytes of log per step, and stops decoding at readEvents events.
// A single entry may exceed both.
const (
	readBytes  = 64 << 10
	readEvents = 64
)

// watch is the state of a running watch.
type watch struct {
	svc       *Service
	prefix    []byte
	keysOnly  bool
	from      Position
	only      cluster.GroupID // of a feed: the group that the node must be in
	view      uint64          // of a feed: the version of the view that it has last looked at
	born      cluster.SlotSet // the slots that the group took along from another one
	split     splitMarker     // the split that the last entry marks, until that is reported
	begun     bool            // from was found in the log
	passed    int64           // bytes of log that were decoded
	group     cluster.GroupID
	at        cluster.LSN     // everything up to this LSN was delivered
	skip      int             // this many records of the next entry were delivered too
	part      cluster.Version // version of that entry; zero if skip is 0
	last      cluster.Version // version of the record at at; zero before the first one
	tell      cluster.LSN     // of a feed: it does not go idle before this LSN
	cursor    replog.Reader
	readState readState // of the last read; zero if that could not check the position
	busy      bool      // the last entries had events, or the watch could not go idle
	span      idleSpan  // guarded by idleWatches.mu while the watch is idle
	// leased is closed when there may be a lease again. It is nil if the lease was not missing.
	leased <-chan struct{}
	recs   []record.Record
}

func (svc *Service) newWatch(prefix []byte, from Position, keysOnly bool) *watch {
	return &watch{svc: svc, prefix: prefix, from: from, keysOnly: keysOnly,
		cursor: replog.Reader{Wake: make(chan struct{}, 1)}}
}

func (w *watch) close() { w.svc.log.Forget(&w.cursor) }

// errConsumerLeft ends a watch whose consumer has left its loop.
var errConsumerLeft = errors.New("the consumer has stopped")

// events returns the sequence of what run yields, followed by the error that ended it.
func (svc *Service) events(
	ctx context.Context, run func(context.Context, func(Event) bool) error,
) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		ctx, end := svc.tasks.UntilCancel(ctx)
		defer end()
		err := run(ctx, func(e Event) bool {
			if e.lent {
				e.Key = bytes.Clone(e.Key)
				e.Value = bytes.Clone(e.Value)
				e.lent = false
			}
			return yield(e, nil)
		})
		if err != errConsumerLeft {
			yield(Event{}, err)
		}
	}
}

// Watch yields the changes to keys with a prefix, in the order of the log, as they are committed.
// It ends when ctx ends, when the node cannot go on, or when the caller stops. If there is an
// error, it is the last thing that is yielded.
func (svc *Service) Watch(
	ctx context.Context, prefix []byte, from Position, o Options,
) iter.Seq2[Event, error] {
	return svc.events(ctx, func(ctx context.Context, yield func(Event) bool) error {
		if err := svc.state.Refusal(); err != nil {
			return err
		}
		prefix := bytes.Clone(prefix)
		if !o.AllGroups && from.Places == nil && !svc.cfg.SpansGroups() {
			return svc.newWatch(prefix, from, o.KeysOnly).run(ctx, o, yield)
		}
		return svc.watchGroups(ctx, prefix, from, o, yield)
	})
}

// run yields the changes of the node's own group.
func (w *watch) run(ctx context.Context, o Options, yield func(Event) bool) error {
	defer w.close()
	var told Event
	for tick := time.Tick(o.Progress); ctx.Err() == nil; {
		events, due, err := w.poll(ctx, tick)
		if err == nil && due && len(events) == 0 && w.split.to.IsZero() {
			cutOff := o.Progress > 0 && w.isCutOff()
			if cutOff || told.CutOff || w.last != told.Version {
				events = []Event{{Version: w.last, CutOff: cutOff, Next: w.position()}}
			}
		}
		for _, e := range events {
			told = (Event{Version: e.Version, CutOff: e.CutOff})
			if !yield(e) {
				return errConsumerLeft
			}
		}
		if err := cmp.Or(err, w.reportSplit(ctx)); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// poll waits until the watch has begun or moved, and returns the events on the way. It also returns
// after the watch was idle, and at a tick. due means that the position is to be reported.
func (w *watch) poll(
	ctx context.Context, tick <-chan time.Time,
) (events []Event, due bool, err error) {
	for {
		s := w.signals(tick)
		if !w.begun {
			w.begun, err = w.begin(w.from)
			if err != nil || w.begun && w.from.From == FromNow {
				return nil, false, err
			}
		}
		at := w.at
		if w.begun {
			if events, err = w.next(); err != nil || w.at != at || !w.split.to.IsZero() {
				w.busy = len(events) > 0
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
		wasIdle := false
		if w.busy || !w.begun {
			due = w.wait(ctx, s)
		} else {
			wasIdle, due = w.waitIdle(ctx, s)
			w.busy = !wasIdle
		}
		if ctx.Err() != nil {
			return nil, false, context.Cause(ctx)
		}
		if due || wasIdle {
			return nil, due, nil
		}
	}
}

// signals end the wait of a watch. It gets them before it reads, so that it misses none.
type signals struct {
	moved, committed <-chan struct{}
	tick             <-chan time.Time
}

func (w *watch) signals(tick <-chan time.Time) signals {
	return signals{w.svc.state.Moved.Wait(), w.svc.log.Commits.Wait(), tick}
}

// wait waits until there may be more to read, and reports whether a tick came first.
func (w *watch) wait(ctx context.Context, s signals) (due bool) {
	select {
	case <-s.moved:
	case <-s.committed:
	case <-w.cursor.Wake:
	case <-w.leased:
	case <-s.tick:
		return true
	case <-ctx.Done():
	}
	return false
}

// position returns how far the watch has come.
func (w *watch) position() Position {
	switch {
	case !w.begun || w.skip > 0:
		return w.from
	case w.last.IsZero() || !w.only.IsZero() && w.last.Group() != w.only:
		return Position{From: FromStart}
	}
	return Position{From: FromVersion, Version: w.last}
}

// begin finds the place in the log where the watch begins. It returns false while this node does
// not know that yet.
func (w *watch) begin(from Position) (bool, error) {
	s := w.svc.state.Load()
	switch s.Machine.State {
	case replica.Opening:
		return false, nil
	case replica.Unassigned, replica.Failed, replica.Closed:
		return false, w.stopped(s)
	}
	if w.group = s.Machine.Group; !w.only.IsZero() && w.group != w.only {
		return false, fmt.Errorf("%w: this node is not in group %s", kverr.ErrNoOwner, w.only)
	}
	limit, ok := w.limit(s)
	if !ok {
		return false, nil
	}
	h := w.svc.engine.Base().History
	w.born = w.svc.coord.View().Groups[w.group].Birth.Slots
	switch from.From {
	case FromStart:
		if !w.only.IsZero() {
			w.at = inherited(h)
		}
		return true, nil
	case FromNow:
		w.at = limit
		if limit > 0 {
			w.last = replog.VersionAt(h, limit)
		}
		return true, nil
	}
	v := from.Version
	if v.Group() != w.group && !replog.IsPartOf(h, v) {
		return false, w.gap(fmt.Sprintf("the position is of group %s, this node is in %s",
			v.Group(), w.group), h, limit)
	}
	if !replog.IsPartOf(h, v) {
		if r, ok := h.Last(); !ok || r.Epoch < v.Epoch() {
			return false, nil // this node has not heard of that epoch yet
		}
		return false, w.gap(fmt.Sprintf(
			"%v is not in the group's history, a forced failover has dropped it", v), h, limit)
	}
	w.at, w.last = v.LSN(), v
	if from.Skip > 0 {
		w.at = v.LSN() - 1
		w.last = cluster.Version{}
		w.skip = from.Skip
		w.part = v
	}
	return true, nil
}

const hintWatchAtMember = "watch, from the last position, on a member of the group"

// stopped returns why a node that is in no group, has failed or is closed has nothing to watch.
func (w *watch) stopped(s *state.Snapshot) error {
	e := &kverr.OpError{Op: "watch", Hint: hintWatchAtMember}
	switch s.Machine.State {
	case replica.Failed:
		e.Err = kverr.Both(kverr.ErrStorage, s.Cause)
	case replica.Closed:
		return kverr.ErrClosed
	default:
		e.Err = fmt.Errorf("%w: this node is in no group", kverr.ErrInvalid)
	}
	return e
}

// again ends the present or the next wait of the watch.
func (w *watch) again() {
	select {
	case w.cursor.Wake <- struct{}{}:
	default:
	}
}

// gap returns the error for a position from which the watch cannot continue.
func (w *watch) gap(why string, h cluster.History, limit cluster.LSN) error {
	e := &GapError{Why: why, Resume: Position{From: FromStart}}
	if limit > 0 {
		e.Resume = Position{From: FromVersion, Version: replog.VersionAt(h, limit)}
	}
	return e
}
