//go:build heavy

package kvctl

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

func TestOrdersForMembers(t *testing.T) {
	atDesk(t, kvtest.NewCluster, 3, func(d *desk, c *kvtest.Cluster) {
		d.kvctl("join n1 orders", 0, "opens group orders")
		d.set(c.Node(0), "a")
		d.kvctl("handover n1", 1, "has no replica")
		d.kvctl("reset n1", 1, "LAST MEMBER", "nothing was changed")
		d.kvctl("join n2 odrers", 1, "it has group orders")
		d.kvctl("join n9 orders", 1, `must run at node "n9"`, "it runs n3")
		d.kvctl("join n2 orders", 0)
		d.kvctl("replicate n3 n2", 1, "not the primary of group orders; n1 is")
		d.kvctl("replicate n3 n1", 0, "in sync")
		d.kvctl("detach n1 -yes", 1, "kvctl handover n1")
		d.kvctl("-to n2 handover n1", 0, "n2 leads")
		c.WaitState(1, replica.Primary)
		d.kvctl("handover n1", 0, "already")

		d.typing(strings.NewReader("yes\n"), "detach n3", 0, "In sync after that: n1, n2.")
		d.kvctl("replicate n3 n2", 1, "REPLACED", "1 key")
		d.kvctl("reset n3 -yes -dry-run", 0, "DROP ALL", "dry run")
		d.typing(strings.NewReader("y\n"), "reset n3", 1)
		d.holds(c.Node(2), 1)
		d.kvctl("reset n3 -yes", 0)
		d.holds(c.Node(2), 0)

		d.kvctl("forget n1 -yes -patience 1s", 1, "stop it first")
		c.Kill(0)
		d.kvctl("forget n1 -yes", 0, "n1 is forgotten")
		d.kvctl("forget n1 -yes", 1, "it has n2, n3")
		d.kvctl("drain n2 -yes", 1, "kvhost")
		d.kvctl("voters", 1, "has no voters")
		d.reads(c.Node(2), "a", nil)
	})
}

func TestOrdersForSlots(t *testing.T) {
	atDesk(t, kvtest.NewGroup, 4, func(d *desk, c *kvtest.Cluster) {
		d.set(c.Node(0), "a")
		d.kvctl("detach n2 -yes", 0)
		d.set(c.Node(0), "b") // n2 is outdated now, and keeps its data only by -adopt
		d.kvctl("assign n2 all -yes", 1, "have an owner")
		d.kvctl("release n1 all -yes", 0, "FAIL until")
		d.reads(c.Node(0), "a", kv.ErrNoOwner)
		d.kvctl("reset n2", 1, "ONLY COPY")
		d.kvctl("assign n2 unowned", 1, "DELETES")
		d.kvctl("assign n2 unowned -adopt -name again -yes", 0, "has kept its data")
		d.kvctl("replicate n3 n2 -yes", 0, "leaves group main")

		g, _ := c.Coordinator.View().GroupNamed("again")
		plan := cluster.SplitPlan{Slots: cluster.Slots(0, 8191), To: []cluster.NodeID{"n4"}}
		_, err := c.Coordinator.Propose(d.Context(), cluster.PlanSplit{On: g.On(), Plan: plan})
		d.must(err)
		d.kvctl("split 8192-16383 n3 -yes", 1, "another split")
		d.kvctl("split -cancel again", 0, "withdrawn")
		d.kvctl("split 0-5 n3 -yes", 1, "shard")
		d.kvctl("split 0-8191 n3 n4 -yes", 1, "no replica in sync")
		d.kvctl("split 8192-16383 n3 -yes", 0, "Slots 0-8191 stay with n2")
		c.WaitState(2, replica.Primary)
		d.reads(c.Node(0), "a", nil)
	})
}

func TestFailoverSaysWhatIsLost(t *testing.T) {
	atDesk(t, kvtest.NewCluster, 4, func(d *desk, c *kvtest.Cluster) {
		for i := range 4 {
			d.kvctl("join "+kvtest.ID(i)+" orders", 0)
		}
		d.kvctl("failover n2", 1, "kvctl handover n1 -to n2")
		d.kvctl("failover n2 -force -assert-dead -yes", 1, "not dead")
		for _, id := range []cluster.NodeID{"n4", "n3"} {
			c.Network.Partition("n1", id)
			d.set(c.Node(0), "without "+string(id))
		}
		c.Kill(0)
		d.kvctl("failover n2 -dry-run", 0, "no acknowledged write is lost")
		c.Network.Heal()
		d.kvctl("failover n3 -force -yes", 1, "`kvctl failover n2` loses nothing")
		c.Kill(1)
		d.kvctl("failover n3 -yes", 1, "-force -dry-run")
		d.kvctl("failover n4 -force", 1, "n3 HOLDS MORE")
		d.kvctl("failover n3 -force -yes", 0, "MAY BE LOST", "n2 was in sync", "n4 holds no more",
			"may be missing")
		d.reads(c.Node(2), "without n4", nil)
		d.reads(c.Node(2), "without n3", kv.ErrNotFound)

		d.kvctl("join n4 orders", 0)
		c.Kill(2)
		d.kvctl("failover n4 -yes", 0, "No acknowledged write was lost")
		d.kvctl("failover n4", 0, "already")
	})
}

