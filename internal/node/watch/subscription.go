package watch

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
)

// subscription is the place of one watch in a relay. It has no goroutine and no buffer. If the
// backlog does not have its position, it fetches a page of changes on a stream of its own. That
// stream is closed before the consumer gets the page, so a slow consumer holds none.
type subscription struct {
	relay *relay
	// From is how far the watch has read. The relay sets it when it wakes a sleeper.
	request feedRequest
	// epoch is that of the group when the watch began. The backlog of an earlier epoch may hold
	// what a forced failover has dropped since.
	epoch  cluster.Epoch
	wake   chan<- struct{}
	woken  atomic.Bool
	asleep bool       // guarded by relay.mu
	pause  watchPause // after fetches that brought nothing
}

// errFetch is the answer of a backlog that cannot tell what follows a position.
var errFetch = errors.New("the position is not in the backlog")

func (s *subscription) close() {
	s.relay.mu.Lock()
	s.getUp()
	s.relay.mu.Unlock()
	s.relay.n.relays.leave(s.relay)
}

// position returns how far the watch has read, or slept.
func (s *subscription) position() Position {
	s.relay.mu.Lock()
	defer s.relay.mu.Unlock()
	if s.asleep {
		return s.relay.end
	}
	return s.request.From
}

// getUp ends a sleep or a wait. The caller holds relay.mu.
func (s *subscription) getUp() {
	r := s.relay
	if delete(r.waiting, s); s.asleep {
		r.sleepers.remove(s.request.Prefix, s)
		s.asleep, s.request.From = false, r.end
	}
}

// rouse is getUp by the relay, before it moves its end.
func (s *subscription) rouse() {
	s.getUp()
	s.again()
}

// again asks the watch to read.
func (s *subscription) again() {
	s.woken.Store(true)
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// read returns the next events, if any, and the position after them. It does not wait. Unless it
// fails, the watch is woken when there is more. With restless, a new position is reason enough.
func (s *subscription) read(restless bool) (feedBatch, error) {
	var room [16]*keptBatch
	at, batches, err := s.next(room[:0], restless)
	out := feedBatch{At: at}
	if len(batches) == 0 {
		return out, err
	}
	for _, b := range batches {
		out.Events, out.At, out.Epoch = s.pick(out.Events, b.Events), b.At, b.Epoch
		if len(out.Events) >= watchEvents {
			break
		}
	}
	s.request.From = out.At
	s.again()
	return out, nil
}

// next returns the position and the batches that follow it, as far as there is room.
func (s *subscription) next(room []*keptBatch, restless bool) (Position, []*keptBatch, error) {
	r := s.relay
	r.mu.Lock()
	defer r.mu.Unlock()
	s.getUp()
	at := s.request.From
	order := at.compare(r.end)
	switch {
	case r.epoch < max(s.epoch, 1): // wait
	case order > 0 && r.epoch > at.Version.Epoch():
		return at, nil, errFetch // a failover may have dropped the position
	case order > 0: // wait
	case at.Skip > 0:
		return at, nil, errFetch
	case order < 0:
		room, err := r.after(at, room)
		return at, room, err
	case !restless && r.err == nil:
		s.asleep = true
		r.sleepers.add(s.request.Prefix, s)
		return at, nil, nil
	}
	r.waiting[s] = struct{}{}
	return at, nil, r.err
}

// after appends the batches that follow a position before the end. The position must be of the same
// epoch as a later one in the backlog. Only then is it known to be in the group's history.
func (r *relay) after(at Position, room []*keptBatch) ([]*keptBatch, error) {
	i, found := slices.BinarySearchFunc(r.backlog, at,
		func(b *keptBatch, at Position) int { return b.At.compare(at) })
	switch order := at.compare(r.floor); {
	case found:
		i++
	case order < 0, order > 0 && at.Version.Epoch() != r.backlog[i].At.Version.Epoch():
		return nil, errFetch
	}
	return append(room, r.backlog[i:min(len(r.backlog), i+cap(room))]...), nil
}

// pick appends the events that concern the watch. They stay parts of the backlog.
func (s *subscription) pick(out, events []Event) []Event {
	before := len(out)
	for i := range events {
		e := &events[i]
		if bytes.HasPrefix(e.Key, s.request.Prefix) && e.Next.compare(s.request.From) > 0 {
			out = append(out, *e)
		}
	}
	for i := before; i < len(out); i++ {
		e := &out[i]
		if e.lent = true; s.request.KeysOnly {
			e.Value = nil
		}
		if i == len(out)-1 || out[i+1].Version != e.Version {
			e.Next.Skip = 0 // the rest of the entry has nothing to deliver
		}
	}
	return out
}

// A fetch ends at fetchBytes, or fetchTime after its first batch. With a beat of fetchBeat, it soon
// hears that there is nothing more.
const (
	fetchBytes = 1 << 20
	fetchTime  = 100 * time.Millisecond
	fetchBeat  = 5 * time.Millisecond
)

// fetches is what the watches of a group share while they catch up.
type fetches struct {
	running  chan struct{} // holds a token for each fetch that runs
	answered atomic.Pointer[time.Time]
}

// silence returns the time since any fetch was last answered. A watch that only waits for its turn
// is not cut off.
func (f *fetches) silence() time.Duration {
	if at := f.answered.Load(); at != nil {
		return time.Since(*at)
	}
	return math.MaxInt64
}

// fetch returns the next changes from the group's primary, up to the relay's end or a goal. An
// error comes after the batches. The subscription must be awake, and is not read meanwhile.
func (s *subscription) fetch(ctx context.Context, goal Position) ([]feedBatch, error) {
	r := s.relay
	select {
	case r.fetches.running <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	r.mu.Lock()
	if r.end.compare(goal) > 0 {
		goal = r.end
	}
	r.mu.Unlock()
	page, err := s.page(ctx, goal)
	<-r.fetches.running
	if last := len(page) - 1; last >= 0 && page[last].At != s.request.From {
		s.request.From, s.pause.last = page[last].At, 0
		return page, err
	}
	if err != nil {
		return page, err
	}
	return page, s.pause.after(ctx, errFetch, nil)
}

func (s *subscription) page(watch context.Context, goal Position) (page []feedBatch, err error) {
	ctx, done := context.WithCancel(watch)
	defer done()
	request := s.request
	request.Beat, request.Tell = fetchBeat, goal.Version.LSN()
	at, room := request.From, int64(fetchBytes)
	if len(s.relay.fetches.running) == maxFetches {
		room = watchRead // many watches may be behind, and each keeps its page
	}
	late := time.AfterFunc(fetchTime, done)
	defer late.Stop()
	late.Stop()
	err = s.relay.n.feed(ctx, request, func(b feedBatch) error {
		if len(page) == 0 {
			late.Reset(fetchTime)
			s.relay.fetches.answered.Store(new(time.Now()))
		}
		if room -= b.own(); room <= 0 || b.At == at || b.At.compare(goal) >= 0 {
			done()
		}
		page, at = append(page, b), b.At
		return ctx.Err()
	})
	if ctx.Err() != nil {
		return page, watch.Err()
	}
	return page, err
}
