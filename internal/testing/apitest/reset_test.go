//go:build heavy

package apitest

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/replica"
)

// A reset drops nothing before the coordinator has agreed. While the coordinator cannot decide, the
// data stays where it is, unserved. The reset is carried out once it is decided.
func TestResetIsDecidedBeforeDataIsDropped(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2)
		p := primary(t, c, 0)
		r := follow(t, c, 1, 0)
		fill(t, p, "k", 100, 10)
		inStep(t, p, r)
		for i, n := range []*kv.Node{p, r} { // both at once: each is the other's copy
			c.CutCoordinator(i, true)
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			err := n.Reset(ctx)
			cancel()
			if !errors.Is(err, kv.ErrUnconfirmed) {
				t.Fatalf("n%d, cut off: %v", i+1, err)
			}
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		for i, n := range []*kv.Node{p, r} {
			if s := n.Status(); s.Keys != 100 || s.CanWrite {
				t.Fatalf("n%d, undecided: %d keys, %v; want 100 keys that are not served", i+1, s.Keys, s.State)
			}
		}
		c.CutCoordinator(1, false)
		must(t, r.Wait(t.Context(), func(s kv.Status) bool { return s.Keys == 0 && s.State == replica.Unassigned }))
		if s := p.Status(); s.Keys != 100 {
			t.Fatalf("the other one holds %d keys", s.Keys)
		}
		id := r.Status().StoreID
		must(t, r.Wait(t.Context(), func(kv.Status) bool { return r.View().Nodes["n2"].Store == id }))
		// The copy that p's reset relied on is gone. So p keeps its data, and serves again.
		c.CutCoordinator(0, false)
		must(t, p.Wait(within(t, time.Minute), func(s kv.Status) bool { return s.CanWrite }))
		if s := p.Status(); s.Keys != 100 {
			t.Fatalf("the last copy holds %d keys, want 100", s.Keys)
		}
	})
}

// A reset that the view refuses interrupts nothing.
func TestResetRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2)
		p := primary(t, c, 0)
		fill(t, p, "k", 10, 10)
		r := follow(t, c, 1, 0)
		inStep(t, p, r)
		c.Network.Isolate("n2")
		must(t, p.Set(within(t, time.Minute), []byte("k"), nil)) // n2 is out of the set by then
		err := p.Reset(t.Context())
		if !errors.Is(err, cluster.ErrRefused) || errors.Is(err, kv.ErrUnconfirmed) {
			t.Fatalf("reset of the primary, its only replica out of sync: %v, want ErrRefused", err)
		}
		if s := p.Status(); s.State != replica.Primary || s.Keys != 11 {
			t.Fatalf("the node is %v with %d keys, want Primary with 11", s.State, s.Keys)
		}
		must(t, p.Set(within(t, time.Minute), []byte("l"), nil))
		c.Network.Heal()
	})
}

// An observer may close its node. Close does not wait for that observer.
func TestObserverClosesTheNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n := c.Node(0)
		closed := make(chan error, 1)
		n.Observe(func(tr replica.Transition) {
			if tr.To.State == replica.Primary {
				closed <- n.Close()
			}
		})
		_, err := n.AssignSlots(t.Context(), cluster.AllSlots())
		if err != nil && !errors.Is(err, kv.ErrClosed) && !errors.Is(err, kv.ErrUnconfirmed) {
			t.Fatal(err)
		}
		must(t, <-closed)
		if s := n.Status(); s.State != replica.Closed {
			t.Fatalf("the node is %v, want Closed", s.State)
		}
	})
}
