package watch

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/transport"
)

// permanent marks an error that another try would meet again.
type permanent struct{ error }

func (e permanent) Unwrap() error { return e.error }

// backoff is the growing wait between the tries of a watch.
type backoff struct {
	svc     *Service
	last    time.Duration
	refused time.Time // since when every try was refused a stream
}

// after waits after a try has failed, at most until moved is closed. It returns an error if there
// is to be no other try.
func (p *backoff) after(ctx context.Context, cause error, moved <-chan struct{}) error {
	if _, ok := errors.AsType[permanent](cause); ok {
		return cause
	}
	if err := p.svc.state.Refusal(); err != nil {
		return permanent{err}
	}
	if p.refusedForGood(cause) {
		return permanent{kverr.Both(kverr.ErrNoOwner, cause)}
	}
	p.last = max(min(2*p.last, p.svc.cfg.Lease()/2), p.svc.cfg.RetryMin, time.Millisecond)
	t := time.NewTimer(p.last)
	defer t.Stop()
	select {
	case <-t.C:
	case <-moved:
	case <-ctx.Done():
	}
	end := context.Cause(ctx)
	if end == nil || errors.Is(cause, end) || errors.Is(cause, ctx.Err()) {
		return end
	}
	// Only the text: that another node is closed must not look as if this one were.
	return fmt.Errorf("%w; the last try: %v", end, cause)
}

// refusedForGood reports whether a peer has had no stream to spare, or has been of another cluster,
// for as long as a request waits. Unlike a failover, that does not end by itself.
func (p *backoff) refusedForGood(cause error) bool {
	if !errors.Is(cause, transport.ErrTooManyStreams) && !errors.Is(cause, survey.ErrForeign) {
		p.refused = time.Time{}
		return false
	}
	if p.refused.IsZero() {
		p.refused = time.Now()
	}
	return time.Since(p.refused) >= p.svc.state.RequestTimeout(false)
}

// await runs f, which waits for groups to answer and yields nothing. Once the watch has had no
// event for LinkTimeout, await yields a CutOff event at each interval of Progress.
func (w *groupsWatch) await(ctx context.Context, f func(context.Context) error) error {
	if w.o.Progress <= 0 {
		return f(ctx)
	}
	if w.alarm.IsZero() {
		w.alarm = time.Now().Add(w.svc.cfg.Stretch(w.svc.cfg.LinkTimeout))
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	done := make(chan error, 1)
	wg.Go(func() { done <- f(ctx) })
	for {
		select {
		case err := <-done:
			return err
		case <-time.After(time.Until(w.alarm)):
		}
		if !w.yield(Event{CutOff: true, Next: w.last}) {
			return errConsumerLeft
		}
		w.alarm, w.cutOff = time.Now().Add(w.o.Progress), true
	}
}

func (w *groupsWatch) askPlaces(ctx context.Context, v cluster.View) (l *Places, err error) {
	err = w.await(ctx, func(ctx context.Context) (err error) {
		l, err = w.svc.askPlaces(ctx, v, w.slots)
		return err
	})
	return l, err
}

func (w *groupsWatch) waitPlaces(ctx context.Context) (l *Places, err error) {
	err = w.await(ctx, func(ctx context.Context) (err error) {
		l, err = w.svc.waitPlaces(ctx, w.slots)
		return err
	})
	return l, err
}
