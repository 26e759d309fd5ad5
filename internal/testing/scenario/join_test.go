//go:build heavy

package scenario

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// A coordinator that lives in the process forgets everything when that restarts. It then knows
// nothing of what its nodes have on disk. A node that is told to join does not drop that data. An
// operator says which node has the right data.
func TestJoinKeepsWhatTheClusterDoesNotKnow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ctx := within(t, time.Hour)
		dirs := []string{t.TempDir(), t.TempDir()}
		open := func() (nodes []*kv.Node, end func()) {
			network, coordinator := transport.NewNetwork(), cluster.NewMemory()
			for i, id := range []string{"n1", "n2"} {
				n, err := kv.Open(ctx, kv.Options{ID: id, Dir: dirs[i], Transport: network.Node(cluster.NodeID(id)), Coordinator: coordinator})
				must(t, err)
				nodes = append(nodes, n)
			}
			return nodes, func() {
				for _, n := range nodes {
					must(t, n.Close())
				}
				must(t, coordinator.Close())
			}
		}
		nodes, end := open()
		for _, n := range nodes {
			must(t, n.Join(ctx, "orders"))
		}
		must(t, nodes[0].Set(ctx, []byte("k"), []byte("v")))
		inStep(t, nodes[0], nodes[1])
		end()

		nodes, end = open()
		defer func() { end() }()
		for _, n := range nodes {
			err := n.Join(ctx, "orders")
			var op *kv.OpError
			if !errors.Is(err, kv.ErrInvalid) || !errors.As(err, &op) || op.Hint == "" || op.Heals {
				t.Fatalf("join: %v, want ErrInvalid with a hint", err)
			}
		}
		a, err := nodes[0].AssignSlots(ctx, cluster.AllSlots(), kv.Adopt(), kv.GroupName("orders"))
		must(t, err)
		if a.Slots.Len() != cluster.NumSlots {
			t.Errorf("adopted %+v, want all slots", a)
		}
		if v, err := nodes[0].Get(ctx, []byte("k")); err != nil || string(v) != "v" {
			t.Errorf("the data: %q, %v", v, err)
		}
		if err := nodes[1].Join(ctx, "orders"); !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("join a group that does not know this node's data: %v, want ErrInvalid", err)
		}
		must(t, nodes[1].Reset(ctx))
		must(t, nodes[1].Join(ctx, "orders"))
		if s := nodes[1].Status(); s.State != replica.Following {
			t.Errorf("after a reset and a join the node is %v, want Following", s.State)
		}
	})
}

// When Join or Replicate returns nil, the node is in sync. So a write that is acknowledged after
// that survives the primary, however soon the primary dies. The same holds for a node that joins
// again after a restart.
func TestJoinedIsInSync(t *testing.T) {
	join := func(ctx context.Context, n *kv.Node) error { return n.Join(ctx, "orders") }
	for name, attach := range map[string]func(context.Context, *kv.Node) error{
		"join": join, "replicate": func(ctx context.Context, n *kv.Node) error { return n.Replicate(ctx, "n1") },
	} {
		for _, delay := range []time.Duration{0, 20 * time.Millisecond} {
			t.Run(fmt.Sprint(name, delay), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					c := newCluster(t, 2, kvtest.WithCoordinator(cluster.WithAutoFailover(true)))
					c.Network.Delay("n1", "n2", delay)
					c.Network.Delay("n2", "n1", delay)
					ctx := within(t, time.Hour)
					must(t, join(ctx, c.Node(0)))
					must(t, attach(ctx, c.Node(1)))
					must(t, c.Node(0).Set(ctx, []byte("k"), []byte("acknowledged")))
					c.Kill(0)
					c.WaitState(1, replica.Primary)
					if v, err := c.Node(1).Get(ctx, []byte("k")); err != nil || string(v) != "acknowledged" {
						t.Fatalf("after the primary's death: %q, %v", v, err)
					}
					c.Restart(0)
					must(t, join(ctx, c.Node(0)))
					must(t, c.Node(1).Set(ctx, []byte("k"), []byte("again")))
					c.Kill(1)
					c.WaitState(0, replica.Primary)
					if v, err := c.Node(0).Get(ctx, []byte("k")); err != nil || string(v) != "again" {
						t.Fatalf("after the other's death: %q, %v", v, err)
					}
				})
			})
		}
	}
}

