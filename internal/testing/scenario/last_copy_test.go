//go:build heavy

package scenario

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// longWait outlasts the timeouts of links, syncs and failovers several times.
var longWait = testkit.BySize(3*time.Minute, 3*time.Minute, time.Hour)

// joined opens nodes that are in sync in one group, with a key that was acknowledged.
func joined(t *testing.T, nodes int, opts ...kvtest.Option) *kvtest.Cluster {
	t.Helper()
	c, ctx := newCluster(t, nodes, opts...), within(t, time.Minute)
	for i := range nodes {
		must(t, c.Node(i).Join(ctx, "g"))
	}
	must(t, c.Node(0).Set(ctx, []byte("k"), []byte("v")))
	return c
}

// has checks that a node has taken over, or can, without force, and has what was acknowledged.
func has(t *testing.T, c *kvtest.Cluster, i int) {
	t.Helper()
	ctx := within(t, time.Minute)
	if c.Node(i).Status().State != replica.Primary {
		if _, err := c.Node(i).Failover(ctx, kv.FailoverOptions{}); err != nil {
			t.Errorf("%s cannot take over: %v; %v", kvtest.ID(i), err, c.Coordinator.View())
			return
		}
	}
	if v, err := c.Node(i).Get(ctx, []byte("k")); err != nil || string(v) != "v" {
		t.Errorf("%s: %q, %v; %v", kvtest.ID(i), v, err, c.Coordinator.View())
	}
}

// All hosts come back with older copies of their data, and nobody can tell which one counts. They
// wait for the operator, however long that takes, and the best copy can be forced.
func TestLastCopiesWaitForTheOperator(t *testing.T) {
	testkit.Slow(t)
	for name, back := range map[string][]int{"all are back": {0, 1, 2}, "the last primary is not": {1, 2}} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				top, ctx := t.TempDir(), within(t, 10*time.Hour)
				dirs := []string{filepath.Join(top, "a"), filepath.Join(top, "b"), filepath.Join(top, "c")}
				c := joined(t, 3, kvtest.WithCoordinator(cluster.WithAutoFailover(true)),
					kvtest.WithOptions(func(i int, o *kv.Options) { o.Dir = dirs[i] }))
				for _, i := range []int{2, 1, 0} { // n3's copy is the oldest
					must(t, c.Node(0).Set(ctx, []byte{byte('0' + i)}, []byte("v")))
					time.Sleep(5 * time.Second)
					copyByHand(t, dirs[i], dirs[i]+"-copy")
				}
				for i := range c.Len() {
					dirs[i] += "-copy"
					c.Kill(i)
				}
				for _, i := range back {
					c.Restart(i)
				}
				time.Sleep(longWait)
				best := c.Node(back[0])
				if _, err := best.Failover(ctx, kv.FailoverOptions{Force: true}); err != nil {
					t.Fatalf("%s has most, and cannot be forced: %v; %v", best.Status().ID, err, c.Coordinator.View())
				}
				for i := back[0]; i < c.Len(); i++ {
					if _, err := best.Get(ctx, []byte{byte('0' + i)}); err != nil {
						t.Errorf("acknowledged write %d: %v", i, err)
					}
				}
			})
		})
	}
}

// Both hosts come back with copies and call Join, as at each start. That waits, without a pause that
// ends at once.
func TestJoinOfLastCopies(t *testing.T) {
	bubble(t, func(t *testing.T) {
		top := t.TempDir()
		dirs := []string{filepath.Join(top, "a"), filepath.Join(top, "b")}
		c := joined(t, 2, kvtest.WithOptions(func(i int, o *kv.Options) { o.Dir = dirs[i] }))
		time.Sleep(5 * time.Second)
		for i := range dirs {
			copyByHand(t, dirs[i], dirs[i]+"-copy")
			dirs[i] += "-copy"
		}
		for i := range dirs {
			c.Kill(i)
		}
		for i := range dirs {
			c.Restart(i)
		}
		if err := c.Node(0).Join(within(t, longWait), "g"); err == nil {
			t.Error("it has joined, and nobody leads")
		}
	})
}