func TestOneCommandForcesAllGroups(t *testing.T) {
	atDesk(t, kvtest.NewCluster, 6, func(d *desk, c *kvtest.Cluster) {
		d.kvctl("assign n1 0-8191 -name low", 0)
		d.kvctl("assign n4 unowned -name high", 0)
		for _, line := range []string{"n2 n1", "n3 n1", "n5 n4", "n6 n4"} {
			d.kvctl("replicate "+line, 0)
		}
		d.kvctl("failover -force -all", 0, "nothing was changed")
		keys := []string{"a", "b"} // one in each group
		for i, cut := range [][2]cluster.NodeID{{"n2", "n6"}, {"n3", "n5"}} {
			c.Network.Partition("n1", cut[0])
			c.Network.Partition("n4", cut[1])
			d.set(c.Node(0), fmt.Sprint("{b}", i))
			d.set(c.Node(3), fmt.Sprint("{a}", i))
		}
		c.Kill(0)
		c.Kill(3)
		c.Network.Heal()
		time.Sleep(10 * time.Second)
		d.kvctl("status", 1, "kvctl failover -force -all")
		d.kvctl("failover -force -all -dry-run", 0, "n3 will take over", "n5 will take over")
		d.kvctl("failover -force -all", 1, "MAY BE LOST", "HALF A TRANSACTION") // nobody agrees
		d.typing(yesAfter(func() { c.Kill(5) }), "failover -force -all", 1, "n3 leads",
			"n5: its group has changed")
		d.kvctl("failover -force -all -yes", 0, "n5 leads")
		for _, tag := range keys {
			d.reads(c.Node(2), "{"+tag+"}0", nil)
			d.reads(c.Node(2), "{"+tag+"}1", kv.ErrNotFound)
		}
	})
}

func TestStoppedGroupNeedsForce(t *testing.T) {
	atDesk(t, kvtest.NewGroup, 3, func(d *desk, c *kvtest.Cluster) {
		d.set(c.Node(0), "a")
		g, _ := c.Coordinator.View().GroupOf("n1")
		if _, err := c.Coordinator.Propose(d.Context(), cluster.BeginDispute(g, "n2")); err != nil {
			d.Fatal(err)
		}
		c.WaitState(0, replica.Fenced)
		d.kvctl("status", 1, "n2 holds acknowledged writes", "kvctl failover -force -dry-run n2")
		d.kvctl("failover n2 -yes", 1, "the group is stopped")
		d.kvctl("failover n1 -force -dry-run", 0, "MAY BE LOST", "n3 holds 1 key, up to record")
		d.kvctl("failover n2 -force -yes", 0, "may be missing")
		d.reads(c.Node(1), "a", nil)
	})
}

func TestConsentHoldsOnlyForWhatWasExplained(t *testing.T) {
	atDesk(t, kvtest.NewGroup, 4, func(d *desk, c *kvtest.Cluster) {
		d.typing(yesAfter(func() { d.set(c.Node(0), "a") }), "reset n4", 0)
		d.typing(yesAfter(func() { c.Kill(1) }), "reset n3", 1,
			"after that: n1, n2.", "has changed", "after that: n1.", "nothing was changed")
		silent, keyboard := io.Pipe()
		defer keyboard.Close()
		d.typing(silent, "reset n3 -timeout 10s", 1, "nothing was changed")
		d.typing(yesAfter(d.servers["n3"].stop), "reset n3", 1, "connection refused")
		d.holds(c.Node(2), 1)
	})
}

func TestUnknownOutcomeIsNotRepeated(t *testing.T) {
	for name, answer := range map[string]http.HandlerFunc{
		"broken":  func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"a proxy": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(502) },
		"silent":  func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
	} {
		t.Run(name, func(t *testing.T) {
			atDesk(t, kvtest.NewGroup, 2, func(d *desk, c *kvtest.Cluster) {
				var runs atomic.Int32
				h := deskAdmin(c.Node(0))
				d.serve("n1", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if !strings.HasSuffix(r.URL.Path, "/run") {
						h.ServeHTTP(w, r)
						return
					}
					runs.Add(1)
					h.ServeHTTP(httptest.NewRecorder(), r)
					answer(w, r)
				}))
				if d.kvctl("handover n1", 3, "OUTCOME IS UNKNOWN"); runs.Load() != 1 {
					d.Fatalf("%d runs", runs.Load())
				}
			})
		})
	}
	atDesk(t, kvtest.NewGroup, 2, func(d *desk, c *kvtest.Cluster) {
		d.typing(yesAfter(func() { c.SetQuorum(false) }), "reset n2", 3, "OUTCOME IS UNKNOWN")
	})
}

