package wire

import (
	"context"
	"errors"
	"fmt"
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
	return &Watcher{s: s, arrived: newArrivals(s), timeout: timeout, heard: now, follows: now}
}

// Next returns the next frame that shows a view, or that refuses to.
func (w *Watcher) Next(ctx context.Context) (transport.Frame, error) {
	for {
		rctx, cancel := context.WithTimeout(ctx, w.timeout()/pingsPerTimeout)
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
	if w.OnPing(c, f.Body); c == CodeNotLeader && len(f.Body) == 0 {
		return errNoLeader
	}
	return nil
}

func (w *Watcher) ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, w.timeout())
	defer cancel()
	return w.s.Send(ctx, pingFrame())
}