// The primary of a group in memory comes back without its data. The last member in sync can neither
// be reset nor detached before another has a copy.
func TestLastMemberInSyncStays(t *testing.T) {
	for name, order := range map[string]func(*kv.Node, context.Context) error{"reset": (*kv.Node).Reset, "detach": (*kv.Node).Detach} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := joined(t, 2, kvtest.WithCoordinator(cluster.WithAutoFailover(false)))
				c.Kill(0)
				c.Restart(0)
				if err := order(c.Node(1), within(t, time.Minute)); !errors.Is(err, cluster.ErrRefused) {
					t.Errorf("%v, want ErrRefused", err)
				}
				has(t, c, 1)
			})
		})
	}
}

// The primary in memory dies, and its next process is there at once, empty. Until that one is announced,
// the view still says that n1 has a copy. The last member that has one can neither be reset nor
// detached.
func TestEmptyProcessIsNoCopy(t *testing.T) {
	for name, order := range map[string]func(*kv.Node, context.Context) error{"reset": (*kv.Node).Reset, "detach": (*kv.Node).Detach} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := joined(t, 2, kvtest.WithCoordinator(cluster.WithAutoFailover(false)))
				c.Kill(0)
				opened := make(chan *kv.Node)
				go func() {
					n, err := kv.Open(within(t, time.Minute), kv.Options{ID: "n1", Transport: c.Network.Node("n1"), Coordinator: c.Coordinator})
					must(t, err)
					opened <- n
				}()
				time.Sleep(100 * time.Millisecond)
				if err := order(c.Node(1), within(t, time.Minute)); !errors.Is(err, cluster.ErrRefused) {
					t.Errorf("%v, want ErrRefused", err)
				}
				defer (<-opened).Close()
				has(t, c, 1)
			})
		})
	}
}

// The outcome of a Detach is unknown, and the other copy is gone when the node is heard again. The node
// has the last copy, so it belongs to the group again and takes over.
func TestDetachedNodeHasTheLastCopy(t *testing.T) {
	for _, heard := range []bool{false, true} { // before the other node is back
		bubble(t, func(t *testing.T) {
			c := joined(t, 2, kvtest.WithCoordinator(cluster.WithAutoFailover(true)))
			c.CutCoordinator(1, true)
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			defer cancel()
			if err := c.Node(1).Detach(ctx); !errors.Is(err, kv.ErrUnconfirmed) {
				t.Fatalf("detach: %v, want ErrUnconfirmed", err)
			}
			c.Kill(0)
			if heard {
				c.CutCoordinator(1, false)
				time.Sleep(200 * time.Millisecond)
			}
			c.Restart(0)
			c.CutCoordinator(1, false)
			if v, err := c.Node(1).Get(within(t, time.Minute), []byte("k")); err != nil || string(v) != "v" {
				t.Errorf("heard before: %v: %q, %v; %v", heard, v, err, c.Coordinator.View())
			}
		})
	}
}

// The primary of a group in memory is gone, and its copy with it, but the view still lists it as in
// sync. The last living member can neither be reset nor detached.
func TestLastLivingMemberStays(t *testing.T) {
	for how, end := range map[string]func(*kvtest.Cluster){
		"died":   func(c *kvtest.Cluster) { c.Kill(0) },
		"closed": func(c *kvtest.Cluster) { _ = c.Node(0).Close() },
	} {
		for name, order := range map[string]func(*kv.Node, context.Context) error{"reset": (*kv.Node).Reset, "detach": (*kv.Node).Detach} {
			t.Run(how+", "+name, func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					c := joined(t, 2, kvtest.WithCoordinator(cluster.WithAutoFailover(false)))
					end(c)
					time.Sleep(time.Minute)
					if err := order(c.Node(1), within(t, time.Minute)); !errors.Is(err, cluster.ErrRefused) {
						t.Errorf("%v, want ErrRefused", err)
					}
					has(t, c, 1)
				})
			})
		}
	}
}

// Both members are reset at the same time. Each relies on the other's copy, so only one is.
func TestBothMembersAreReset(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := joined(t, 2)
		errs := make(chan error, 2)
		for i := range 2 {
			go func() { errs <- c.Node(i).Reset(within(t, time.Minute)) }()
		}
		if a, b := <-errs, <-errs; a == nil && b == nil {
			t.Error("both copies are gone")
		}
	})
}

