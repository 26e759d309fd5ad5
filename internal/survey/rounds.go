package survey

import (
	"context"
	"sync/atomic"
	"time"
)

// perPeer is the pause that each peer of a round adds before the next one. So a process dials at
// most 100 peers a second, however many callers it has.
const perPeer = 10 * time.Millisecond

// Rounds lets callers share rounds of questions. It is safe for concurrent use.
type Rounds[T any] struct {
	ask   func(context.Context) (result T, peers int)
	begun atomic.Uint64 // the number of the last round
	turn  chan struct{} // holds a token while a caller uses the fields below

	result T
	of     uint64 // the round of result
	next   time.Time
}

// NewRounds returns rounds that call ask, one at a time. ask must end by itself.
func NewRounds[T any](ask func(context.Context) (result T, peers int)) *Rounds[T] {
	return &Rounds[T]{ask: ask, turn: make(chan struct{}, 1)}
}

// Next returns the result of a round that began after the call. So whoever has just stopped a node
// never hears that it runs. The caller must not change the result. The error is that of ctx.
func (r *Rounds[T]) Next(ctx context.Context) (none T, _ error) {
	before := r.begun.Load()
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return none, ctx.Err()
	}
	if r.of > before {
		return r.result, nil
	}
	if pause := time.Until(r.next); pause > 0 {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return none, ctx.Err()
		}
	}
	round, began := r.begun.Add(1), time.Now()
	result, peers := r.ask(ctx)
	r.next = began.Add(time.Duration(peers) * perPeer)
	// In a round that was cut short, peers look dead that are not. A dial can notice the deadline
	// before ctx does.
	if end, ok := ctx.Deadline(); ok && !time.Now().Before(end) {
		return none, context.DeadlineExceeded
	}
	if err := ctx.Err(); err != nil {
		return none, err
	}
	r.result, r.of = result, round
	return result, nil
}
