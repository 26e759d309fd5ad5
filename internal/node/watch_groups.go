package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/record"
)

// groupsWatch merges the feeds of all groups that hold keys with a prefix. Each feed has a
// goroutine, which waits with one batch until the consumer takes it.
type groupsWatch struct {
	n      *Node
	prefix []byte
	slots  cluster.SlotSet // of the prefix
	o      WatchOptions
	yield  func(Event) bool

	at, told *Places
	// goals is where Follow has yet to arrive before its copy is complete. It is nil from then on.
	goals   map[cluster.GroupID]Place
	running map[cluster.GroupID]*groupFeed
	news    chan groupNews
	feeds   sync.WaitGroup
}

// groupFeed is what a groupsWatch knows about one of its feeds.
type groupFeed struct {
	stop    context.CancelFunc
	foreign cluster.SlotSet // the slots that are known as others'
	ends    []cluster.LSN   // of the splits whose new groups wait for this feed
}

// groupNews is a batch of a feed, or its end.
type groupNews struct {
	feedBatch
	group cluster.GroupID
	feed  *groupFeed
	err   error
}

func (n *Node) newGroupsWatch(prefix []byte, o WatchOptions, yield func(Event) bool) *groupsWatch {
	return &groupsWatch{n: n, prefix: prefix, slots: prefixSlots(prefix), o: o, yield: yield,
		running: map[cluster.GroupID]*groupFeed{}, news: make(chan groupNews)}
}

func checkWatchPrefix(prefix []byte) error {
	if len(prefix) > record.MaxKey {
		return fmt.Errorf("%w: prefix of %d bytes, at most %d",
			ErrInvalid, len(prefix), record.MaxKey)
	}
	return nil
}

// watchGroups is Watch with AllGroups.
func (n *Node) watchGroups(
	ctx context.Context, prefix []byte, from Position, o WatchOptions, yield func(Event) bool,
) (err error) {
	if err := checkWatchPrefix(prefix); err != nil {
		return err
	}
	if err := n.needLevel(ctx, "AllGroups"); err != nil {
		return err
	}
	w := n.newGroupsWatch(prefix, o, yield)
	switch {
	case from.Places != nil:
		w.at = from.Places
		n.catchUp(ctx, w.at.View) // in an older view a new group would seem to have ended
	case from.From == WatchStart:
		w.at = &Places{}
	case from.From == WatchAfter: // of a host, from before its cluster could have more groups
		w.at = &Places{Groups: []Place{{Group: from.Version.Group(), Slots: w.slots, At: from}}}
	default:
		if w.at, err = n.waitPlaces(ctx, w.slots); err != nil {
			return err
		}
	}
	err = w.run(ctx)
	gap, ok := errors.AsType[*GapError](err)
	if !ok {
		return err
	}
	resume, err := n.waitPlaces(ctx, w.slots)
	if err != nil {
		return err
	}
	return &GapError{Why: gap.Why, Resume: Position{Places: resume}}
}

// run yields the changes from w.at on. The Resume of a GapError that it returns means nothing.
func (w *groupsWatch) run(ctx context.Context) error {
	defer w.feeds.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tick := time.Tick(w.o.Progress)
	moved := w.n.stateMove.wait()
	err := w.takeView(ctx)
	for err == nil && ctx.Err() == nil {
		if w.goals != nil && len(w.goals) == 0 {
			w.goals = nil
			err = w.tell(Event{Complete: true})
			continue
		}
		select {
		case news := <-w.news:
			err = w.take(ctx, news)
		case <-moved:
			moved = w.n.stateMove.wait()
			if w.n.coord.View().Version != w.at.View {
				err = w.takeView(ctx)
			}
		case <-tick:
			if w.goals == nil && w.at != w.told {
				err = w.tell(Event{})
			}
		case <-ctx.Done():
		}
	}
	if err != errConsumerLeft && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// tell yields an event without a key, with the present position.
func (w *groupsWatch) tell(e Event) error {
	if e.Next.Places, w.told = w.at, w.at; !w.yield(e) {
		return errConsumerLeft
	}
	return nil
}

// takeView compares the position with the present view, and starts and stops feeds accordingly.
func (w *groupsWatch) takeView(ctx context.Context) error {
	v := w.n.coord.View()
	if !w.n.hasLevel() && !w.n.holdsAll(v, w.slots) {
		return &GapError{Why: "this node's group no longer holds the prefix"}
	}
	at, err := w.at.under(v, w.slots)
	if err != nil {
		return err
	}
	w.at = at
	for _, p := range at.Groups {
		f := w.running[p.Group]
		if p.Slots.Overlaps(w.slots) {
			if f == nil {
				f = w.start(ctx, p)
			}
			f.foreign, f.ends = at.others(p.Group), nil
		} else if f != nil { // all that is watched has left by a split
			f.stop()
			delete(w.running, p.Group)
			delete(w.goals, p.Group)
		}
	}
	for _, g := range v.Groups {
		if f := w.running[parentOf(g)]; f != nil && at.awaits(g) {
			f.ends = append(f.ends, g.Birth.End)
		}
	}
	return nil
}

func (w *groupsWatch) start(ctx context.Context, p Place) *groupFeed {
	ctx, stop := context.WithCancel(ctx)
	f := &groupFeed{stop: stop}
	w.running[p.Group] = f
	r := feedRequest{Group: p.Group, From: p.At, Prefix: w.prefix, KeysOnly: w.o.KeysOnly,
		Beat: w.n.cfg.LinkTimeout / 4, Tell: w.goals[p.Group].At.Version.LSN()}
	if w.o.Progress > 0 {
		r.Beat = min(r.Beat, w.o.Progress)
	}
	pass := func(b feedBatch, end error) error {
		select {
		case w.news <- groupNews{b, p.Group, f, end}:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	w.feeds.Go(func() {
		_ = pass(feedBatch{}, w.n.feed(ctx, r, func(b feedBatch) error { return pass(b, nil) }))
	})
	return f
}

// take yields the events of a batch.
func (w *groupsWatch) take(ctx context.Context, b groupNews) error {
	if w.running[b.group] != b.feed {
		return nil
	}
	if b.err != nil {
		return b.err
	}
	if goal, ok := w.goals[b.group]; ok {
		if b.Epoch != goal.epoch {
			return errCopyInDoubt
		}
		if b.At.Version.LSN() >= goal.At.Version.LSN() {
			delete(w.goals, b.group)
		}
	}
	foreign := b.feed.foreign
	for _, e := range b.Events {
		// The view may be late, or skip a slot's way there and back. Two logs have no common order.
		if !foreign.IsEmpty() && foreign.Has(cluster.KeySlot(e.Key)) {
			return &GapError{Why: fmt.Sprintf("a slot has gone to or from group %s", b.group)}
		}
		if e.Next.Places = w.at; w.goals != nil {
			e.Next = Position{From: WatchNowhere}
		}
		if !w.yield(e) {
			return errConsumerLeft
		}
	}
	w.at = w.at.moved(b.group, b.At)
	if last := len(b.Events) - 1; last >= 0 && b.Events[last].Next == b.At {
		w.told = w.at
	}
	if slices.ContainsFunc(b.feed.ends, b.At.passed) {
		return w.takeView(ctx)
	}
	return nil
}
