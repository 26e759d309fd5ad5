package forward

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/trace"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/replica"
)

// notServing is the error of a request for a slot that this node does not serve although the view
// names it as the slot's primary. It keeps the state that led to the error.
type notServing struct {
	error
	state *state.Snapshot
}

func (e *notServing) Unwrap() error { return e.error }

// Retry decides whether and when to retry a request that no node can serve at the moment. If
// a primary has just been named, or is handing over, it takes only a moment until a node serves.
type Retry struct {
	srv       *Server
	forwarded bool            // another node has sent the request, and tries it again itself
	routes    *routing.Routes // State.Routes from before the last try
	// serving is State.Serving from before the last try. The node may begin to serve after the try
	// has looked at that, and before Again has loaded the state.
	serving *state.Ownership
	// since is when a try first found that this node does not serve the slot; zero until then.
	since     time.Time
	pause     time.Duration // before the last try that no change on this node had caused
	redialled bool          // a read whose connection was lost has been tried again
	askedWhy  bool          // the request has been tried again to learn why the node has stopped
}

// NewRetry begins a request that was forwarded so often. Call it before the first try.
func (srv *Server) NewRetry(hops uint8) Retry {
	return Retry{srv: srv, forwarded: hops > 0, routes: srv.state.Routes.Load(),
		serving: srv.state.Serving.Load()}
}

// Away notes that the request goes to another node. Its time counts from here, because the other
// node may keep the request for a while before it answers that it does not serve the slot.
func (p *Retry) Away() {
	if p.since.IsZero() {
		p.since = time.Now()
	}
}

// AwaySince is Away for a caller that has read the clock. The zero time does nothing.
func (p *Retry) AwaySince(t time.Time) {
	if p.since.IsZero() {
		p.since = t
	}
}

// Limit returns how long the request waits in all.
func (p *Retry) Limit() time.Duration { return p.srv.state.RequestTimeout(p.forwarded) }

// Connect waits for the connection over which this node passes on another node's request, but not
// beyond the limit. A dial into a partition takes longer, and the sender can only wait meanwhile.
func (p *Retry) Connect(ctx context.Context, slot cluster.Slot, hops uint8) error {
	if !p.forwarded {
		return nil
	}
	t, err := p.srv.Target(slot, hops, false)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithDeadline(ctx, p.since.Add(p.Limit()))
	defer cancel()
	if _, err = p.srv.conns.Get(ctx, t); err == nil {
		return nil
	}
	if ctx.Err() != nil {
		err = kverr.ErrHangs // it is not the sender's context that has ended
	}
	return notDialled(t, err)
}

// Again waits after a request was refused and had no effect. It returns true if the request may be
// tried again: something has changed here, or something may have changed at the other node that
// refused it. It returns false if another try is of no use or the limit is reached, and the error
// for the caller, without its notServing.
func (p *Retry) Again(ctx context.Context, err error) (bool, error) {
	srv := p.srv
	if errors.Is(err, errLost) && !p.redialled {
		p.redialled = true
		return true, nil
	}
	s, elsewhere := srv.state.Load(), errors.Is(err, kverr.ErrNoPrimary) || errors.Is(err, errLost)
	if srv.cfg.Hosted && !p.forwarded && errors.Is(err, kverr.ErrNotEnoughReplicas) {
		elsewhere = true // hosts bring replicas by themselves
	}
	not, foundNotServing := err.(*notServing)
	if foundNotServing {
		s, err = not.state, not.error
	} else if errors.Is(err, kverr.ErrUnconfirmed) ||
		!errors.Is(err, kverr.ErrFenced) && !errors.Is(err, replog.ErrGateClosed) && !elsewhere {
		return false, err
	}
	switch s.Machine.State {
	case replica.Closed:
		return elsewhere || !foundNotServing && p.askWhy(), err // the next try returns ErrClosed
	case replica.Failed:
		if !elsewhere && !srv.state.HasSuccessor() {
			return !foundNotServing && p.askWhy(), err // the next try returns ErrStorage
		}
	case replica.Joining:
		// A joining node forwards requests as any other does. Only what it would have to answer
		// itself is refused.
		if errors.Is(err, kverr.ErrRecovering) {
			return false, err
		}
	}
	p.Away()
	left := p.Limit() - time.Since(p.since)
	if left <= 0 {
		return false, err
	}
	pause := left
	if elsewhere {
		p.pause = wait.Double(p.pause, max(srv.cfg.RetryMin, time.Millisecond),
			max(srv.cfg.Lease()/2, time.Millisecond))
		pause = min(p.pause, left)
	}
	defer trace.Begin(ctx, trace.Primary).End()
	t := time.NewTimer(pause)
	defer t.Stop()
	for {
		moved, renewed := srv.state.Moved.Wait(), srv.lease.Renewed.Wait()
		r, serving := srv.state.Routes.Load(), srv.state.Serving.Load()
		// If the lease is valid again, no other node had taken over, and no event announces that.
		// But a term that is fenced meanwhile has to wait for the driver.
		if err == kverr.ErrLapsed && srv.lease.Valid() &&
			(serving == nil || !serving.Term.Fenced.Load()) {
			return true, nil
		}
		if srv.state.Load() != s || r != p.routes || serving != p.serving {
			p.routes, p.serving = r, serving
			return true, nil
		}
		select {
		case <-moved:
		case <-renewed:
		case <-t.C:
			return pause < left || time.Since(p.since) < p.Limit(), err // it may have stretched
		case <-ctx.Done():
			return false, err
		}
	}
}

// askWhy grants one more try to a request that was under way when the node closed or failed. Its
// error says only that the term has ended, which looks temporary. The next try returns the cause.
func (p *Retry) askWhy() bool {
	first := !p.askedWhy
	p.askedWhy = true
	return first
}
