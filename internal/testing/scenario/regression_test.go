//go:build heavy

package scenario

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// Each test covers one interleaving that is easy to get wrong.

// Failovers follow each other with no write in between. Each time the new primary answers for the
// data that it took over, and the old one follows again at once.
func TestRegressionTwoFailoversWithoutWrite(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2)
		p := primary(t, c, 0)
		fill(t, p, "a", 100, 100)
		follow(t, c, 1, 0)
		inSync(t, c, 1)
		ctx := within(t, 10*time.Minute)
		for i := 0; i < 3; i++ {
			who := (i + 1) % 2
			_, err := c.Node(who).Failover(ctx, kv.FailoverOptions{})
			must(t, err)
			begun := time.Now()
			got, err := c.Node(who).Get(ctx, key("a", 1), kv.Linearizable())
			if err != nil || !bytes.Equal(got, value("a", 1, 100)) {
				t.Fatalf("round %d: the new primary reads %.20q, %v", i, got, err)
			}
			c.WaitState(1-who, replica.Following)
			if took := time.Since(begun); took > time.Second {
				t.Fatalf("round %d: the old primary followed after %v, want 1s at most", i, took)
			}
			inSync(t, c, 1-who)
		}
	})
}

// lagging is a coordinator that can keep showing an old view, as a follower of a Raft log may.
// freezeOn chooses the command after which it does. beat runs before each heartbeat.
type lagging struct {
	cluster.Coordinator
	mu       sync.Mutex
	frozen   *cluster.View
	freezeOn func(cluster.Command) bool
	beat     func()
}

func (l *lagging) Propose(ctx context.Context, c cluster.Command) (cluster.View, error) {
	if l.freezeOn != nil && l.freezeOn(c) {
		l.mu.Lock()
		v := l.Coordinator.View()
		l.frozen = &v
		l.mu.Unlock()
	}
	return l.Coordinator.Propose(ctx, c)
}
func (l *lagging) View() cluster.View {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.frozen != nil {
		return *l.frozen
	}
	return l.Coordinator.View()
}
func (l *lagging) Watch(ctx context.Context) iter.Seq[cluster.View] { return l.Coordinator.Watch(ctx) }
func (l *lagging) Beat(ctx context.Context, b cluster.Beat) (cluster.Grant, error) {
	l.mu.Lock()
	f := l.beat
	l.mu.Unlock()
	if f != nil {
		f()
	}
	return l.Coordinator.(cluster.Keeper).Beat(ctx, b)
}
func (l *lagging) Release(ctx context.Context, b cluster.Beat) error {
	return l.Coordinator.(cluster.Keeper).Release(ctx, b)
}
func (l *lagging) Lease() time.Duration { return l.Coordinator.(cluster.Keeper).Lease() }
func (l *lagging) WaitLeaseOver(ctx context.Context, g cluster.GroupID) error {
	return l.Coordinator.(cluster.LeaseWaiter).WaitLeaseOver(ctx, g)
}

// A primary releases its slots, and its coordinator still shows it the old view. Once another node
// serves the slots, the old primary accepts no read and no write there.
func TestRegressionTwoServeAfterRelease(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var lag *lagging
		c := newCluster(t, 2, kvtest.WithOptions(func(i int, o *kv.Options) {
			if i == 0 {
				lag = &lagging{Coordinator: o.Coordinator}
				o.Coordinator = lag
			}
		}))
		a, b := primary(t, c, 0), c.Node(1)
		ctx := within(t, time.Minute)
		lag.freezeOn = func(c cluster.Command) bool { _, ok := c.(cluster.ReleaseSlots); return ok }
		done := make(chan error, 1)
		go func() { done <- a.ReleaseSlots(ctx, cluster.AllSlots()) }()
		synctest.Wait()
		_, err := b.AssignSlots(ctx, cluster.AllSlots())
		must(t, err)
		must(t, b.Set(ctx, []byte("k"), []byte("new")))
		time.Sleep(10 * time.Second) // many leases
		if err := a.Set(ctx, []byte("k2"), []byte("lost")); !errors.Is(err, kv.ErrFenced) {
			t.Errorf("a write on A in a slot that B serves: %v, want ErrFenced", err)
		}
		for name, opts := range map[string][]kv.ReadOption{"default": nil, "linearizable": {kv.Linearizable()}} {
			if got, err := a.Get(ctx, []byte("k"), opts...); !errors.Is(err, kv.ErrFenced) {
				t.Errorf("a %s read on A in a slot that B serves: %q, %v; want ErrFenced", name, got, err)
			}
		}
		if got, err := b.Get(ctx, []byte("k2"), kv.Linearizable()); !errors.Is(err, kv.ErrNotFound) {
			t.Errorf("the write that A refused is on B: %q, %v", got, err)
		}
		lag.mu.Lock()
		lag.frozen, lag.freezeOn = nil, nil
		lag.mu.Unlock()
		must(t, <-done)
	})
}

