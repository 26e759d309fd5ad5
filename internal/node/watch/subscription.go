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
	// From is how far the watch has read. The relay sets it when it wakes an idle watch.
	request feedRequest
	// epoch is that of the group when the watch began. The backlog of an earlier epoch may hold
	// what a forced failover has dropped since.
	epoch cluster.Epoch
	wake  chan<- struct{}
	woken atomic.Bool
	idle  bool    // guarded by relay.mu
	pause backoff // after fetches that brought nothing
}

// errFetch is the answer of a backlog that cannot tell what follows a position.
var errFetch = errors.New("the position is not in the backlog")

func (s *subscription) close() {
	s.relay.mu.Lock()
	s.leaveWait()
	s.relay.mu.Unlock()
	s.relay.svc.relays.leave(s.relay)
}

// position returns how far the watch has read, or skipped while it was idle.
func (s *subscription) position() Position {
	s.relay.mu.Lock()
	defer s.relay.mu.Unlock()
	if s.idle {
		return s.relay.end
	}
	return s.request.From
}

// leaveWait takes the watch out of the relay's idle and waiting sets. The caller holds relay.mu.
func (s *subscription) leaveWait() {
	r := s.relay
	delete(r.waiting, s)
	if s.idle {
		r.idle.remove(s.request.Prefix, s)
		s.idle, s.request.From = false, r.end
	}
}

// wakeUp ends the wait and asks the watch to read. The relay calls it before it moves its end.
func (s *subscription) wakeUp() {
	s.leaveWait()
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
// fails, the watch is woken when there is more. With everyBatch, a new position wakes it too.
func (s *subscription) read(everyBatch bool) (feedBatch, error) {
	var buf [16]*keptBatch
	at, batches, err := s.next(buf[:0], everyBatch)
	out := feedBatch{At: at}
	if len(batches) == 0 {
		return out, err
	}
	for _, b := range batches {
		out.Events = s.pick(out.Events, b.Events)
		out.At = b.At
		out.Epoch = b.Epoch
		if len(out.Events) >= readEvents {
			break
		}
	}
	s.request.From = out.At
	s.again()
	return out, nil
}

// next returns the position and the batches that follow it, as many as fit into buf.
func (s *subscription) next(buf []*keptBatch, everyBatch bool) (Position, []*keptBatch, error) {
	r := s.relay
	r.mu.Lock()
	defer r.mu.Unlock()
	s.leaveWait()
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
		buf, err := r.after(at, buf)
		return at, buf, err
	case !everyBatch && r.err == nil:
		s.idle = true
		r.idle.add(s.request.Prefix, s)
		return at, nil, nil
	}
	r.waiting[s] = struct{}{}
	return at, nil, r.err
}

// after appends the batches that follow a position before the end. The position must be of the same
// epoch as a later one in the backlog. Only then is it known to be in the group's history.
func (r *relay) after(at Position, buf []*keptBatch) ([]*keptBatch, error) {
	i, found := slices.BinarySearchFunc(r.backlog, at,
		func(b *keptBatch, at Position) int { return b.At.compare(at) })
	switch order := at.compare(r.floor); {
	case found:
		i++
	case order < 0, order > 0 && at.Version.Epoch() != r.backlog[i].At.Version.Epoch():
		return nil, errFetch
	}
	return append(buf, r.backlog[i:min(len(r.backlog), i+cap(buf))]...), nil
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
		e.lent = true
		if s.request.KeysOnly {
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
// error comes after the batches. The subscription must not be idle, and is not read meanwhile.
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

func (s *subscription) page(parent context.Context, goal Position) (page []feedBatch, err error) {
	ctx, done := context.WithCancel(parent)
	defer done()
	request := s.request
	request.Beat, request.Tell = fetchBeat, goal.Version.LSN()
	at, left := request.From, int64(fetchBytes)
	if len(s.relay.fetches.running) == maxFetches {
		left = readBytes // many watches may be behind, and each keeps its page
	}
	late := time.AfterFunc(fetchTime, done)
	defer late.Stop()
	late.Stop()
	err = s.relay.svc.feed(ctx, request, func(b feedBatch) error {
		if len(page) == 0 {
			late.Reset(fetchTime)
			s.relay.fetches.answered.Store(new(time.Now()))
		}
		if left -= b.own(); left <= 0 || b.At == at || b.At.compare(goal) >= 0 {
			done()
		}
		page, at = append(page, b), b.At
		return ctx.Err()
	})
	if ctx.Err() != nil {
		return page, parent.Err()
	}
	return page, err
}
