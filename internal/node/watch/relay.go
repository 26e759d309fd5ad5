package watch

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
)

// A relay reads one feed for many watches, and never waits for any of them. It keeps the last
// batches in a backlog of limited size, from which each watch takes what concerns it
// (subscription.go). A watch that has read everything is idle until one of its keys changes.
//
// A relay tells no watch of a gap, since the cause may concern only other keys. It begins again at
// the commit point. Its watches are then behind the backlog, and each asks the primary by itself.
type relay struct {
	svc     *Service
	request feedRequest
	stop    context.CancelFunc
	fetches *fetches // shared by the relays of the group
	users   int      // guarded by relays.mu

	mu         sync.Mutex
	floor, end Position      // the backlog has the changes after floor, up to end
	backlog    []*keptBatch  // oldest first
	size       int64         // of the backlog
	epoch      cluster.Epoch // of the last batch; 0 before the first one
	heard      time.Time     // when the last batch arrived
	err        error         // why the relay has ended

	idle    prefixIndex[*subscription] // they are at end, wherever that moves
	waiting map[*subscription]struct{} // for the next batch, whatever it brings
}

// keptBatch is a batch in a backlog. It is never changed.
type keptBatch struct {
	feedBatch
	size int64
	came time.Time
}

// compare orders two positions of one group by their versions. FromStart is before all others.
func (p Position) compare(q Position) int {
	return cmp.Or(cmp.Compare(p.Version.Epoch(), q.Version.Epoch()),
		cmp.Compare(p.Version.LSN(), q.Version.LSN()))
}

// run fills the backlog until ctx ends, or until a permanent error.
func (r *relay) run(ctx context.Context) error {
	svc, request := r.svc, r.request
	first := true
	for pause := (backoff{svc: svc}); ; {
		moved := svc.state.Moved.Wait()
		now, err := svc.commitPoints.ask(ctx, svc, request.Group)
		if err == nil {
			// Watches often begin at the same position, so that of the first one is worth a try.
			// But if no log has come that far, it would hold up all the others.
			if from := request.From; !first || from.Skip > 0 || from.compare(now.At) >= 0 {
				request.From = now.At
			}
			first = false
			r.begin(request.From, now.Epoch)
			err = svc.feed(ctx, request, r.add)
		}
		if _, gap := errors.AsType[*GapError](err); gap {
			r.begin(request.From, 0) // the backlog may hold what a forced failover has dropped
		}
		if err := pause.after(ctx, err, moved); err != nil {
			return err
		}
	}
}

// begin empties the backlog, and lets it begin at a position.
func (r *relay) begin(at Position, epoch cluster.Epoch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.wakeAll()
	r.floor = at
	r.end = at
	r.backlog = nil
	r.size = 0
	r.epoch, r.heard = epoch, time.Now()
}

// fail ends the watches of the relay, once they have read the backlog.
func (r *relay) fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.err = err
	r.wakeAll()
}

// add takes the next batch of the feed, and wakes the watches that it concerns.
func (r *relay) add(b feedBatch) error {
	kept := &keptBatch{size: b.own(), feedBatch: b, came: time.Now()}
	linger := r.svc.cfg.Stretch(r.svc.cfg.LinkTimeout)
	r.mu.Lock()
	defer r.mu.Unlock()
	for s := range r.waiting {
		s.wakeUp()
	}
	for i := range b.Events {
		for s := range r.idle.of(b.Events[i].Key) {
			s.wakeUp()
		}
	}
	if b.At != r.end {
		r.backlog = append(r.backlog, kept)
		r.size += kept.size
		r.end = b.At
	}
	r.epoch, r.heard = b.Epoch, kept.came
	r.trim(linger)
	return nil
}

// trim drops the oldest batches. The one that exceeds the limit stays for a while, or the watches
// that a large value has woken would find it gone. The caller holds mu.
func (r *relay) trim(linger time.Duration) {
	for limit := r.svc.cfg.LogBytes / 16; r.size > limit; {
		old := r.backlog[0]
		if r.size-old.size <= limit && r.heard.Sub(old.came) < linger {
			return
		}
		r.backlog[0] = nil
		r.backlog = r.backlog[1:]
		r.size -= old.size
		r.floor = old.At
	}
}

// wakeAll lets every watch look again. The caller holds mu.
func (r *relay) wakeAll() {
	for s := range r.waiting {
		s.wakeUp()
	}
	for s := range r.idle.all() {
		s.wakeUp()
	}
}

// silence returns the time since the last batch or beat.
func (r *relay) silence() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.heard)
}

// eventBytes is about what an event or a batch takes in memory, without keys and values.
const eventBytes = 192

// own copies what the events have of this node's log, where each of them would keep a whole chunk.
// It returns how much memory the batch takes.
func (b *feedBatch) own() int64 {
	size := eventBytes
	for i := range b.Events {
		e := &b.Events[i]
		if e.lent {
			e.Key = bytes.Clone(e.Key)
			e.Value = bytes.Clone(e.Value)
			e.lent = false
		}
		size += eventBytes + len(e.Key) + len(e.Value)
	}
	return int64(size)
}
