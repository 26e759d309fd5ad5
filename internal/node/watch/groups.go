package watch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/storage/record"
)

// groupsWatch merges the feeds of all groups that hold keys with a prefix. It reads them from
// relays, in the goroutine of its consumer. Only a fetch has a goroutine of its own.
type groupsWatch struct {
	svc    *Service
	prefix []byte
	slots  cluster.SlotSet // of the prefix
	o      Options
	yield  func(Event) bool

	at, told *Places
	last     Position // after the last event, or where the watch began
	// goals is where Follow has yet to arrive before its copy is complete. It is nil from then on.
	goals   map[cluster.GroupID]Place
	running map[cluster.GroupID]*groupFeed
	wake    chan struct{} // a subscription is woken
	fetched chan fetchResult
	fetches sync.WaitGroup

	changed   <-chan struct{} // closed when groups or their slots change
	refreshed time.Time
	cutOff    bool      // as the consumer was last told
	alarm     time.Time // when await next reports; zero after an event
}

// groupFeed is what a groupsWatch knows about one of its feeds.
type groupFeed struct {
	*subscription
	fetching context.CancelFunc // nil if no fetch runs
	began    time.Time          // of the last fetch
	foreign  cluster.SlotSet    // the slots that are known as others'
	ends     []cluster.LSN      // of the splits whose new groups wait for this feed
}

// fetchResult is the outcome of a fetch.
type fetchResult struct {
	page []feedBatch
	feed *groupFeed
	err  error
}

func (svc *Service) newGroupsWatch(prefix []byte, o Options, yield func(Event) bool) *groupsWatch {
	return &groupsWatch{svc: svc, prefix: prefix, slots: prefixSlots(prefix), o: o, yield: yield,
		running: map[cluster.GroupID]*groupFeed{},
		wake:    make(chan struct{}, 1), fetched: make(chan fetchResult)}
}

func checkPrefix(prefix []byte) error {
	if len(prefix) > record.MaxKey {
		return fmt.Errorf("%w: prefix of %d bytes, at most %d",
			kverr.ErrInvalid, len(prefix), record.MaxKey)
	}
	return nil
}

// watchGroups is Watch with AllGroups.
func (svc *Service) watchGroups(
	ctx context.Context, prefix []byte, from Position, o Options, yield func(Event) bool,
) (err error) {
	if err := checkPrefix(prefix); err != nil {
		return err
	}
	if err := svc.state.NeedView(ctx); err != nil {
		return err
	}
	w := svc.newGroupsWatch(prefix, o, yield)
	w.last = from
	switch {
	case from.Places != nil:
		w.at = from.Places
		svc.state.CatchUp(ctx, w.at.View) // in an older view a new group would seem to have ended
	case from.From == FromStart:
		w.at = &Places{}
	case from.From == FromVersion: // of a host, from before its cluster could have more groups
		w.at = &Places{Groups: []Place{{Group: from.Version.Group(), Slots: w.slots, At: from}}}
	default:
		if w.at, err = w.waitPlaces(ctx); err != nil {
			return err
		}
	}
	err = w.run(ctx)
	gap, ok := errors.AsType[*GapError](err)
	if !ok {
		return err
	}
	resume, err := w.waitPlaces(ctx)
	if err != nil {
		return err
	}
	return &GapError{Why: gap.Why, Resume: Position{Places: resume}}
}

