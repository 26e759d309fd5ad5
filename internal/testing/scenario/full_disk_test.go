//go:build heavy

package scenario

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// Some calls delete on the side. Without room for that they are refused, and the node goes on.
func TestDeletionsOnTheSideNeedRoom(t *testing.T) {
	slot := cluster.KeySlot([]byte("a"))
	outdated := cluster.Slots(slot, slot)
	for name, call := range map[string]func(*testing.T, *kv.Node) error{
		"a refused write finds an expired key": func(t *testing.T, n *kv.Node) error {
			return n.Expire(t.Context(), []byte("ttl"), time.Minute)
		},
		"an assignment clears outdated keys": func(t *testing.T, n *kv.Node) error {
			_, err := n.AssignSlots(tc.Within(t, time.Minute), outdated)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) {
				const size = 1 << 40
				var used atomic.Int64
				disk := kvtest.WithOptions(func(_ int, o *kv.Options) {
					tc.SetFree(o, func() (int64, error) { return size - used.Load(), nil })
				})
				c := kvtest.NewCluster(t, 2, kvtest.OnDisk(), disk)
				n, ctx := tc.Primary(t, c, 0), t.Context()
				tc.Must(t, n.Set(ctx, []byte("a"), nil))
				tc.Must(t, n.ReleaseSlots(ctx, outdated))
				time.Sleep(time.Second)
				_, err := c.Node(1).AssignSlots(ctx, outdated)
				tc.Must(t, err)
				tc.Must(t, c.Node(1).ReleaseSlots(ctx, outdated))
				tc.Must(t, n.Set(ctx, []byte("ttl"), nil, kv.TTL(20*time.Second)))

				used.Store(size - 50<<20)
				time.Sleep(30 * time.Second)
				err = call(t, n)
				time.Sleep(time.Second)
				if s := n.Status(); s.State != replica.Primary || !errors.Is(err, kv.ErrFull) {
					t.Errorf("the node is %v after %v; want a primary, and ErrFull", s.State, err)
				}
			})
		})
	}
}

// A primary that cannot append the deletion of an expired entry goes on showing it (rule 1.8).
func TestReadsOnAFullDisk(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		var free atomic.Int64
		free.Store(1 << 40)
		disk := kvtest.WithOptions(func(_ int, o *kv.Options) {
			tc.SetFree(o, func() (int64, error) { return free.Load(), nil })
		})
		n, ctx := kvtest.NewGroup(t, 1, kvtest.OnDisk(), disk).Node(0), t.Context()
		keys := [][]byte{[]byte("k-ttl"), []byte("k")}
		tc.Must(t, n.Set(ctx, keys[0], nil, kv.TTL(3*time.Second)))
		tc.Must(t, n.Set(ctx, keys[1], nil))
		read := func(want int) {
			t.Helper()
			time.Sleep(5 * time.Second)
			_, err := n.Get(ctx, keys[0], kv.Linearizable())
			if want == 2 && err != nil || want == 1 && !errors.Is(err, kv.ErrNotFound) {
				t.Errorf("Get: %v", err)
			}
			if items, err := n.GetMany(ctx, keys); err != nil || items[0].Exists() != (want == 2) {
				t.Errorf("GetMany: %v, %v", items, err)
			}
			if got, err := n.Count(ctx, []byte("k")); got != want || err != nil {
				t.Errorf("Count: %d, %v; want %d", got, err, want)
			}
			if got := tc.Dump(t, n); len(got) != want {
				t.Errorf("Scan: %v, want %d entries", got, want)
			}
		}
		free.Store(50 << 20)
		read(2)
		free.Store(240 << 20) // too little for Delete, but enough for expiry
		read(1)
	})
}