// If Replicate ends before the node is in sync, its error says how far it has come.
func TestReplicateSaysWhatIsMissing(t *testing.T) {
	for step, want := range map[string]string{"block": "still syncing", "caughtup": "not confirmed as in sync yet"} {
		t.Run(step, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var c *kvtest.Cluster
				var reached atomic.Bool
				c = newCluster(t, 2, kvtest.WithOptions(func(i int, o *kv.Options) {
					if i == 1 {
						testcluster.SetStep(o, func(s string) error {
							if s == step && !reached.Swap(true) {
								if s == "block" {
									c.Network.Stall("n1", "n2")
								} else {
									c.SetQuorum(false)
								}
							}
							return nil
						})
					}
				}))
				fill(t, primary(t, c, 0), "a", 500, 100)
				began := time.Now()
				err := c.Node(1).Replicate(within(t, 500*time.Millisecond), "n1")
				if took := time.Since(began); took > time.Second {
					t.Errorf("Replicate took %v, want 1s at most", took)
				}
				if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, kv.ErrRecovering) || !strings.Contains(err.Error(), want) {
					t.Fatalf("replicate: %v, want %q", err, want)
				}
				c.SetQuorum(true)
				c.Network.Heal()
				c.WaitState(0, replica.Primary)
				must(t, c.Node(1).Replicate(within(t, time.Minute), "n1"))
			})
		})
	}
}

// A copy of a directory may lack writes that were acknowledged later: it was made while the node
// ran, or the node has run again. A node that starts on such a copy does not lead by itself. An
// operator has to say that there is nothing better.
func TestCopiedDirectoryDoesNotLead(t *testing.T) {
	for _, running := range []bool{true, false} {
		t.Run(fmt.Sprint("running ", running), func(t *testing.T) { bubble(t, func(t *testing.T) { copiedDirectory(t, running) }) })
	}
}

func copiedDirectory(t *testing.T, running bool) {
	dir := ""
	c := newCluster(t, 1, kvtest.WithCoordinator(cluster.WithAutoFailover(true)),
		onDisk(func(_ int, o *kv.Options) { dir = o.Dir }))
	ctx := within(t, time.Hour)
	must(t, c.Node(0).Join(ctx, "orders"))
	must(t, c.Node(0).Set(ctx, []byte("before"), []byte("v")))
	if !running {
		must(t, c.Node(0).Close())
	}
	copied := dir + "-copy"
	must(t, dircopy.Copy(dir, copied))
	b, err := os.ReadFile(filepath.Join(dir, "META"))
	must(t, err)
	if !strings.Contains(string(b), `"File"`) {
		t.Log("nothing was tested: this file system cannot tell a copy from its original")
		return
	}
	// Package dircopy makes a copy that stands for the original. Undo that.
	must(t, os.WriteFile(filepath.Join(copied, "META"), b, 0o600))
	if !running {
		c.Restart(0)
		must(t, c.Node(0).Join(ctx, "orders"))
	}
	must(t, c.Node(0).Set(ctx, []byte("after"), []byte("v")))
	c.Kill(0)
	dir += "-left"
	must(t, os.RemoveAll(dir))
	must(t, os.Rename(copied, dir))
	c.Restart(0)
	n := c.Node(0)
	if err := n.Join(within(t, time.Minute), "orders"); err == nil {
		_, err := n.Get(ctx, []byte("after"))
		t.Fatalf("the copy leads by itself; a read of the write that it may lack: %v", err)
	} else if !strings.Contains(err.Error(), "is a copy") {
		t.Errorf("Join does not name the cause: %v", err)
	}
	r, err := n.Failover(ctx, kv.FailoverOptions{Force: true})
	if err != nil || !r.Lost {
		t.Fatalf("a forced failover: %+v, %v; want success, with Lost set", r, err)
	}
	if v, err := n.Get(ctx, []byte("before")); err != nil || string(v) != "v" {
		t.Fatalf("what was copied: %q, %v", v, err)
	}
}