// The outcome of a reset is unknown, and the other copy goes meanwhile. The node keeps its data and
// serves again.
func TestResetThatReliedOnACopy(t *testing.T) {
	testkit.Slow(t)
	for _, away := range []time.Duration{0, time.Minute} {
		for _, disk := range []bool{false, true} {
			bubble(t, func(t *testing.T) {
				opts := []kvtest.Option{kvtest.WithCoordinator(cluster.WithAutoFailover(true))}
				if disk {
					opts = append(opts, kvtest.OnDisk())
				}
				c := joined(t, 2, opts...)
				c.CutCoordinator(0, true)
				ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
				err := c.Node(0).Reset(ctx)
				cancel()
				if !errors.Is(err, kv.ErrUnconfirmed) {
					t.Fatalf("reset: %v, want ErrUnconfirmed", err)
				}
				if disk {
					must(t, c.Node(1).Shutdown(within(t, time.Minute)))
				}
				c.Kill(1)
				c.Restart(1)
				time.Sleep(away)
				c.CutCoordinator(0, false)
				time.Sleep(10 * time.Minute)
				if v, err := c.Node(0).Get(within(t, time.Minute), []byte("k")); err != nil || string(v) != "v" {
					t.Errorf("away for %v, on disk %v: %q, %v; %v", away, disk, v, err, c.Coordinator.View())
				}
			})
		}
	}
}

// The same, but the other node never comes back, and nobody starts a failover.
func TestResetThatReliedOnADeadNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := joined(t, 2, kvtest.WithCoordinator(cluster.WithAutoFailover(false)))
		c.CutCoordinator(1, true)
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		if err := c.Node(1).Reset(ctx); !errors.Is(err, kv.ErrUnconfirmed) {
			t.Fatalf("reset: %v, want ErrUnconfirmed", err)
		}
		c.Kill(0)
		time.Sleep(time.Minute)
		c.CutCoordinator(1, false)
		time.Sleep(time.Minute)
		has(t, c, 1)
	})
}

// A node that has the last living copy of its group cannot leave it to follow another one.
func TestLastCopyFollowsNobodyElse(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := newCluster(t, 3, kvtest.WithCoordinator(cluster.WithAutoFailover(false))), within(t, time.Hour)
		half := cluster.Slots(0, cluster.NumSlots/2-1)
		_, err := c.Node(2).AssignSlots(ctx, half)
		must(t, err)
		_, err = c.Node(0).AssignSlots(ctx, cluster.AllSlots().Minus(half))
		must(t, err)
		must(t, c.Node(1).Replicate(ctx, "n1"))
		c.Kill(0)
		time.Sleep(time.Minute)
		if err := c.Node(1).Replicate(ctx, "n3"); !errors.Is(err, cluster.ErrRefused) {
			t.Errorf("%v, want ErrRefused", err)
		}
	})
}

// The primary's disk has failed. The operator restarts the replica before the failover. It stays in
// sync, although the failed node answers.
func TestReplicaStaysWithAFailedPrimary(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var broken atomic.Bool
		c := joined(t, 2, kvtest.WithCoordinator(cluster.WithAutoFailover(false)),
			onDisk(func(i int, o *kv.Options) {
				if i == 0 {
					testcluster.SetCommit(o, func() error {
						if broken.Load() {
							return errors.New("input/output error")
						}
						return nil
					})
				}
			}))
		broken.Store(true)
		_ = c.Node(0).Set(within(t, time.Second), []byte("l"), []byte("v"))
		c.WaitState(0, replica.Failed)
		must(t, c.Node(1).Shutdown(within(t, time.Minute)))
		c.Restart(1)
		time.Sleep(time.Minute)
		has(t, c, 1)
	})
}

// copyByHand copies a directory as an operator does, so a node can tell that it is a copy.
// os.CopyFS would write out the holes in the files of an open store, which are 200 MiB.
func copyByHand(t *testing.T, from, to string) {
	t.Helper()
	if out, err := exec.Command("cp", "-R", from, to).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}
