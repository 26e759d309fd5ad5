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

// Gate bounds the bytes that are under way. A write calls TryEnter or Enter, hands its bytes on,
// tells that with Add, and calls Leave. Advance tells when the bytes are done.
//
// Its mutex is taken last: no other lock is taken under it.
type Gate struct {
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

// NewGate returns an open gate. For its full rate, what is behind it needs the bytes of so many
// times its shortest latency.
func NewGate(rounds float64) *Gate {
	return newGate(window{size: firstWindow, limit: MaxWindow, rounds: rounds})
}

// NewFixedGate returns a gate that bounds only the bytes between Enter and Leave.
func NewFixedGate(bytes int64) *Gate { return newGate(window{size: bytes, limit: bytes}) }

func newGate(w window) *Gate {
	g := &Gate{window: w}
	g.room.Store(w.room())
	return g
}

// IsOpen reports whether a write would enter without a wait. One that hands its bytes on at once
// needs neither Enter nor Leave then.
func (g *Gate) IsOpen() bool { return g.waiting.Load() == 0 && g.room.Load() > 0 }

// TryEnter is Enter without a wait.
func (g *Gate) TryEnter(c Claim) bool {
	if !g.IsOpen() {
		return false
	}
	g.room.Add(-int64(c.Bytes))
	return true
}

// Enter waits for the turn of a write. It gives up with kverr.ErrOverloaded while the write still
// has time to get that answer, or after patience if ctx has no deadline. After nil, Leave follows.
func (g *Gate) Enter(ctx context.Context, c Claim, patience time.Duration) error {
	if g.TryEnter(c) {
		return nil
	}
	seat, ok := Sit(ctx)
	if !ok && c.Class == Ordinary && !g.isModest(c) { // the others are worth a worker
		return kverr.ErrOverloaded
	}
	defer seat.Leave()
	w, longest, err := g.queue(ctx, c, patience)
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
	if !g.giveUp(w, errors.Is(err, context.Canceled)) && <-w.outcome == nil {
		g.Leave(c) // it has got its turn at the same moment
	}
	return err
}

func (g *Gate) isModest(c Claim) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.lanes.all[c.lane()].isModest(c.Source)
}

// queue puts a write into its lane, and returns how long it may stay there.
func (g *Gate) queue(
	ctx context.Context, c Claim, patience time.Duration,
) (_ *waiter, longest time.Duration, _ error) {
	c.Rank = cmp.Or(c.Rank, rand.Uint64())
	w := &waiter{Claim: c, since: time.Now(), ample: patience, outcome: make(chan error, 1)}
	end, hasDeadline := ctx.Deadline()
	g.mu.Lock()
	defer g.mu.Unlock()
	longest = patience
	if hasDeadline {
		left := end.Sub(w.since)
		w.ample, longest = left/2, left-min(left/2, max(left/8, 2*g.window.target))
		if c.Early {
			w.ample, longest = w.ample/3, longest/3
		}
		// A burst that fits has passed after three quarters of its time. Only a queue that stands
		// for longer is an overload, or one that has just turned others away.
		if l := &g.lanes.all[c.lane()]; w.since.Sub(l.refusedAt) > left {
			longest = max(longest, left*3/4-l.hasStood(w.since))
		}
	}
	switch {
	case g.closed != nil:
		return nil, 0, g.closed
	case !g.lanes.add(w):
		return nil, 0, kverr.ErrOverloaded
	}
	g.waiting.Add(1)
	g.serve() // there may be room by now
	return w, longest, nil
}

// giveUp takes a waiter out of its lane. It returns false if that has got its outcome already.
func (g *Gate) giveUp(w *waiter, cancelled bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if w.inOrder == nil {
		return false
	}
	l := &g.lanes.all[w.lane()]
	l.remove(w)
	if cancelled {
		l.noteQuit(time.Since(w.since))
	} else {
		l.refusedAt = time.Now()
	}
	g.waiting.Add(-1)
	return true
}

// NoteQuit tells that a write has passed, and that its caller has cancelled it that long after it
// came. Such writes make room quickly, so the queue would seem to move well.
func (g *Gate) NoteQuit(c Claim, after time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lanes.all[c.lane()].noteQuit(after)
}

// Leave follows Enter.
func (g *Gate) Leave(c Claim) {
	if g.room.Add(int64(c.Bytes)) > 0 && g.waiting.Load() > 0 {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.serve()
	}
}

// serve lets waiters pass while there is room, and the end of a burst without. The caller holds mu.
func (g *Gate) serve() {
	for g.waiting.Load() > 0 {
		now := time.Now()
		l := g.lanes.due()
		if g.room.Load() <= 0 && !l.holdsEndOfBurst(now, g.window.doneLately(now)) {
			return
		}
		w := g.lanes.take(l, now)
		g.room.Add(-int64(w.Bytes))
		g.waiting.Add(-1)
		w.outcome <- nil
	}
}

// Add tells that bytes are under way until Advance reaches a position.
func (g *Gate) Add(position uint64, bytes int) {
	if g.unmarked.Add(int64(bytes)) < markBytes && g.marked.Load() {
		return
	}
	g.change(func(w *window) { w.add(position, g.unmarked.Swap(0), time.Now()) })
}

// Advance tells that all bytes up to a position are done.
func (g *Gate) Advance(position uint64) {
	g.change(func(w *window) {
		w.reached = max(w.reached, position)
		if w.isDue() {
			w.advance(time.Now(), g.waiting.Load() > 0)
		}
	})
}

// Limit keeps the window at or below that many bytes.
func (g *Gate) Limit(bytes int64) {
	g.change(func(w *window) { w.limit = max(bytes, minWindow) })
}

func (g *Gate) change(f func(*window)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	before := g.window.room()
	f(&g.window)
	g.room.Add(g.window.room() - before)
	g.marked.Store(len(g.window.marks) > 0)
	g.serve()
}

// Close ends all waits with err, and lets no more begin until Reopen.
func (g *Gate) Close(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.closed = err; g.waiting.Load() > 0; g.waiting.Add(-1) {
		g.lanes.take(g.lanes.due(), time.Now()).outcome <- err
	}
}

// Reopen undoes Close.
func (g *Gate) Reopen() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = nil
}

// Waiting returns how many writes wait.
func (g *Gate) Waiting() int { return int(g.waiting.Load()) }
