//go:build heavy

package apitest

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// setMany sets keys with a prefix in one batch, and returns them.
func setMany(t *testing.T, n *kv.Node, prefix string, count int, opts ...kv.WriteOption) [][]byte {
	t.Helper()
	var b kv.Batch
	keys := make([][]byte, count)
	for i := range keys {
		keys[i] = key(prefix, i)
		b.Set(keys[i], []byte("v"), opts...)
	}
	_, err := n.Write(t.Context(), &b)
	must(t, err)
	return keys
}

// gives returns a check of what Count or DeletePrefix return.
func gives(t *testing.T, want int, wantErr error) func(int, error) {
	return func(got int, err error) {
		t.Helper()
		if got != want || !errors.Is(err, wantErr) {
			t.Errorf("%d, %v; want %d, %v", got, err, want, wantErr)
		}
	}
}

// existing returns how many keys GetMany finds.
func existing(items []kv.Item, err error) (int, error) {
	return len(slices.DeleteFunc(items, func(it kv.Item) bool { return !it.Exists() })), err
}

func TestManyRefusals(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx, k := kvtest.NewGroup(t, 2), t.Context(), []byte("k")
		n, long := c.Node(1), make([]byte, 32<<10+1)
		keys := setMany(t, n, "k", 3)
		invalid, tooLarge := gives(t, 0, kv.ErrInvalid), gives(t, 0, kv.ErrTooLarge)
		invalid(n.DeletePrefix(ctx, nil))
		invalid(n.DeletePrefix(ctx, k, kv.Stale(time.Hour)))
		invalid(n.DeletePrefix(ctx, k, kv.AtLeast(kv.Version{})))
		invalid(n.DeletePrefix(ctx, k, kv.EarlierData()))
		invalid(n.DeletePrefix(ctx, k, kv.Between(nil, nil), kv.Between(nil, []byte{})))
		invalid(n.Count(ctx, k, kv.Between(nil, long)))
		invalid(existing(n.GetMany(ctx, keys, kv.Linearizable(), kv.Stale(time.Hour))))
		gives(t, 0, nil)(n.DeletePrefix(ctx, k, kv.Between(nil, []byte{})))
		gives(t, 0, kv.ErrEmptyKey)(existing(n.GetMany(ctx, [][]byte{k, nil})))
		tooLarge(existing(n.GetMany(ctx, [][]byte{long})))
		tooLarge(existing(n.GetMany(ctx, slices.Repeat(keys[:1], 8193))))
		gives(t, 8192, nil)(existing(n.GetMany(ctx, slices.Repeat(keys[:1], 8192))))
		copy(long, "{t}")
		tooLarge(existing(n.GetMany(ctx, slices.Repeat([][]byte{long[:32<<10]}, 2049))))
		must(t, n.Set(ctx, k, long))
		tooLarge(existing(n.GetMany(ctx, slices.Repeat([][]byte{k}, 2048))))

		synctest.Wait() // a replica answers only when it has the view that its primary has
		var moved *kv.MovedError
		if _, err := n.DeletePrefix(ctx, k, kv.LocalOnly()); !errors.As(err, &moved) {
			t.Errorf("DeletePrefix at a replica: %v", err)
		}
		gives(t, 4, nil)(n.Count(ctx, k, kv.LocalOnly(), kv.Stale(time.Hour)))
		slot := cluster.KeySlot(keys[1])
		must(t, c.Node(0).ReleaseSlots(ctx, cluster.Slots(slot, slot)))
		settle(t, c)
		gives(t, 0, kv.ErrNoOwner)(existing(n.GetMany(ctx, keys)))
		gives(t, 0, kv.ErrNoOwner)(n.Count(ctx, k))
		gives(t, 3, nil)(existing(n.GetMany(ctx, keys, kv.EarlierData())))
		must(t, n.Close())
		gives(t, 0, kv.ErrClosed)(existing(n.GetMany(ctx, keys)))
		gives(t, 0, kv.ErrClosed)(n.DeletePrefix(ctx, k))
	})
}

// The largest answer, with the most keys, fits into a frame.
func TestGetManyOfTheLargestSize(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n, k := kvtest.NewGroup(t, 2).Node(1), []byte("k")
		must(t, n.Set(t.Context(), k, make([]byte, 8<<10)))
		gives(t, 8192, nil)(existing(n.GetMany(t.Context(), slices.Repeat([][]byte{k}, 8192))))
	})
}

func TestGetManySeesWholeBatches(t *testing.T) {
	onBothEngines(t, func(t *testing.T, opts ...kvtest.Option) {
		c := kvtest.NewGroup(t, 2, opts...)
		keys := setMany(t, c.Node(0), "k", 20)
		synctest.Wait() // a replica answers only when it has the view that its primary has
		var readers atomic.Int32
		var wg sync.WaitGroup
		defer wg.Wait()
		read := func(n *kv.Node, opts ...kv.ReadOption) {
			readers.Add(1)
			wg.Go(func() {
				defer readers.Add(-1)
				for range 200 {
					got, err := n.GetMany(t.Context(), keys, opts...)
					other := func(it kv.Item) bool { return it.Version != got[0].Version }
					if err != nil || slices.ContainsFunc(got, other) {
						t.Errorf("%v, %v", got, err)
						return
					}
				}
			})
		}
		read(c.Node(0))
		read(c.Node(1), kv.Linearizable())
		read(c.Node(1), kv.Stale(time.Hour), kv.LocalOnly())
		for i := 0; i < 500 && readers.Load() > 0; i++ {
			setMany(t, c.Node(0), "k", 20)
		}
	})
}

