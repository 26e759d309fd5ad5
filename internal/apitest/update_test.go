package apitest

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
)

func TestUpdate(t *testing.T) {
	hereAndThere(t, func(t *testing.T, ctx context.Context, n *kv.Node) {
		k, runs := []byte("k"), 0
		v, err := n.Update(ctx, k, func(old kv.Item, b *kv.Batch) error {
			if runs++; old.Exists() != (runs > 1) || b.Len() != 0 {
				t.Errorf("run %d gets %+v and %d operations", runs, old, b.Len())
			}
			if runs == 1 {
				must(t, n.Set(ctx, k, []byte("1"))) // another writer is faster
			}
			b.Set(k, append(old.Value, '0'))
			b.Add([]byte("{k}changes"), 1)
			return nil
		})
		must(t, err)
		seen, err := n.Update(ctx, k, func(kv.Item, *kv.Batch) error { return nil })
		if seen != v || err != nil {
			t.Errorf("an empty batch: %v, %v; want %v", seen, err, v)
		}
		wantRefusal(t, errorOf(n.Update(ctx, k, func(_ kv.Item, b *kv.Batch) error {
			b.Delete(k)
			return errPlanned
		})), errPlanned)
		wantRefusal(t, errorOf(n.Update(ctx, k, func(_ kv.Item, b *kv.Batch) error {
			b.Set(k, nil, kv.IfAbsent())
			return nil
		})), kv.ErrConflict)
		wantSum(t, n, "k", 0, 10)
		wantSum(t, n, "{k}changes", 0, 1)
	})
}

// Updates of one key take turns, so the work grows with their number and not with its square. A
// function that hangs or panics does not keep the turn.
func TestUpdatesTakeTurns(t *testing.T) {
	hereAndThere(t, func(t *testing.T, ctx context.Context, n *kv.Node) {
		const callers = 50
		var runs atomic.Int64
		update := func(work func(run int64)) {
			defer func() { _ = recover() }()
			if _, err := n.Update(ctx, []byte("k"), func(old kv.Item, b *kv.Batch) error {
				time.Sleep(time.Millisecond)
				work(runs.Add(1))
				b.Add(old.Key, 1)
				return nil
			}); err != nil {
				t.Error(err)
			}
		}
		var wg sync.WaitGroup
		for range callers {
			wg.Go(func() {
				update(func(run int64) {
					switch run {
					case callers + 1:
						panic("planned")
					case 2*callers - 2:
						time.Sleep(time.Minute)
					}
				})
			})
		}
		time.Sleep(2 * time.Second)
		wantSum(t, n, "k", 0, callers-2)
		if wg.Wait(); runs.Load() > 2*callers {
			t.Errorf("%d runs for %d callers", runs.Load(), callers)
		}
	})
}

// At the primary an Update gets through while others keep changing the key. What it reports without
// a write is committed, although it does not wait for that before a write.
func TestUpdateOfABusyKey(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, k := kvtest.NewGroup(t, 2), []byte("k")
		c.Network.Delay("n1", "n2", time.Millisecond)
		n, busy := c.Node(0), within(t, 200*time.Millisecond)
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				for errorOf(n.Add(busy, k, 1)) == nil {
					time.Sleep(10 * time.Microsecond)
				}
			})
			time.Sleep(400 * time.Microsecond)
		}
		_, err := n.Update(busy, k, func(_ kv.Item, b *kv.Batch) error { b.Delete(k); return nil })
		wg.Wait()
		must(t, err)

		runs := 0
		_, err = n.Update(within(t, 100*time.Millisecond), k, func(_ kv.Item, b *kv.Batch) error {
			if runs++; runs > 1 {
				c.Network.Stall("n1", "n2")
				return errPlanned
			}
			must(t, n.Set(t.Context(), k, []byte("makes the first run lose"), kv.AckLocal()))
			wg.Go(func() {
				time.Sleep(time.Millisecond * 3 / 2)
				_ = n.Set(t.Context(), k, []byte("is never committed"), kv.AckLocal())
			})
			b.Delete(k)
			return nil
		})
		if wg.Wait(); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("after %d runs: %v", runs, err)
		}
	})
}
