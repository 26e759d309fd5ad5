//go:build heavy

package scenario

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// hang makes a node behave as if its process were stopped: it accepts connections and says nothing.
func hang(c *kvtest.Cluster, i int) {
	for j := range c.Len() {
		if j != i {
			c.Network.Hang(cluster.NodeID(kvtest.ID(i)), cluster.NodeID(kvtest.ID(j)))
		}
	}
	c.CutCoordinator(i, true)
}

// everyRequest sends a request of each kind to each node, all at once, and returns how long the
// longest took. No request may fail.
func everyRequest(t *testing.T, ctx context.Context, nodes ...*kv.Node) (longest time.Duration) {
	t.Helper()
	kinds := map[string]func(n *kv.Node) error{
		"set":               func(n *kv.Node) error { return n.Set(ctx, []byte("set"), []byte("v")) },
		"get":               func(n *kv.Node) error { _, err := n.Get(ctx, []byte("k")); return err },
		"linearizable get":  func(n *kv.Node) error { _, err := n.Get(ctx, []byte("k"), kv.Linearizable()); return err },
		"compare and set":   func(n *kv.Node) error { return n.CompareAndSet(ctx, []byte("c"), []byte("v"), []byte("v")) },
		"delete of nothing": func(n *kv.Node) error { return n.Delete(ctx, []byte("nothing")) },
		"batch": func(n *kv.Node) error {
			var b kv.Batch
			b.Set([]byte("{b}1"), nil)
			b.Set([]byte("{b}2"), nil)
			_, err := n.Write(ctx, &b)
			return err
		},
		"scan": func(n *kv.Node) error {
			for _, err := range n.Scan(ctx, []byte("k")) {
				if err != nil {
					return err
				}
			}
			return nil
		},
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	began := time.Now()
	for what, do := range kinds {
		for _, n := range nodes {
			wg.Go(func() {
				err := do(n)
				mu.Lock()
				defer mu.Unlock()
				longest = max(longest, time.Since(began))
				if err != nil {
					t.Errorf("%s on %s, after %v: %v", what, n.Status().ID, time.Since(began), err)
				}
			})
		}
	}
	wg.Wait()
	return longest
}

// quartet returns a primary, two replicas, and a node that only sends requests.
func quartet(t *testing.T, opts ...kvtest.Option) *kvtest.Cluster {
	t.Helper()
	c := newCluster(t, 4, append([]kvtest.Option{kvtest.WithCoordinator(cluster.WithOptions(cluster.ForLAN()))}, opts...)...)
	p := primary(t, c, 0)
	follow(t, c, 1, 0)
	follow(t, c, 2, 0)
	must(t, p.Set(within(t, time.Minute), []byte("k"), []byte("v")))
	must(t, p.Set(within(t, time.Minute), []byte("c"), []byte("v")))
	return c
}

// The primary is killed or hangs. Requests of every kind, on every other node, wait for the
// failover and are then answered. A primary that hangs may have received the writes that were sent
// to it, so their outcome may be unknown.
func TestRequestsOutlastAFailover(t *testing.T) {
	for what, end := range map[string]func(*kvtest.Cluster, int){"killed": (*kvtest.Cluster).Kill, "hangs": hang} {
		for after := time.Duration(0); after < time.Second/3; after += 60 * time.Millisecond {
			t.Run(fmt.Sprint(what, after), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					c := quartet(t)
					time.Sleep(after)
					end(c, 0)
					longest := everyRequest(t, within(t, time.Minute), c.Node(1), c.Node(2),
						c.Node(3))
					if longest > 1500*time.Millisecond {
						t.Errorf("the longest request took %v, want 1.5s at most", longest)
					}
				})
			})
		}
	}
}