// What a call has left out because it has expired is deleted on the replica too.
func TestManyLogWhatHasExpired(t *testing.T) {
	onBothEngines(t, func(t *testing.T, opts ...kvtest.Option) {
		c, ctx := kvtest.NewGroup(t, 2, opts...), t.Context()
		n := c.Node(1)
		setMany(t, n, "{t}stays", 1100)
		for _, count := range []int{3, 300} {
			setMany(t, n, "{t}goes", count, kv.TTL(time.Millisecond))
			keys := setMany(t, n, "k", 3, kv.TTL(time.Millisecond))
			time.Sleep(time.Millisecond)
			gives(t, 1100, nil)(n.Count(ctx, []byte("{t}"), kv.Linearizable()))
			gives(t, 0, nil)(existing(n.GetMany(ctx, keys, kv.Linearizable())))
			gives(t, 1100, nil)(n.Count(ctx, nil, kv.EarlierData()))
		}
	})
}

func TestDeletePrefixOfLongKeys(t *testing.T) {
	onBothEngines(t, func(t *testing.T, opts ...kvtest.Option) {
		c := newCluster(t, 2, opts...)
		p := primary(t, c, 0)
		for _, prefix := range []string{"k", "{t}"} {
			fill(t, p, prefix+strings.Repeat("x", 32_700), 34, 1)
			gives(t, 34, nil)(c.Node(1).DeletePrefix(t.Context(), []byte(prefix)))
		}
		gives(t, 0, nil)(p.Count(t.Context(), nil))
	})
}

// A deletion that a failover could still undo is not taken for done.
func TestManyWaitForDeletionsOfOthers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 2)
		p := c.Node(0)
		keys := setMany(t, p, "k", 1)
		c.Network.Hang("n1", "n2")
		defer c.Network.Heal()
		must(t, p.Delete(t.Context(), keys[0], kv.AckLocal()))
		late := gives(t, 0, context.DeadlineExceeded)
		late(p.DeletePrefix(within(t, time.Millisecond), []byte("k")))
		late(p.Count(within(t, time.Millisecond), nil, kv.Linearizable()))
		late(existing(p.GetMany(within(t, time.Millisecond), keys, kv.Linearizable())))
	})
}

// Each round trip takes 2 ms, so the primary dies while all calls are under way.
func TestManyAcrossAFailover(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := kvtest.NewGroup(t, 3), t.Context()
		n := c.Node(2)
		keys := setMany(t, n, "{stays}", 1500)
		setMany(t, n, "{goes}", 5000)
		c.Network.Delay("n1", "n3", time.Millisecond)
		var wg sync.WaitGroup
		wg.Go(func() {
			got := scanItems(t, n, "{stays}", kv.Reverse())
			slices.Reverse(got)
			same := func(it kv.Item, k []byte) bool { return bytes.Equal(it.Key, k) }
			if !slices.EqualFunc(got, keys, same) {
				t.Errorf("the scan has yielded %d keys, or in another order", len(got))
			}
		})
		wg.Go(func() {
			gives(t, 5000, nil)(n.DeletePrefix(ctx, []byte("{goes}")))
			gives(t, 0, nil)(n.Count(ctx, []byte("{goes}")))
		})
		time.Sleep(6500 * time.Microsecond)
		wg.Go(func() { gives(t, 1500, nil)(n.Count(ctx, []byte("{stays}"))) })
		wg.Go(func() { gives(t, 1500, nil)(existing(n.GetMany(ctx, keys))) })
		synctest.Wait()
		c.Kill(0)
		wg.Wait()
		gives(t, 1500, nil)(n.Count(ctx, nil))
	})
}

// A slot goes to another group between the scan and the batch.
func TestDeletePrefixWhileASlotMoves(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := newCluster(t, 3), t.Context()
		p, n := primary(t, c, 0), c.Node(2)
		slot := cluster.KeySlot(setMany(t, n, "k", 10)[0])
		c.Network.Delay("n1", "n3", 50*time.Millisecond)
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() {
			gives(t, 10, nil)(n.DeletePrefix(ctx, []byte("k")))
			gives(t, 0, nil)(n.Count(ctx, nil))
		})
		time.Sleep(51 * time.Millisecond)
		must(t, p.ReleaseSlots(ctx, cluster.Slots(slot, slot)))
		_, err := c.Node(1).AssignSlots(ctx, cluster.Slots(slot, slot))
		must(t, err)
	})
}

func TestKeysOnlySendsNoValues(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 2)
		fill(t, c.Node(0), "k", 1, 1000)
		onRequestFrames(c, "n1", func(f *transport.Frame) {
			if len(f.Body) >= 1000 {
				t.Errorf("an answer of %d bytes", len(f.Body))
			}
		})
		gives(t, 1, nil)(len(scanItems(t, c.Node(1), "k", kv.KeysOnly())), nil)
		gives(t, 1, nil)(c.Node(1).DeletePrefix(t.Context(), []byte("k")))
	})
}

// onRequestFrames calls see with each request or answer that a node sends.
func onRequestFrames(c *kvtest.Cluster, of cluster.NodeID, see func(*transport.Frame)) {
	c.Network.Intercept(func(
		from, _ cluster.NodeID, p transport.Protocol, f *transport.Frame,
	) transport.Verdict {
		if from == of && p == "request" {
			see(f)
		}
		return transport.Pass
	})
}