// The context of an assignment with Adopt ends after the decision and before the lease. The adopted
// data is kept.
func TestRegressionAdoptTimesOut(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var lag *lagging
		c := newCluster(t, 1, kvtest.WithOptions(func(i int, o *kv.Options) {
			lag = &lagging{Coordinator: o.Coordinator}
			o.Coordinator = lag
		}))
		a := primary(t, c, 0)
		fill(t, a, "a", 100, 100)
		ctx := within(t, 10*time.Minute)
		must(t, a.ReleaseSlots(ctx, cluster.AllSlots()))
		must(t, a.Detach(ctx))
		hold := make(chan struct{})
		lag.mu.Lock()
		lag.beat = func() { <-hold }
		lag.mu.Unlock()
		sctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		_, err := a.AssignSlots(sctx, cluster.AllSlots(), kv.Adopt())
		cancel()
		if !errors.Is(err, kv.ErrUnconfirmed) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("an assignment that waits for its lease: %v, want ErrUnconfirmed and DeadlineExceeded", err)
		}
		lag.mu.Lock()
		lag.beat = nil
		lag.mu.Unlock()
		close(hold)
		c.WaitState(0, replica.Primary)
		synctest.Wait()
		if n := a.Status().Keys; n != 100 {
			t.Errorf("%d keys are left of 100 that were to be adopted", n)
		}
	})
}

// A replica fails to follow while frames are queued, and its link dies. It catches up all the same.
func TestRegressionFollowErrorWithFullQueue(t *testing.T) {
	bubble(t, func(t *testing.T) {
		hold := make(chan struct{})
		var mu sync.Mutex
		armed := false
		c := newCluster(t, 2, kvtest.WithOptions(func(i int, o *kv.Options) {
			if i == 1 {
				testcluster.SetStep(o, func(s string) error {
					mu.Lock()
					on := armed && s == "entries"
					armed = armed && !on
					mu.Unlock()
					if on {
						<-hold
						return errPlanned
					}
					return nil
				})
			}
		}))
		p := primary(t, c, 0)
		follow(t, c, 1, 0)
		mu.Lock()
		armed = true
		mu.Unlock()
		ctx := within(t, 10*time.Minute)
		for i := range 50 {
			must(t, p.Set(ctx, key("b", i), value("b", i, 100), kv.AckLocal()))
			synctest.Wait()
		}
		close(hold)
		time.Sleep(5 * time.Minute)
		if s := c.Node(1).Status(); s.State != replica.Following || s.LSN != p.Status().LSN {
			t.Errorf("the replica is stuck at %d of %d, %v, link %+v", s.LSN, p.Status().LSN, s.State, s.Link)
		}
	})
}

// A batch that no frame can hold is refused, and the replica keeps its link.
func TestRegressionBigBatch(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2)
		p := primary(t, c, 0)
		follow(t, c, 1, 0)
		ctx := within(t, 30*time.Minute)
		var b kv.Batch
		for i := range 3 {
			b.Set(key("{x}", i), make([]byte, 30<<20))
		}
		_, err := p.Write(ctx, &b)
		if !errors.Is(err, kv.ErrTooLarge) {
			t.Fatalf("a batch that no frame can hold: %v, want ErrTooLarge", err)
		}
		time.Sleep(10 * time.Minute)
		if s := c.Node(1).Status(); s.State != replica.Following || s.Sync.Attempt != 1 {
			t.Errorf("the refused batch cost the replica its link: %v, attempt %d, %v", s.State, s.Sync.Attempt, s.Sync.Err)
		}
	})
}
