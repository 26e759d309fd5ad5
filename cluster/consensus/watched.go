package consensus

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv/transport"
)

// watched is the stream from a voter that shows its view. The voter sends a frame only when the
// view has changed, which may take hours. Therefore watched regularly asks the voter whether it is
// alive and which leader it follows. Otherwise a voter that hangs or has lost its leader would
// leave this coordinator with an old view.
type watched struct {
	s       transport.Stream
	arrived *arrivals
	quiet   func() time.Duration // how long the voter may be silent, or know no leader
	heard   time.Time            // when the voter was last heard
	follows time.Time            // when the voter last knew a leader
}

var (
	errHangs    = errors.New("the voter does not answer any more")
	errLeadless = errors.New("the voter knows of no leader")
)

// watchID is the number of the request for views. All frames with views carry it.
const watchID = 1

func newWatched(s transport.Stream, quiet func() time.Duration) *watched {
	now := time.Now()
	return &watched{s: s, arrived: newArrivals(s), quiet: quiet, heard: now, follows: now}
}

// next returns the next frame that shows a view, or that refuses to.
func (w *watched) next(ctx context.Context) (transport.Frame, error) {
	for {
		rctx, cancel := context.WithTimeout(ctx, w.quiet()/quietLooks)
		f, err := w.s.Recv(rctx)
		cancel()
		switch {
		case err == nil:
			w.heard = time.Now()
			id, c, err := decodeAnswer(f.Head)
			if err != nil || id == watchID {
				w.follows = w.heard
				return f, err
			}
			if c != codeNotLeader || len(f.Body) > 0 {
				w.follows = w.heard
			}
			if w.heard.Sub(w.follows) >= w.quiet() {
				return f, errLeadless
			}
			continue
		case ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded):
			return f, err
		case w.arrived.more():
			w.heard = time.Now()
		case time.Since(w.heard) >= w.quiet():
			return f, fmt.Errorf("%w: nothing for %v", errHangs, time.Since(w.heard))
		}
		sctx, cancel := context.WithTimeout(ctx, w.quiet())
		err = w.s.Send(sctx, pingFrame())
		cancel()
		if err != nil {
			return f, err
		}
	}
}
