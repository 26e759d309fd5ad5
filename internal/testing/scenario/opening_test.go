//go:build heavy

package scenario

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// leaseless is a coordinator that grants no lease while on is set.
type leaseless struct {
	cluster.Coordinator
	cluster.Keeper
	on atomic.Bool
}

func (c *leaseless) Beat(ctx context.Context, b cluster.Beat) (cluster.Grant, error) {
	b.WantLease = b.WantLease && !c.on.Load()
	return c.Keeper.Beat(ctx, b)
}

// A node dies after it has opened a group and before it has begun to lead it. The next process
// knows which of the earlier data counts in that group. It drops the rest, and serves.
func TestOpeningSurvivesARestart(t *testing.T) {
	for name, wantOld := range map[string]bool{"complete": true, "outdated": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx := within(t, time.Hour)
				memory := cluster.NewMemory()
				defer memory.Close()
				co := &leaseless{Coordinator: memory, Keeper: memory.(cluster.Keeper)}
				network, dir := transport.NewNetwork(), t.TempDir()
				open := func(id, dir string) *kv.Node {
					n, err := kv.Open(ctx, kv.Options{ID: id, Dir: dir, Sync: kv.SyncNever, Transport: network.Node(cluster.NodeID(id)), Coordinator: co})
					must(t, err)
					return n
				}
				lead := func(n *kv.Node) {
					t.Helper()
					_, err := n.AssignSlots(ctx, cluster.AllSlots())
					must(t, err)
				}
				n := open("n1", dir)
				lead(n)
				must(t, n.Set(ctx, []byte("old"), []byte("1")))
				abandon(t, n)
				if !wantOld {
					other := open("n2", "")
					lead(other)
					abandon(t, other)
					must(t, other.Close())
				}
				co.on.Store(true)
				if _, err := n.AssignSlots(within(t, time.Second), cluster.AllSlots()); !errors.Is(err, kv.ErrUnconfirmed) {
					t.Fatalf("without a lease: %v, want ErrUnconfirmed", err)
				}
				must(t, n.Close())
				co.on.Store(false)
				n = open("n1", dir)
				defer n.Close()
				if err := n.Wait(within(t, time.Minute), func(s kv.Status) bool { return s.State == replica.Primary }); err != nil {
					t.Fatalf("the node is %v, want Primary: %v", n.Status().State, n.Status().Reason)
				}
				v, err := n.Get(ctx, []byte("old"))
				if string(v) == "1" != wantOld || errors.Is(err, kv.ErrNotFound) == wantOld {
					t.Errorf("old holds %q, %v; it should have its value: %v", v, err, wantOld)
				}
				must(t, n.Set(ctx, []byte("new"), []byte("1")))
			})
		})
	}
}
