//go:build heavy

package scenario

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// acrossARestart sends a write through n2, a replica, or n3, which is no member. The primary n1 is
// killed before it has answered, and leads again with its disk and an empty log in memory. arrives
// tells whether it has got the write.
func acrossARestart(
	t *testing.T, through int, arrives bool, journal int64,
	write func(context.Context, *kv.Node) error,
) (*kv.Node, error) {
	keep := func(_ int, o *kv.Options) { o.JournalBytes = journal }
	c := newCluster(t, 3, onDisk(keep), kvtest.WithCoordinator(cluster.WithAutoFailover(false)))
	primary(t, c, 0)
	follow(t, c, 1, 0)
	time.Sleep(time.Second) // every node learns of the feature level
	n, ctx := c.Node(through), within(t, time.Minute)
	must(t, n.Set(ctx, []byte("k"), []byte("1"))) // so the next write is sent at once
	var held atomic.Bool
	held.Store(true)
	c.Network.Intercept(func(from, _ cluster.NodeID, p transport.Protocol,
		_ *transport.Frame) transport.Verdict {
		if held.Load() && p == "request" && (from == "n1" || !arrives) {
			return transport.Break
		}
		return transport.Pass
	})
	done := make(chan error, 1)
	go func() { done <- write(ctx, n) }()
	time.Sleep(100 * time.Millisecond)
	must(t, c.Node(0).Set(ctx, []byte("other"), nil)) // the log goes on behind the position
	if got, _ := c.Node(0).Get(ctx, []byte("k")); (string(got) == "2") != arrives {
		t.Fatalf("the primary holds %q", got)
	}
	c.Kill(0)
	held.Store(false)
	c.Restart(0)
	return c.Node(0), <-done
}

func TestWritesOutlastARestart(t *testing.T) {
	testkit.Slow(t)
	k := []byte("k")
	add := func(ctx context.Context, n *kv.Node) error {
		sum, err := n.Add(ctx, k, 1)
		if err == nil && sum != 2 {
			return errors.New("wrong sum")
		}
		return err
	}
	swap := func(ctx context.Context, n *kv.Node) error {
		return n.CompareAndSet(ctx, k, []byte("1"), []byte("2"))
	}
	for name, test := range map[string]struct {
		write   func(context.Context, *kv.Node) error
		through int
		arrives bool
		journal int64
		want    error
	}{
		"an Add that has happened":          {add, 2, true, -1, nil},
		"a write that has not happened":     {swap, 2, false, -1, nil},
		"a write in the sender's log":       {swap, 1, true, -1, nil},
		"a write that is in no log at hand": {swap, 2, true, -1, kv.ErrUnconfirmed},
		"a write in the primary's journal":  {swap, 2, true, 0, nil},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				p, err := acrossARestart(t, test.through, test.arrives, test.journal, test.write)
				got, _ := p.Get(t.Context(), k, kv.Linearizable())
				if !errors.Is(err, test.want) || string(got) != "2" {
					t.Errorf("got %v and %q, want %v and 2", err, got, test.want)
				}
			})
		})
	}
}

// With automatic failover, a replica that has kept its log takes over, however soon the primary is
// back. So it can tell whether a write has happened.
func TestWritesOutlastAQuickRestart(t *testing.T) {
	testkit.Slow(t)
	for _, test := range []struct {
		members, through int // n4 is no member
		replicated       bool
		inSync           int // after the failover
	}{
		{3, 3, true, 3}, {3, 3, false, 2}, {3, 1, false, 2}, {2, 3, false, 2},
	} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				coord := newSlowToNotice()
				c := kvtest.NewCluster(t, 4, onDisk(), coord.option())
				primary(t, c, 0)
				for i := 1; i < test.members; i++ {
					follow(t, c, i, 0)
				}
				time.Sleep(time.Second) // every node learns of the feature level
				n, k, ctx := c.Node(test.through), []byte("k"), within(t, time.Minute)
				must(t, n.Set(ctx, k, []byte("1")))
				c.Network.Intercept(func(from, _ cluster.NodeID, p transport.Protocol,
					_ *transport.Frame) transport.Verdict {
					if from == "n1" && (p == "request" || !test.replicated) {
						return transport.Break
					}
					return transport.Pass
				})
				done := make(chan error, 1)
				go func() { done <- n.CompareAndSet(ctx, k, []byte("1"), []byte("2")) }()
				time.Sleep(100 * time.Millisecond)
				if got, _ := c.Node(0).Get(ctx, k, kv.Stale(time.Minute)); string(got) != "2" {
					t.Fatalf("the primary holds %q", got)
				}
				g := coord.afterRestart(func() { c.Kill(0); c.Restart(0) })
				if len(g.InSync()) != test.inSync {
					t.Errorf("%v are in sync, want %d", g.InSync(), test.inSync)
				}
				c.Network.Intercept(nil)
				err := <-done
				if got, _ := n.Get(ctx, k, kv.Linearizable()); err != nil || string(got) != "2" {
					t.Errorf("got %v and %q, want nil and 2", err, got)
				}
			})
		})
	}
}

// The former primary stays in sync with a write that its successor lacks. If it leads again before
// it has dropped that write, the write has happened after all. The successor's log is empty, so
// it has no record whose acknowledgement it could wait for.
func TestRepeatedWriteIsNotRefusedWhileItCanReturn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := testcluster.NewGroup(t, 2, kvtest.WithCoordinator(cluster.WithAutoFailover(false)))
		n, k, ctx := c.Node(0), []byte("k"), within(t, time.Minute)
		c.Network.Intercept(func(_, _ cluster.NodeID, p transport.Protocol,
			_ *transport.Frame) transport.Verdict {
			if p == "replicate" {
				return transport.Break
			}
			return transport.Pass
		})
		must(t, n.Set(ctx, k, []byte("1"), kv.AckLocal()))
		done := make(chan error, 1)
		go func() { done <- n.CompareAndSet(ctx, k, []byte("1"), []byte("2")) }()
		time.Sleep(time.Millisecond)
		_, err := c.Node(1).Failover(ctx, kv.FailoverOptions{})
		must(t, err)
		time.Sleep(100 * time.Millisecond)
		c.Kill(1)
		_, err = n.Failover(ctx, kv.FailoverOptions{})
		must(t, err)
		c.WaitState(0, replica.Primary)
		err = <-done
		if got, _ := n.Get(ctx, k, kv.Linearizable()); err != nil || string(got) != "2" {
			t.Errorf("got %v and %q, want nil and 2", err, got)
		}
	})
}