// Requests are sent to the primary at the moment when it begins to hang. They end when another node
// leads. They return that node's answer.
func TestRequestsAtAPrimaryThatHangs(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := quartet(t)
		ctx := within(t, time.Minute)
		must(t, c.Node(3).Set(ctx, []byte("w"), nil)) // opens a connection to the primary
		hang(c, 0)
		began, written := time.Now(), make(chan error, 1)
		go func() { written <- c.Node(3).Set(ctx, []byte("w"), []byte("w")) }()
		if v, err := c.Node(3).Get(ctx, []byte("k")); err != nil || string(v) != "v" {
			t.Errorf("a read: %q, %v; want the answer of the new primary", v, err)
		}
		if err := <-written; err != nil {
			t.Errorf("a write: %v", err)
		}
		if took := time.Since(began); took > 1500*time.Millisecond {
			t.Errorf("the requests took %v, want 1.5s at most", took)
		}
	})
}

// Requests that have not been sent when the connection to the primary ends are sent to the next
// primary.
func TestRequestsThatWaitToBeSent(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T) {
		c := quartet(t)
		ctx := within(t, time.Minute)
		must(t, c.Node(3).Set(ctx, []byte("k"), []byte("v"))) // opens a connection to the primary
		hang(c, 0)
		var wg sync.WaitGroup
		for i := range 1000 {
			wg.Go(func() {
				err := c.Node(3).Set(ctx, fmt.Appendf(nil, "k%d", i), make([]byte, 1<<16))
				if err != nil && !errors.Is(err, kv.ErrUnconfirmed) {
					t.Errorf("a write that was not sent: %v", err)
				}
			})
		}
		wg.Wait()
	})
}

// When the primary has hung for a moment, a node sends it no further requests. They wait for the
// next primary, and none has an unknown outcome.
func TestRequestsAfterAPrimaryHasBegunToHang(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := quartet(t)
		// The node learns a position in the log, so the next write is sent at once. A view that is
		// still on its way would make it forget that.
		synctest.Wait()
		must(t, c.Node(3).Set(t.Context(), []byte("first"), nil))
		hang(c, 0)
		if err := c.Node(3).Set(within(t, 600*time.Millisecond), []byte("first"), nil); !errors.Is(err, kv.ErrUnconfirmed) {
			t.Errorf("a write that was sent: %v, want ErrUnconfirmed", err)
		}
		if longest := everyRequest(t, within(t, time.Minute), c.Node(3)); longest > time.Second {
			t.Errorf("the longest request took %v, want 1s at most", longest)
		}
	})
}

// The primary is out of reach for a while and keeps its lease. Requests go on when it is back.
func TestRequestsOutlastAShortHang(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := quartet(t)
		must(t, c.Node(3).Set(within(t, time.Minute), []byte("k"), []byte("v")))
		for _, j := range []int{1, 2, 3} {
			c.Network.Hang("n1", cluster.NodeID(kvtest.ID(j)))
		}
		time.AfterFunc(2*time.Second, c.Network.Heal)
		time.Sleep(10 * time.Millisecond)
		began := make(chan struct{})
		go func() {
			defer close(began)
			must(t, c.Node(3).Set(within(t, time.Minute), []byte("k"), []byte("v")))
		}()
		time.Sleep(1500 * time.Millisecond)
		if longest := everyRequest(t, within(t, time.Minute),
			c.Node(3)); longest > 1100*time.Millisecond {
			t.Errorf("the longest request took %v, want 1.1s at most", longest)
		}
		<-began
	})
}

// A request waits at a distant primary for a replica. The sender does not conclude that the primary
// hangs, and its other requests go on.
func TestRequestsToAPrimaryFarAway(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := quartet(t, kvtest.WithNetwork(transport.NewNetwork(transport.WithLatency(80*time.Millisecond))))
		ctx := within(t, time.Minute)
		must(t, c.Node(3).Set(ctx, []byte("k"), []byte("v")))
		c.Network.Hang("n1", "n3") // the replica lives, so writers wait for it for LagTimeout
		written := make(chan error, 1)
		go func() { written <- c.Node(3).Set(ctx, []byte("other"), []byte("w")) }()
		time.Sleep(time.Second)
		began := time.Now()
		if _, err := c.Node(3).Get(ctx, []byte("k")); err != nil || time.Since(began) > 200*time.Millisecond {
			t.Errorf("a read beside a write that waits: %v after %v, want 200ms at most", err, time.Since(began))
		}
		must(t, <-written)
	})
}