func TestLevelIsRaised(t *testing.T) {
	upgraded := func(t testing.TB, n int, _ ...kvtest.Option) *kvtest.Cluster {
		old := cluster.WithView(cluster.View{Version: 1, Level: feature.Floor})
		return kvtest.NewGroup(t, n, kvtest.WithCoordinator(old))
	}
	atDesk(t, upgraded, 2, func(d *desk, _ *kvtest.Cluster) {
		d.kvctl("level 12", 1, "NEVER GOES DOWN")
		d.kvctl("level max -yes", 0, "rises from 11")
		d.kvctl("level 11 -yes", 1, "never goes down")
		d.kvctl("level max", 0, "already")
	})
}

func TestLongOrderShowsProgress(t *testing.T) {
	slow := func(t testing.TB, n int, _ ...kvtest.Option) *kvtest.Cluster {
		return kvtest.NewCluster(t, n,
			kvtest.WithOptions(func(_ int, o *kv.Options) { o.SyncBytesPerSecond = 64 << 10 }))
	}
	atDesk(t, slow, 2, func(d *desk, c *kvtest.Cluster) {
		d.kvctl("join n1 orders", 0)
		for i := range 200 {
			d.must(c.Node(0).Set(d.Context(), []byte{byte(i)}, make([]byte, 16<<10)))
		}
		d.kvctl("replicate n2 n1 -timeout 2s", 3)
		c.WaitState(1, replica.Unassigned)
		d.kvctl("replicate n2 n1", 0, " %)", "is in sync")
		d.holds(c.Node(1), 200)
	})
}

// startVoter runs a node with a coordinator on Raft. It returns the function that kills both.
func (d *desk) startVoter(network *transport.Network, id string) (kill func()) {
	t, err := network.Listen(transport.MemoryOptions{
		NodeID: cluster.NodeID(id), ClusterID: "orders", Addr: id + ":1",
	})
	d.must(err)
	c, err := consensus.Open(d.Context(), consensus.Options{
		ID: id, Transport: t, Volatile: true, Voter: id != "n1",
		Peers: []consensus.Peer{{ID: "n1", Addr: "n1:1"}},
	})
	d.must(err)
	n, err := kv.Open(d.Context(), kv.Options{ID: id, Transport: t, Coordinator: c})
	d.must(err)
	d.serve(id, deskAdmin(n))
	kill = func() {
		d.servers[id].stop()
		network.Kill(cluster.NodeID(id))
		_, _, _ = n.Close(), c.Close(), t.Close()
	}
	d.Cleanup(kill)
	return kill
}

func TestOrdersForVoters(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		d, network, kill := newDesk(t), transport.NewNetwork(), map[string]func(){}
		for _, id := range []string{"n1", "n2", "n3", "n4"} {
			kill[id] = d.startVoter(network, id)
		}
		d.kvctl("voters remove n1 -yes", 1, "last voter")
		d.kvctl("voters add n5 n5:1 -yes", 1)
		d.kvctl("voters add n2 n1:1 -yes", 1, "address of voter n1")
		d.kvctl("voters add n2 n2:1 -yes", 0, "In cluster orders", "ONE MORE", "has caught up.")
		d.kvctl("voters -yes add n3 n3:1", 0)
		d.kvctl("voters add n4 n4:1 -yes", 0)
		d.kvctl("voters", 0, "4 of 4", "n4 n4:1")
		d.kvctl("voters remove n1 -yes", 0, "then n2, n3, n4")
		kill["n1"]()
		kill["n2"]()
		time.Sleep(10 * time.Second)
		d.kvctl("voters remove n3 -yes -patience 0", 1, "no majority", "do not vote: n2")
		d.kvctl("voters remove n7 -yes", 1, "is no voter")
		d.kvctl("voters remove n2 -yes", 0)
		d.kvctl("level 99", 1, "knows levels up to")
		kill["n3"]()
		time.Sleep(10 * time.Second)
		d.kvctl("forget n3 -yes -patience 1s", 1, "no quorum")
		d.kvctl("voters", 0, "1 of 2", "Leader: none")
		d.kvctl("level", 0, "The feature level is")
	})
}
