package kvlock

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/wait"
)

const (
	// maxSeatTTL is how long a waiter that has died blocks the others at most. A live one looks at
	// the lock and renews its seat twice in that time. If it fails to, it sits down again with the
	// same ticket.
	maxSeatTTL = 5 * time.Second
	minLook    = 10 * time.Millisecond
)

// waiter is one call of Acquire.
type waiter struct {
	*seeker
	line    *line
	came    time.Time
	arrival int64
	ticket  ticket        // nil before its first look
	sat     bool          // it may have a seat
	renewAt time.Duration // when the seat is due, on the clock
}

func newWaiter(s *seeker) *waiter {
	w := &waiter{seeker: s, line: join(s.target), came: s.node.Now()}
	w.arrival = w.line.arrive(w.came)
	return w
}

func (w *waiter) seatTTL() time.Duration { return min(w.ttl, maxSeatTTL) }

// wait comes to the front of the line, and then tries until it has the lock.
func (w *waiter) wait(ctx context.Context) (*Lock, error) {
	if w.line.await(ctx) != nil {
		return nil, ctx.Err()
	}
	defer w.line.pass()
	for {
		l, next, err := w.step(ctx)
		if err == nil || final(err) {
			return l, err
		}
		if !errors.Is(err, ErrHeld) {
			next = nap{limit: retryPause}
		}
		if wait.SleepOrWake(ctx, next.limit, next.wake) != nil {
			return nil, ended(ctx, err)
		}
	}
}

// nap is how long a waiter waits for its next step. It is zero after a lost race.
type nap struct {
	limit time.Duration
	wake  <-chan struct{}
}

// step takes the lock if it is this waiter's turn. Otherwise it keeps a seat, and returns ErrHeld.
func (w *waiter) step(ctx context.Context) (*Lock, nap, error) {
	if err := w.clearDoubt(ctx); err != nil {
		return nil, nap{}, err
	}
	w.line.watcher.forget()
	sc, err := w.look(ctx)
	if err != nil {
		return nil, nap{}, err
	}
	w.drawTicket(sc)
	i, blocker := sc.blocker(w.ticket)
	if i == nowhere {
		l, err := w.claim(ctx, sc, w.ticket)
		return l, nap{}, err
	}
	w.line.watcher.start()
	at := sc.seatFor(w.ticket)
	if at == nowhere { // all that have no seat would be woken at once
		return nil, nap{limit: w.seatTTL() / 2}, ErrHeld
	}
	switch err := w.sit(ctx, sc.seats[at]); {
	case errors.Is(err, kv.ErrConflict):
		return nil, nap{}, ErrHeld
	case errors.Is(err, kv.ErrFull): // it can wait without a seat
	case err != nil:
		return nil, nap{}, err
	}
	limit := min(w.untilExpiry(blocker), w.renewAt-w.clock.Now())
	return nil, nap{limit: max(limit, minLook), wake: w.line.watcher.gone[i]}, ErrHeld
}

// drawTicket tells the line of the arrivals in a scene, and then gives the waiter its ticket.
func (w *waiter) drawTicket(sc scene) {
	w.line.note(sc.latest())
	if w.arrival == 0 {
		w.arrival = w.line.arrivedEarly(w.came)
	}
	if w.ticket == nil {
		w.ticket = newTicket(w.arrival)
	}
}

// sit puts the ticket into a seat, or renews it there if that is due.
func (w *waiter) sit(ctx context.Context, seat kv.Item) error {
	now := w.clock.Now()
	if bytes.Equal(seat.Value, w.ticket) && now < w.renewAt {
		return nil
	}
	w.sat = true
	err := linger(ctx, func(ctx context.Context) error {
		return w.node.CompareAndSet(ctx, seat.Key, seat.Value, w.ticket, kv.TTL(w.seatTTL()))
	})
	if err == nil || errors.Is(err, kv.ErrFull) {
		w.renewAt = now + w.seatTTL()/2
	}
	return err
}

// stand gives up the waiter's seat. If that fails, the seat expires.
func (w *waiter) stand(ctx context.Context) {
	if !w.sat {
		return
	}
	_ = retry(ctx, func(ctx context.Context) error {
		sc, err := w.look(ctx)
		if err != nil {
			return err
		}
		var b kv.Batch
		sc.vacate(&b, w.ticket)
		_, err = w.node.Write(ctx, &b)
		return err
	})
}

// untilExpiry returns when to look at an entry again. A look makes the primary delete it once it
// has expired, without a wait for the next sweep. If that time has passed, the primary's
// time is behind, and the waits grow again.
func (w *waiter) untilExpiry(it kv.Item) time.Duration {
	return it.ExpiresAt.Sub(w.node.Now()).Abs()
}