// A request is looking for the primary when its own node is closed. It returns ErrClosed, and not
// that a context has ended: the caller's context has not.
func TestRequestsOfANodeThatCloses(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := quartet(t)
		c.Network.Partition("n4", "n1")
		failed := make(chan error, 1)
		go func() { failed <- c.Node(3).Set(within(t, time.Minute), []byte("k"), []byte("w")) }()
		time.Sleep(100 * time.Millisecond)
		must(t, c.Node(3).Close())
		if err := <-failed; !errors.Is(err, kv.ErrClosed) {
			t.Errorf("the request of a closed node: %v, want ErrClosed", err)
		}
	})
}

// A request waits for Options.Patience, or until its context ends if that is sooner. If no primary
// can be expected, it does not wait at all.
func TestPatience(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := quartet(t, kvtest.WithCoordinator(cluster.WithAutoFailover(false)), kvtest.WithOptions(func(i int, o *kv.Options) {
			if i == 1 {
				o.Patience = 20 * time.Second
			}
		}))
		c.Kill(0)
		time.Sleep(3 * time.Second)
		for _, tc := range []struct {
			node        int
			ctx, within time.Duration
		}{{1, time.Minute, 20 * time.Second}, {1, time.Second, time.Second}, {3, time.Minute, 5 * time.Second}, {3, 7 * time.Millisecond, 7 * time.Millisecond}} {
			ctx, cancel := context.WithTimeout(t.Context(), tc.ctx)
			began := time.Now()
			err := c.Node(tc.node).Set(ctx, []byte("k"), []byte("w"))
			cancel()
			if took := time.Since(began); !errors.Is(err, kv.ErrNoOwner) && !errors.Is(err, context.DeadlineExceeded) || took != tc.within {
				t.Errorf("n%d, a context of %v: %v after %v, want it after %v", tc.node+1, tc.ctx, err, took, tc.within)
			}
		}
	})
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 1)
		began := time.Now()
		if err := c.Node(0).Set(within(t, time.Minute), []byte("k"), nil); !errors.Is(err, kv.ErrNoOwner) || time.Since(began) != 0 {
			t.Errorf("slots that nobody owns: %v after %v, want ErrNoOwner at once", err, time.Since(began))
		}
	})
}

// lateLease is a coordinator that takes 100 ms to answer a request for a lease.
type lateLease struct {
	cluster.Coordinator
	cluster.Keeper
}

func (l lateLease) Beat(ctx context.Context, b cluster.Beat) (cluster.Grant, error) {
	if b.WantLease {
		time.Sleep(100 * time.Millisecond)
	}
	return l.Keeper.Beat(ctx, b)
}

// A replica reaches its new primary before that has its lease. The primary does not send it away.
// Writers wait for the lease and for the replica, and would otherwise also wait for the replica's
// next try.
func TestReplicaComesBeforeTheLease(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := quartet(t, kvtest.WithOptions(func(_ int, o *kv.Options) {
			o.Coordinator = lateLease{o.Coordinator, o.Coordinator.(cluster.Keeper)}
		}))
		settle(t, c)
		seen := observe(c.Node(2))
		_, err := c.Node(1).Failover(within(t, time.Minute), kv.FailoverOptions{})
		must(t, err)
		inStep(t, c.Node(1), c.Node(2))
		for _, tr := range seen.All() {
			if tr.Event.Kind == replica.AttemptFailed {
				t.Errorf("the new primary sent the replica away: %v", tr.Cause)
			}
		}
	})
}
