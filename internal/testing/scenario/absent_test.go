//go:build heavy

package scenario

import (
	"fmt"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// counts reports whether the view has a node in the in-sync set.
func counts(c *kvtest.Cluster, i int) bool {
	g, ok := c.Coordinator.View().GroupOf(cluster.NodeID(kvtest.ID(i)))
	m, listed := g.Member(cluster.NodeID(kvtest.ID(i)))
	return ok && listed && m.InSync
}

// A replica that is killed or hangs leaves the in-sync set after about one lease, even if nobody
// writes. Writers wait no longer than that.
func TestAbsentReplica(t *testing.T) {
	for what, end := range map[string]func(*kvtest.Cluster, int){"killed": (*kvtest.Cluster).Kill, "hangs": hang} {
		for after := time.Duration(0); after < time.Second/3; after += 60 * time.Millisecond {
			t.Run(fmt.Sprint(what, after), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					c := quartet(t)
					time.Sleep(after)
					end(c, 2)
					time.Sleep(1300 * time.Millisecond)
					if counts(c, 2) || !counts(c, 1) {
						t.Errorf("after a lease without writes n2, and not n3, should be in sync: %v", c.Coordinator.View())
					}
					end(c, 1)
					if longest := everyRequest(t, within(t, time.Minute), c.Node(0),
						c.Node(3)); longest > 1300*time.Millisecond {
						t.Errorf("the longest request took %v, want 1.3s at most", longest)
					}
				})
			})
		}
	}
}

// A live replica stays in the in-sync set while it is cut off from the coordinator. While nobody
// writes, it also stays if it is cut off from the primary. A writer then waits for it for
// LagTimeout.
func TestCutOffReplicaIsNotAbsent(t *testing.T) {
	for what, cut := range map[string]func(*kvtest.Cluster){
		"from the coordinator": func(c *kvtest.Cluster) { c.CutCoordinator(2, true) },
		"from the primary":     func(c *kvtest.Cluster) { c.Network.Hang("n1", "n3") },
	} {
		t.Run(what, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := quartet(t)
				views := make(chan bool)
				ctx := within(t, 20*time.Second)
				go func() {
					defer close(views)
					for range c.Coordinator.Watch(ctx) {
						if !counts(c, 2) {
							views <- false
						}
					}
				}()
				cut(c)
				for range views {
					t.Fatal("the live replica was taken out of the in-sync set")
				}
				began := time.Now()
				must(t, c.Node(0).Set(within(t, time.Minute), []byte("k"), []byte("w")))
				if took := time.Since(began); what == "from the primary" && took < 3*time.Second || took > 6*time.Second {
					t.Errorf("a write took %v, want 6s at most, and 3s at least if the primary has to wait for LagTimeout", took)
				}
			})
		})
	}
}

// A replica that was gone enters the in-sync set once when it is back, and stays there, even if the
// coordinator does not hear from it. It must not be removed and added again several times a second.
func TestReplicaThatIsBackStays(t *testing.T) {
	for _, latency := range []time.Duration{0, 80 * time.Millisecond} {
		t.Run(latency.String(), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := quartet(t, kvtest.WithNetwork(transport.NewNetwork(transport.WithLatency(latency))))
				hang(c, 2)
				time.Sleep(3 * time.Second)
				c.Network.Heal()
				ctx := within(t, 20*time.Second)
				go func() {
					for ctx.Err() == nil {
						_ = c.Node(0).Set(ctx, []byte("k"), []byte("v"))
						time.Sleep(50 * time.Millisecond)
					}
				}()
				in, changes := false, 0
				for range c.Coordinator.Watch(ctx) {
					if now := counts(c, 2); now != in {
						in = now
						changes++
					}
				}
				if !in || changes != 1 {
					t.Errorf("it entered or left the in-sync set %d times, want once; at the end it is in the set: %v", changes, in)
				}
			})
		})
	}
}

// The primary dies, and its last replica is restarted before anybody has noticed. The replica has
// everything that was acknowledged, so it takes over when it is back.
func TestRestartedWhileThePrimaryIsMissed(t *testing.T) {
	testkit.Slow(t)
	for _, after := range []time.Duration{0, 500 * time.Millisecond, 1100 * time.Millisecond} {
		t.Run(fmt.Sprint(after), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				ctx := within(t, time.Hour)
				c := newCluster(t, 2, onDisk(), kvtest.WithCoordinator(cluster.WithAutoFailover(true)))
				for i := range c.Len() {
					must(t, c.Node(i).Join(ctx, "g"))
				}
				must(t, c.Node(0).Set(ctx, []byte("k"), []byte("v")))
				c.Kill(0)
				time.Sleep(after)
				must(t, c.Node(1).Shutdown(ctx))
				c.Restart(1)
				time.Sleep(time.Minute)
				if v, err := c.Node(1).Get(ctx, []byte("k")); err != nil || string(v) != "v" {
					t.Errorf("%q, %v; the view is %v", v, err, c.Coordinator.View())
				}
			})
		})
	}
}
