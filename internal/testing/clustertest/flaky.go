package clustertest

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
)

// FlakyCoordinator is one node's connection to a coordinator, which tests can cut. Several of them
// may share one coordinator. All methods are safe for concurrent use.
type FlakyCoordinator struct {
	inner  cluster.Coordinator
	keeper cluster.Keeper
	views  cluster.Publisher
	stop   context.CancelFunc
	owned  sync.WaitGroup

	mu          sync.Mutex
	unavailable bool
	lose        int
	closed      bool
}

var (
	_ cluster.Coordinator = (*FlakyCoordinator)(nil)
	_ cluster.Keeper      = (*FlakyCoordinator)(nil)
	_ cluster.LeaseWaiter = (*FlakyCoordinator)(nil)
)

// Flaky returns a connection to c, which works until the test cuts it. c must also be a
// cluster.Keeper. Closing the connection does not close c, which stays the caller's.
func Flaky(c cluster.Coordinator) *FlakyCoordinator {
	ctx, stop := context.WithCancel(context.Background())
	f := &FlakyCoordinator{inner: c, stop: stop}
	f.keeper, _ = c.(cluster.Keeper)
	f.views.Publish(c.View())
	f.owned.Go(func() {
		for v := range c.Watch(ctx) {
			f.publish(v)
		}
		f.views.Close()
	})
	return f
}

func (f *FlakyCoordinator) publish(v cluster.View) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.unavailable {
		f.views.Publish(v)
	}
}

// SetUnavailable cuts the connection, or restores it. While it is cut, Propose, Beat, Release,
// WaitLeaseOver and Liveness fail with cluster.ErrUnavailable and have no effect, and no new views
// arrive.
func (f *FlakyCoordinator) SetUnavailable(cut bool) {
	f.mu.Lock()
	f.unavailable = cut
	f.mu.Unlock()
	if !cut {
		f.publish(f.inner.View())
	}
}

// LoseAnswers makes the next n proposals lose their answers: the coordinator decides or refuses
// them, and the caller gets cluster.ErrUnavailable.
func (f *FlakyCoordinator) LoseAnswers(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lose = n
}

func (f *FlakyCoordinator) check() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.closed:
		return cluster.ErrClosed
	case f.unavailable:
		return fmt.Errorf("%w: cut off by the test", cluster.ErrUnavailable)
	}
	return nil
}

// Propose implements cluster.Coordinator.
func (f *FlakyCoordinator) Propose(ctx context.Context, c cluster.Command) (cluster.View, error) {
	if err := f.check(); err != nil {
		return cluster.View{}, err
	}
	v, err := f.inner.Propose(ctx, c)
	f.mu.Lock()
	lost := f.lose > 0
	if lost {
		f.lose--
	}
	lost = lost || f.unavailable // it was cut in the meantime
	f.mu.Unlock()
	if lost {
		return cluster.View{}, fmt.Errorf("%w: the answer was lost", cluster.ErrUnavailable)
	}
	if err != nil {
		return cluster.View{}, err
	}
	f.views.Publish(v)
	return v, nil
}

// View implements cluster.Coordinator.
func (f *FlakyCoordinator) View() cluster.View { return f.views.View() }

// Watch implements cluster.Coordinator.
func (f *FlakyCoordinator) Watch(ctx context.Context) iter.Seq[cluster.View] {
	return f.views.Watch(ctx)
}

// Beat implements cluster.Keeper.
func (f *FlakyCoordinator) Beat(ctx context.Context, b cluster.Beat) (cluster.Grant, error) {
	if err := f.check(); err != nil {
		return cluster.Grant{}, err
	}
	g, err := f.keeper.Beat(ctx, b)
	if e := f.check(); e != nil && err == nil {
		return cluster.Grant{}, e // the connection was cut before the answer arrived
	}
	return g, err
}

// Release implements cluster.Keeper.
func (f *FlakyCoordinator) Release(ctx context.Context, b cluster.Beat) error {
	if err := f.check(); err != nil {
		return err
	}
	return f.keeper.Release(ctx, b)
}

// Lease implements cluster.Keeper.
func (f *FlakyCoordinator) Lease() time.Duration { return f.keeper.Lease() }

// WaitLeaseOver implements cluster.LeaseWaiter. If the coordinator does not, the error matches
// errors.ErrUnsupported.
func (f *FlakyCoordinator) WaitLeaseOver(ctx context.Context, g cluster.GroupID) error {
	if err := f.check(); err != nil {
		return err
	}
	w, ok := f.inner.(cluster.LeaseWaiter)
	if !ok {
		return fmt.Errorf("the coordinator cannot tell when a lease is over: %w", errors.ErrUnsupported)
	}
	return w.WaitLeaseOver(ctx, g)
}

// Liveness implements cluster.LivenessReporter. If the coordinator does not, the error matches
// errors.ErrUnsupported.
func (f *FlakyCoordinator) Liveness(ctx context.Context, g cluster.GroupID) (map[cluster.MemberID]time.Duration, error) {
	if err := f.check(); err != nil {
		return nil, err
	}
	r, ok := f.inner.(cluster.LivenessReporter)
	if !ok {
		return nil, fmt.Errorf("the coordinator cannot tell who is gone: %w", errors.ErrUnsupported)
	}
	return r.Liveness(ctx, g)
}

// Delays implements cluster.DelayReporter, with what the coordinator reports.
func (f *FlakyCoordinator) Delays() cluster.Delays { return cluster.DelaysOf(f.inner) }

// Close ends the connection to the coordinator, and every Watch on it. It is idempotent.
func (f *FlakyCoordinator) Close() error {
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	f.stop()
	f.owned.Wait()
	return nil
}
