package admit

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/internal/kverr"
)

// Limiter bounds the bytes that are in flight. A write calls TryEnter or Enter, hands its bytes on,
// reports that with Add, and calls Leave. Advance reports when the bytes are done.
//
// Its mutex is taken last: no other lock is taken under it.
type Limiter struct {
	// room is that of the window, less the bytes between Enter and Leave. A write may enter while
	// there is any, however large it is.
	room     atomic.Int64
	waiting  atomic.Int32 // changed under mu
	unmarked atomic.Int64 // bytes that Add has not told the window yet
	marked   atomic.Bool  // the window has a mark, so it will get a measurement

	mu     sync.Mutex
	window window
	lanes  lanes
	closed error
}

// NewLimiter returns a limiter whose window adapts. rounds is for how many times its shortest
// latency the disk or link behind the limiter must have bytes in flight to reach its full rate.
func NewLimiter(rounds float64) *Limiter {
	return newLimiter(window{size: firstWindow, limit: MaxWindow, rounds: rounds})
}

// NewFixedLimiter returns a limiter that bounds only the bytes between Enter and Leave.
func NewFixedLimiter(bytes int64) *Limiter { return newLimiter(window{size: bytes, limit: bytes}) }

func newLimiter(w window) *Limiter {
	lim := &Limiter{window: w}
	lim.room.Store(w.room())
	return lim
}

// IsOpen reports whether a write would enter without a wait. One that hands its bytes on at once
// needs neither Enter nor Leave then.
func (lim *Limiter) IsOpen() bool { return lim.waiting.Load() == 0 && lim.room.Load() > 0 }

// TryEnter is Enter without a wait.
func (lim *Limiter) TryEnter(c Claim) bool {
	if !lim.IsOpen() {
		return false
	}
	lim.room.Add(-int64(c.Bytes))
	return true
}

// Enter waits for the turn of a write. It gives up with kverr.ErrOverloaded while the write still
// has time to get that answer, or after patience if ctx has no deadline. After nil, Leave follows.
func (lim *Limiter) Enter(ctx context.Context, c Claim, patience time.Duration) error {
	if lim.TryEnter(c) {
		return nil
	}
	seat, ok := Sit(ctx)
	// Without a seat, waiting blocks one of the stream's workers. Only leases, finishing writes and
	// the writes of a quiet tenant may do that, or a flood would block all workers.
	if !ok && c.Class == Ordinary && !lim.isModest(c) {
		return kverr.ErrOverloaded
	}
	defer seat.Leave()
	w, longest, err := lim.queue(ctx, c, patience)
	if err != nil {
		return err
	}
	timer := time.NewTimer(longest)
	defer timer.Stop()
	select {
	case err := <-w.outcome:
		return err
	case <-timer.C:
		err = kverr.ErrOverloaded
	case <-seat.Cancelled():
		err = context.Canceled
	case <-ctx.Done():
		err = ctx.Err()
	}
	if !lim.giveUp(w, errors.Is(err, context.Canceled)) && <-w.outcome == nil {
		lim.Leave(c) // it has got its turn at the same moment
	}
	return err
}

func (lim *Limiter) isModest(c Claim) bool {
	lim.mu.Lock()
	defer lim.mu.Unlock()
	return lim.lanes.all[c.lane()].isModest(c.Source)
}

// queue puts a write into its lane, and returns how long it may stay there.
func (lim *Limiter) queue(
	ctx context.Context, c Claim, patience time.Duration,
) (_ *waiter, longest time.Duration, _ error) {
	c.Rank = cmp.Or(c.Rank, rand.Uint64())
	w := &waiter{Claim: c, since: time.Now(), ample: patience, outcome: make(chan error, 1)}
	end, hasDeadline := ctx.Deadline()
	lim.mu.Lock()
	defer lim.mu.Unlock()
	longest = patience
	if hasDeadline {
		// A write that passes just before its deadline is carried out, but its caller learns
		// nothing. So it is refused while there is still time for a commit and an answer: twice the
		// target, and at least an eighth of its time. It may always wait for half of its time.
		left := end.Sub(w.since)
		w.ample, longest = left/2, left-min(left/2, max(left/8, 2*lim.window.target))
		if c.Early { // a prepare shares the time with the commit and the resolve that follow it
			w.ample, longest = w.ample/3, longest/3
		}
		// A burst that fits has passed after three quarters of its time. Only a queue that stands
		// for longer is an overload, or one that has just turned others away.
		if l := &lim.lanes.all[c.lane()]; w.since.Sub(l.refusedAt) > left {
			longest = max(longest, left*3/4-l.hasStood(w.since))
		}
	}
	switch {
	case lim.closed != nil:
		return nil, 0, lim.closed
	case !lim.lanes.add(w):
		return nil, 0, kverr.ErrOverloaded
	}
	lim.waiting.Add(1)
	lim.serve() // there may be room by now
	return w, longest, nil
}

