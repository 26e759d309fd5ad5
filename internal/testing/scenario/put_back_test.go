//go:build heavy

package scenario

import (
	"context"
	"os"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// A member whose disk was put back leaves the in-sync set before it has caught up. So it does not
// take over if the sound members are lost then.
func TestDiskThatWasPutBackIsNotInSync(t *testing.T) {
	testkit.Slow(t)
	for name, test := range map[string]struct {
		members, bad int
		killed       []int // in the order of their return
		handOver     bool
	}{
		"the primary":                  {3, 0, []int{0}, false},
		"the primary, with all":        {3, 0, []int{1, 2, 0}, false},
		"the primary of two":           {2, 0, []int{1, 0}, false},
		"a replica":                    {3, 1, []int{1}, false},
		"a replica, with the primary":  {3, 1, []int{1, 0}, false},
		"a replica, with all":          {3, 1, []int{0, 1, 2}, false},
		"the replica of two":           {2, 1, []int{1}, false},
		"a replica, after a hand-over": {3, 1, []int{1}, true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				coord := newSlowToNotice()
				c, putBack := groupWithSnapshot(t, coord, test.members, test.bad)
				bad := cluster.NodeID(kvtest.ID(test.bad))
				c.Network.Intercept(func(_, to cluster.NodeID, p transport.Protocol,
					f *transport.Frame) transport.Verdict {
					if to == bad && p == "replicate" && len(f.Head) > 200 {
						return transport.Break // the answer to its offer: it cannot catch up
					}
					return transport.Pass
				})
				g := coord.afterRestart(func() {
					for _, i := range test.killed {
						c.Kill(i)
					}
					putBack()
					if test.handOver {
						must(t, c.Node(0).HandOver(t.Context(), "n3"))
					}
					for _, i := range test.killed {
						c.Restart(i)
					}
				})
				if m, _ := g.Member(bad); m.InSync || len(g.InSync()) != test.members-1 {
					t.Errorf("%v are in sync, want all but %s", g.InSync(), bad)
				}
				loseTheOthers(t, c, test.members, test.bad)
			})
		})
	}
}

// groupWithSnapshot returns a group on disk with two keys, led by n1. The function puts the disk of
// the killed member bad back to where it had one key.
func groupWithSnapshot(
	t *testing.T, coord *slowToNotice, members, bad int,
) (*kvtest.Cluster, func()) {
	dir, snapshot := "", t.TempDir()
	c := kvtest.NewCluster(t, members, coord.option(),
		onDisk(func(i int, o *kv.Options) {
			if i == bad {
				dir = o.Dir
			}
		}))
	ctx := within(t, time.Hour)
	for i := range members {
		must(t, c.Node(i).Join(ctx, "orders"))
	}
	must(t, c.Node(0).Set(ctx, []byte("early"), nil))
	must(t, dircopy.Copy(dir, snapshot))
	must(t, c.Node(0).Set(ctx, []byte("late"), nil))
	time.Sleep(100 * time.Millisecond) // the replicas hear that it is committed
	return c, func() {
		must(t, os.RemoveAll(dir+"-left"))
		must(t, os.Rename(snapshot, dir+"-left"))
	}
}

// loseTheOthers kills all members but bad. The group must wait for them, and then have both keys.
func loseTheOthers(t *testing.T, c *kvtest.Cluster, members, bad int) {
	others := func(do func(int)) {
		for i := range members {
			if i != bad {
				do(i)
			}
		}
	}
	others(func(i int) { c.Kill(i) })
	c.Network.Intercept(nil)
	time.Sleep(5 * time.Second)
	if s := c.Node(bad).Status(); s.State == replica.Primary {
		t.Fatalf("%s leads with %d of 2 keys", s.ID, s.Keys)
	}
	others(func(i int) { c.Restart(i) })
	c.WaitStatus(bad, "in sync with both keys", func(s kv.Status) bool {
		return len(c.Node(bad).View().Groups[s.Group].InSync()) == members && s.Keys == 2
	})
}

// slowToNotice is a coordinator with automatic failover, for members that are back before they are
// missed. kvtest alone takes longer than a lease to restart one.
type slowToNotice struct {
	keeper
	restarting atomic.Bool
}

type keeper interface {
	cluster.Coordinator
	cluster.Keeper
	cluster.Knower
	cluster.LivenessReporter
}

func newSlowToNotice() *slowToNotice {
	return &slowToNotice{keeper: cluster.NewMemory(cluster.WithLease(time.Second),
		cluster.WithAutoFailover(true), cluster.WithGrace(time.Minute)).(keeper)}
}

func (s *slowToNotice) option() kvtest.Option {
	return kvtest.WithCoordinators(
		func(*transport.Network, cluster.Options) kvtest.Coordinators { return s })
}

func (s *slowToNotice) Of(int) cluster.Coordinator { return s }
func (s *slowToNotice) Kill(int)                   {}

func (s *slowToNotice) Beat(ctx context.Context, b cluster.Beat) (cluster.Grant, error) {
	if s.restarting.Load() {
		b.Sealed = cluster.Seal{}
	}
	return s.keeper.Beat(ctx, b)
}

func (s *slowToNotice) Liveness(
	ctx context.Context, g cluster.GroupID,
) (map[cluster.MemberID]time.Duration, error) {
	if s.restarting.Load() {
		return nil, cluster.ErrUnavailable
	}
	return s.keeper.Liveness(ctx, g)
}

// afterRestart calls restart, and returns the group of n1 just as the next promotion leaves it. If
// there is none, it returns the group a second later.
func (s *slowToNotice) afterRestart(restart func()) cluster.Group {
	s.restarting.Store(true)
	restart()
	before, _ := s.View().GroupOf("n1")
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	s.restarting.Store(false)
	g := before
	for v := range s.Watch(ctx) {
		if g, _ = v.GroupOf("n1"); g.Epoch > before.Epoch {
			break
		}
	}
	return g
}
