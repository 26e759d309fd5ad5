package wire

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/transport"
)

// Watcher is the stream from a voter that shows its view. The voter sends a frame only when the
// view has changed, which may take hours. Therefore Watcher regularly asks the voter whether it is
// alive and which leader it follows. Otherwise a voter that hangs or has lost its leader would
// leave this coordinator with an old view.
type Watcher struct {
	// OnPing, if set, gets each answer to the question of which leader the voter follows.
	OnPing func(Code, []byte)

	s       transport.Stream
	arrived *arrivals
	timeout func() time.Duration // how long the voter may be silent, or know no leader
	heard   time.Time            // when the voter was last heard
	follows time.Time            // when the voter last knew a leader

	sending  chan struct{} // holds a token while a frame is sent
	asked    atomic.Uint64 // counts the calls of Ask
	question atomic.Pointer[question]
}

// question is the request of Ask that waits for its answer.
type question struct {
	id     uint64
	answer chan Reply
}

var (
	errHangs    = errors.New("the voter does not answer any more")
	errNoLeader = errors.New("the voter knows of no leader")
)

// WatchID is the number of the request for views. All frames with views carry it.
const WatchID = 1

// NewWatcher returns a Watcher for a stream on which the caller has sent AskWatch.
func NewWatcher(s transport.Stream, timeout func() time.Duration) *Watcher {
	now := time.Now()
	return &Watcher{s: s, arrived: newArrivals(s), timeout: timeout, heard: now, follows: now,
		sending: make(chan struct{}, 1)}
}

// Next returns the next frame that shows a view, or that refuses to.
func (w *Watcher) Next(ctx context.Context) (transport.Frame, error) {
	for quiet := time.Now(); ; {
		rctx, cancel := context.WithDeadline(ctx, quiet.Add(w.timeout()/pingsPerTimeout))
		f, err := w.s.Recv(rctx)
		cancel()
		switch {
		case err == nil:
			w.heard = time.Now()
			id, c, err := DecodeAnswer(f.Head)
			if err != nil || id == WatchID {
				w.follows = w.heard
				return f, err
			}
			if id > WatchID { // it says nothing of the leader, so it puts off no ping
				w.deliver(id, Reply{Code: c, Body: f.Body})
				continue
			}
			quiet = w.heard
			if w.OnPing != nil {
				w.OnPing(c, f.Body)
			}
			if c != CodeNotLeader || len(f.Body) > 0 {
				w.follows = w.heard
			}
			if w.heard.Sub(w.follows) >= w.timeout() {
				return f, errNoLeader
			}
			continue
		case ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded):
			return f, err
		case w.arrived.more():
			w.heard = time.Now()
		case time.Since(w.heard) >= w.timeout():
			return f, fmt.Errorf("%w: nothing for %v", errHangs, time.Since(w.heard))
		}
		if err := w.ping(ctx); err != nil {
			return f, err
		}
		quiet = time.Now()
	}
}

// Ask sends a request over the same stream, while another goroutine calls Next. A later call takes
// the place of one that still waits.
func (w *Watcher) Ask(ctx context.Context, r Request, body []byte) Reply {
	q := &question{WatchID + w.asked.Add(1), make(chan Reply, 1)}
	w.question.Store(q)
	r.ID, r.Timeout = q.id, TimeLeft(ctx, DefaultTimeout)
	if err := w.send(ctx, transport.Frame{Head: r.Head(), Body: body}); err != nil {
		return Reply{Err: err}
	}
	select {
	case rep := <-q.answer:
		return rep
	case <-ctx.Done():
		return Reply{Err: ctx.Err()}
	}
}

func (w *Watcher) deliver(id uint64, rep Reply) {
	if q := w.question.Load(); q != nil && q.id == id && w.question.CompareAndSwap(q, nil) {
		q.answer <- rep
	}
}

// Greet asks the voter which leader it follows, and passes the answer to OnPing. Call it before
// AskWatch is sent.
func (w *Watcher) Greet(ctx context.Context) error {
	if err := w.ping(ctx); err != nil {
		return err
	}
	f, err := w.s.Recv(ctx)
	if err != nil {
		return err
	}
	_, c, err := DecodeAnswer(f.Head)
	if err != nil {
		return err
	}
	w.OnPing(c, f.Body)
	if c == CodeNotLeader && len(f.Body) == 0 {
		return errNoLeader
	}
	return nil
}

func (w *Watcher) ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, w.timeout())
	defer cancel()
	return w.send(ctx, pingFrame())
}

func (w *Watcher) send(ctx context.Context, f transport.Frame) error {
	select {
	case w.sending <- struct{}{}:
		defer func() { <-w.sending }()
		return w.s.Send(ctx, f)
	case <-ctx.Done():
		return ctx.Err()
	}
}
