//go:build heavy

package forward_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/forward"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/testing/testnode"
	"github.com/hessonite/kv/replica"
)

// A write that comes to its shard when the slot is not served any more has done nothing, and is
// tried again like one that comes later.
func TestPatienceWithAWriteThatWasOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster.NewMemory()
		defer c.Close()
		n := testnode.Bare(c)
		n.State.Store(&state.Snapshot{})
		before := &routing.Routes{}
		n.State.Routes.Store(&routing.Routes{Version: 1})
		for _, err := range []error{kverr.Both(kverr.ErrNoOwner, replog.ErrGateClosed),
			kverr.Both(kverr.ErrFenced, replog.ErrGateClosed)} {
			p := forward.RetryAfter(n.Peers, before)
			if again, why := p.Again(t.Context(), err); !again {
				t.Errorf("%v: given up: %v", err, why)
			}
		}
		n.State.Store(&state.Snapshot{Machine: replica.Machine{State: replica.Joining}})
		p := forward.RetryAfter(n.Peers, before)
		if again, why := p.Again(t.Context(),
			kverr.Both(&kverr.MovedError{}, kverr.ErrNoPrimary)); !again {
			t.Errorf("a joining node does not wait for another one's failover: %v", why)
		}
		recovering := kverr.Both(kverr.ErrRecovering, errors.New("no progress"))
		if again, _ := p.Again(t.Context(), forward.NotServing(recovering, n.State.Load())); again {
			t.Error("what a joining node would have to answer itself is tried again")
		}
		n.State.Store(&state.Snapshot{})
		p = forward.RetryAfter(n.Peers, before)
		if again, _ := p.Again(t.Context(), kverr.Both(kverr.ErrUnconfirmed,
			kverr.Both(kverr.ErrFenced, replog.ErrGateClosed))); again {
			t.Error("what may have happened is tried again")
		}
	})
}

// The node fails or closes while a request is under way. The caller must get that cause, and not an
// error that looks temporary. Only another try can find the cause, and one is enough.
func TestRequestLearnsWhyTheNodeHasStopped(t *testing.T) {
	c := cluster.NewMemory()
	defer c.Close()
	n := testnode.Bare(c)
	for _, end := range []replica.State{replica.Failed, replica.Closed} {
		n.State.Store(&state.Snapshot{Machine: replica.Machine{State: end}})
		for _, err := range []error{kverr.Both(kverr.ErrNoOwner, replog.ErrGateClosed),
			kverr.ErrFenced, kverr.ErrLapsed, kverr.ErrLookAgain} {
			p := n.Peers.NewRetry(0)
			if again, _ := p.Again(t.Context(), err); !again {
				t.Errorf("%v: the caller gets %q", end, err)
			}
			if again, _ := p.Again(t.Context(), err); again {
				t.Errorf("%v: %q is tried a third time", end, err)
			}
		}
		p := n.Peers.NewRetry(0)
		cause := forward.NotServing(kverr.ErrStorage, n.State.Load())
		if again, why := p.Again(t.Context(), cause); again || why != kverr.ErrStorage {
			t.Errorf("%v: the cause is known, but Again returns %v, %v", end, again, why)
		}
	}
}

// A request that looked before the node began to serve, and notes the state after that, is tried
// again at once: nothing more is going to move.
func TestPatienceWithANodeThatHasJustBegunToServe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster.NewMemory()
		defer c.Close()
		n := testnode.Bare(c)
		n.State.Routes.Store(&routing.Routes{Version: 1})
		p := n.Peers.NewRetry(0) // it finds nothing served
		n.State.Serving.Store(&state.Ownership{})
		n.State.Store(&state.Snapshot{Machine: replica.Machine{State: replica.Primary}})
		began := time.Now()
		if again, why := p.Again(t.Context(),
			forward.NotServing(kverr.ErrFenced, n.State.Load())); !again || time.Since(began) != 0 {
			t.Errorf("after %v: given up: %v", time.Since(began), why)
		}
		fenced := forward.NotServing(kverr.ErrFenced, n.State.Load())
		if again, _ := p.Again(t.Context(), fenced); again {
			t.Error("tried again though nothing has changed")
		}
	})
}

// The primary was starved, and has died with a long lease. No delay is reported any more.
func TestPatienceOutlastsAStretchedLease(t *testing.T) {
	c := cluster.NewMemory()
	defer c.Close()
	n, now := testnode.Bare(c), time.Now()
	after := func(seconds int, delay, want time.Duration) {
		t.Helper()
		for range seconds {
			now = now.Add(time.Second)
			n.State.Peak.Note(delay, now)
		}
		if got := new(forward.RetryAfter(n.Peers, nil)).Limit(); got != want {
			t.Errorf("a request waits %v, want %v", got, want)
		}
	}
	after(60, 50*time.Millisecond, state.DefaultPatience)
	after(1, time.Second, state.DefaultPatience+cluster.MaxStretchedLease)
	after(60, 0, state.DefaultPatience+cluster.MaxStretchedLease)
	n.Config.Patience = time.Second // a quick error is worth more
	after(1, 0, time.Second)
	n.Config.Patience = 0
	after(70, 0, state.DefaultPatience)
}

// The lease is back while the driver is between fencing the term and saying so. A read must wait
// for the driver. If it tried again at once, it would take the processor that the driver needs.
func TestReadWaitsWhileTheReignIsBeingFenced(t *testing.T) {
	testnode.WithPrimary(t, func(t *testing.T, n *testnode.Node, _ cluster.Version) {
		time.Sleep(time.Second) // until the replica is in sync, and no further view comes
		synctest.Wait()
		n.State.Load().Term.Fence()
		p := n.Peers.NewRetry(0)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if again, _ := p.Again(ctx, kverr.ErrLapsed); again {
			t.Error("the read is tried again, although nothing has changed")
		}
	})
}