// giveUp takes a waiter out of its lane. It returns false if that has got its outcome already.
func (lim *Limiter) giveUp(w *waiter, cancelled bool) bool {
	lim.mu.Lock()
	defer lim.mu.Unlock()
	if w.inOrder == nil {
		return false
	}
	l := &lim.lanes.all[w.lane()]
	l.remove(w)
	if cancelled {
		l.noteQuit(time.Since(w.since))
	} else {
		l.refusedAt = time.Now()
	}
	lim.waiting.Add(-1)
	return true
}

// NoteQuit reports that the caller of a write which has passed cancelled it, that long after it
// arrived. Such writes make room quickly, so without this the queue would seem to move well.
func (lim *Limiter) NoteQuit(c Claim, after time.Duration) {
	lim.mu.Lock()
	defer lim.mu.Unlock()
	lim.lanes.all[c.lane()].noteQuit(after)
}

// Leave follows Enter.
func (lim *Limiter) Leave(c Claim) {
	if lim.room.Add(int64(c.Bytes)) > 0 && lim.waiting.Load() > 0 {
		lim.mu.Lock()
		defer lim.mu.Unlock()
		lim.serve()
	}
}

// serve lets waiters pass while there is room. The end of a burst passes even without room. The
// caller holds mu.
func (lim *Limiter) serve() {
	for lim.waiting.Load() > 0 {
		now := time.Now()
		l := lim.lanes.due()
		if lim.room.Load() <= 0 && !l.holdsEndOfBurst(now, lim.window.doneLately(now)) {
			return
		}
		w := lim.lanes.take(l, now)
		lim.room.Add(-int64(w.Bytes))
		lim.waiting.Add(-1)
		w.outcome <- nil
	}
}

// Add reports that bytes are in flight until Advance reaches a position.
func (lim *Limiter) Add(position uint64, bytes int) {
	// A large write keeps its bytes out of unmarked. There a concurrent one could take them for its
	// own, earlier position, and they would seem to be done far too quickly.
	own := int64(bytes)
	if own < markBytes {
		if lim.unmarked.Add(own) < markBytes && lim.marked.Load() {
			return
		}
		own = 0
	}
	lim.change(func(w *window) { w.add(position, own+lim.unmarked.Swap(0), time.Now()) })
}

// Advance reports that all bytes up to a position are done.
func (lim *Limiter) Advance(position uint64) {
	lim.change(func(w *window) {
		w.reached = max(w.reached, position)
		if w.isDue() {
			w.advance(time.Now(), lim.waiting.Load() > 0)
		}
	})
}

// Age returns about how long the oldest bytes have been under way. The caller knows that there are
// some. If they have no mark, they came before the last mark was done.
func (lim *Limiter) Age() time.Duration {
	lim.mu.Lock()
	defer lim.mu.Unlock()
	if marks := lim.window.marks; len(marks) > 0 {
		return time.Since(marks[0].at)
	}
	return time.Since(lim.window.doneAt)
}

// Limit keeps the window at or below that many bytes.
func (lim *Limiter) Limit(bytes int64) {
	lim.change(func(w *window) { w.limit = max(bytes, minWindow) })
}

func (lim *Limiter) change(f func(*window)) {
	lim.mu.Lock()
	defer lim.mu.Unlock()
	before := lim.window.room()
	f(&lim.window)
	lim.room.Add(lim.window.room() - before)
	lim.marked.Store(len(lim.window.marks) > 0)
	lim.serve()
}

// Close ends all waits with err, and lets no more begin until Reopen.
func (lim *Limiter) Close(err error) {
	lim.mu.Lock()
	defer lim.mu.Unlock()
	for lim.closed = err; lim.waiting.Load() > 0; lim.waiting.Add(-1) {
		lim.lanes.take(lim.lanes.due(), time.Now()).outcome <- err
	}
}

// Reopen undoes Close.
func (lim *Limiter) Reopen() {
	lim.mu.Lock()
	defer lim.mu.Unlock()
	lim.closed = nil
}

// Waiting returns how many writes wait.
func (lim *Limiter) Waiting() int { return int(lim.waiting.Load()) }