// run yields the changes from w.at on. The Resume of a GapError that it returns means nothing.
func (w *groupsWatch) run(ctx context.Context) error {
	defer w.close()
	tick := time.Tick(w.o.Progress)
	err := w.takeView()
	for err == nil && ctx.Err() == nil {
		if w.goals != nil && len(w.goals) == 0 {
			w.goals = nil
			err = w.tell(Event{Complete: true})
			continue
		}
		select {
		case <-w.wake:
			err = w.readWoken(ctx)
		case result := <-w.fetched:
			err = w.takePage(result)
		case <-w.changed:
			err = w.takeView()
		case <-tick:
			err = w.progress()
		case <-ctx.Done():
		}
	}
	if err != errConsumerLeft && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func (w *groupsWatch) close() {
	for g := range w.running {
		w.stop(g)
	}
	w.fetches.Wait()
}

// progress tells how far the watch has come, or that it is cut off from a group.
func (w *groupsWatch) progress() error {
	if err := w.refresh(); err != nil {
		return err
	}
	cutOff := w.isCutOff()
	if cutOff || w.goals == nil && (w.cutOff || w.at != w.told) {
		return w.tell(Event{CutOff: cutOff})
	}
	return nil
}

// isCutOff reports whether the watch hears nothing from one of its groups. The stream of a relay
// may still work while no other can be opened, so a fetch counts by itself.
func (w *groupsWatch) isCutOff() bool {
	limit := w.svc.cfg.Stretch(w.svc.cfg.LinkTimeout)
	for _, f := range w.running {
		if f.relay.silence() > limit ||
			f.fetching != nil && min(time.Since(f.began), f.relay.fetches.silence()) > limit {
			return true
		}
	}
	return false
}

// tell yields an event without a key, with the present position.
func (w *groupsWatch) tell(e Event) error {
	w.told, w.cutOff = w.at, e.CutOff
	return w.give(e)
}

// give completes the position of an event, and yields it.
func (w *groupsWatch) give(e Event) error {
	e.Next.Places = w.at
	if w.goals != nil {
		e.Next = Position{From: FromNowhere, Skip: e.Next.Skip} // for EndsBatch
	}
	w.last, w.alarm = e.Next, (time.Time{})
	if !w.yield(e) {
		return errConsumerLeft
	}
	return nil
}

// takeView compares the position with the present view, and starts and stops feeds accordingly.
func (w *groupsWatch) takeView() error {
	var v cluster.View
	v, w.changed = w.svc.layout.look(w.svc.coord)
	at, err := w.at.under(v, w.slots)
	if err != nil {
		return err
	}
	w.at = at
	for _, p := range at.Groups {
		f := w.running[p.Group]
		if p.isWatched(w.slots) {
			if f == nil {
				f = w.start(p)
			}
			f.foreign, f.ends = at.others(p.Group), nil
			f.again()
		} else if f != nil { // all that is watched has left by a split
			w.stop(p.Group)
			delete(w.goals, p.Group)
		}
	}
	for _, g := range v.Groups {
		if f := w.running[routing.ParentOf(g)]; f != nil && at.awaits(g) {
			f.ends = append(f.ends, g.Birth.End)
		}
	}
	return nil
}

func (w *groupsWatch) start(p Place) *groupFeed {
	r := feedRequest{Group: p.Group, From: p.At, Prefix: w.prefix, KeysOnly: w.o.KeysOnly,
		Beat: w.svc.cfg.LinkTimeout / 4}
	if w.o.Progress > 0 {
		r.Beat = min(r.Beat, w.o.Progress)
	}
	f := &groupFeed{subscription: w.svc.relays.subscribe(w.svc, r, w.wake)}
	w.running[p.Group] = f
	return f
}

func (w *groupsWatch) stop(g cluster.GroupID) {
	f := w.running[g]
	delete(w.running, g)
	if f.fetching != nil {
		f.fetching()
	}
	f.close()
}

// refresh takes over how far the relays have come while nothing concerned the watch.
func (w *groupsWatch) refresh() error {
	w.refreshed = time.Now()
	for _, p := range w.at.Groups {
		f := w.running[p.Group]
		if _, hasGoal := w.goals[p.Group]; f == nil || f.fetching != nil || hasGoal {
			continue
		}
		if err := w.take(f, feedBatch{At: f.position()}); err != nil {
			return err
		}
	}
	return nil
}

// readWoken reads once from each feed that is woken.
func (w *groupsWatch) readWoken(ctx context.Context) error {
	// An event has the position in every group. If it is stored, none may be behind its log.
	if time.Since(w.refreshed) > w.svc.cfg.LinkTimeout/4 {
		if err := w.refresh(); err != nil {
			return err
		}
	}
	for _, p := range w.at.Groups {
		f := w.running[p.Group]
		if f == nil || f.fetching != nil || !f.woken.Swap(false) {
			continue
		}
		if goal, ok := w.goals[p.Group]; ok {
			w.fetch(ctx, f, goal.At) // the relay may tell that position only with its next beat
			continue
		}
		b, err := f.read(len(f.ends) > 0)
		if errors.Is(err, errFetch) {
			w.fetch(ctx, f, Position{})
			continue
		}
		if err = cmp.Or(w.take(f, b), err); err != nil {
			return err
		}
	}
	return nil
}

func (w *groupsWatch) fetch(ctx context.Context, f *groupFeed, goal Position) {
	ctx, stop := context.WithCancel(ctx)
	f.fetching, f.began = stop, time.Now()
	w.fetches.Go(func() {
		defer stop()
		page, err := f.subscription.fetch(ctx, goal)
		select {
		case w.fetched <- fetchResult{page, f, err}:
		case <-ctx.Done():
		}
	})
}

func (w *groupsWatch) takePage(result fetchResult) error {
	f := result.feed
	f.fetching = nil
	f.again()
	for _, b := range result.page {
		if err := w.take(f, b); err != nil {
			return err
		}
	}
	if w.running[f.request.Group] != f {
		return nil
	}
	return result.err
}

// take yields the events of a batch.
func (w *groupsWatch) take(f *groupFeed, b feedBatch) error {
	group := f.request.Group
	if w.running[group] != f {
		return nil
	}
	if goal, ok := w.goals[group]; ok {
		if b.Epoch != goal.epoch {
			return errCopyInDoubt
		}
		if b.At.Version.LSN() >= goal.At.Version.LSN() {
			delete(w.goals, group)
		}
	}
	for _, e := range b.Events {
		// The view may be late, or skip a slot's way there and back. Two logs have no common order.
		if !f.foreign.IsEmpty() && f.foreign.Has(cluster.KeySlot(e.Key)) {
			return &GapError{Why: fmt.Sprintf("a slot has gone to or from group %s", group)}
		}
		if err := w.give(e); err != nil {
			return err
		}
	}
	w.at = w.at.moved(group, b.At)
	if last := len(b.Events) - 1; last >= 0 && b.Events[last].Next == b.At {
		w.told = w.at
	}
	if slices.ContainsFunc(f.ends, b.At.passed) {
		return w.takeView()
	}
	return nil
}
