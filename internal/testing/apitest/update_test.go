//go:build heavy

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

func TestUpdateBesideARivalAtThePrimary(t *testing.T) {
	for name, rival := range map[string]counter{"Update": countByUpdate, "Add": countByAdd} {
		bubble(t, func(t *testing.T) {
			c, k := kvtest.NewGroup(t, 2), []byte("k")
			c.Network.Delay("n1", "n2", time.Millisecond)
			thinks := func(ctx context.Context, n *kv.Node, key []byte) (int64, error) {
				return 0, errorOf(n.Update(ctx, key, func(old kv.Item, b *kv.Batch) error {
					time.Sleep(100 * time.Microsecond)
					b.Set(key, plusOne(old.Value))
					return nil
				}))
			}
			var done [2]int64
			var wg sync.WaitGroup
			ctx, end := within(t, 5*time.Second), time.Now().Add(time.Second)
			for i, count := range []counter{rival, thinks} {
				wg.Go(func() {
					for ; time.Now().Before(end); done[i]++ {
						if _, err := count(ctx, c.Node(i), k); err != nil {
							t.Error(err)
						}
					}
				})
			}
			wg.Wait()
			wantSum(t, c.Node(0), "k", 0, done[0]+done[1])
			if t.Logf("beside %s: %v", name, done); done[1] < done[0]/10 {
				t.Errorf("the replica has %d Updates, the rival %d", done[1], done[0])
			}
		})
	}
}

// However a run with the lock ends, the next writer does not wait for it.
func TestUpdateGivesItsLockBack(t *testing.T) {
	hereAndThere(t, func(t *testing.T, ctx context.Context, n *kv.Node) {
		k := []byte("k")
		for name, c := range map[string]struct {
			fill func(*kv.Batch) error
			want error
		}{
			"empty": {func(*kv.Batch) error { return nil }, nil},
			"error": {func(*kv.Batch) error { return errPlanned }, errPlanned},
			"condition": {func(b *kv.Batch) error { b.Delete(k, kv.IfExists()); return nil },
				kv.ErrConflict},
			"other slot": {func(b *kv.Batch) error { b.Set([]byte("j"), nil); return nil },
				kv.ErrInvalid},
		} {
			began, runs := time.Now(), 0
			_, err := n.Update(ctx, k, func(old kv.Item, b *kv.Batch) error {
				switch runs++; runs { // the first two lose
				case 1:
					b.Delete(k)
					return n.Set(ctx, k, nil)
				case 2:
					b.Delete(k)
					return n.Delete(ctx, k)
				}
				if old.Value != nil || string(old.Key) != "k" {
					t.Errorf("%s: the absent key is %+v", name, old)
				}
				return c.fill(b)
			})
			if must(t, n.Set(ctx, k, nil)); !errors.Is(err, c.want) || time.Since(began) > 0 {
				t.Errorf("%s: %v, and the next write after %v", name, err, time.Since(began))
			}
		}
	})
}

// A caller that leaves while it waits for the lock must not get it afterwards.
func TestUpdateLeavesTheQueue(t *testing.T) {
	for i, name := range []string{"at the primary", "forwarded"} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) { leaveTheQueue(t, i) })
		})
	}
}

func leaveTheQueue(t *testing.T, node int) {
	c := kvtest.NewGroup(t, 2)
	c.Network.Delay("n1", "n2", time.Millisecond)
	p, n := c.Node(0), c.Node(node)
	ctx := within(t, time.Hour)
	k := []byte("k")
	began := time.Now()
	lock := make(chan struct{})
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		tries := 0
		_ = p.Transact(ctx, func(tx *kv.Tx) error {
			tries++
			if tries == 3 { // this run locks, between the Update's second write and its third read
				<-lock
				time.Sleep(time.Millisecond * 3 / 2)
			}
			_, _ = tx.Get(k)
			tx.Delete(k)
			if tries < 3 {
				return p.Set(ctx, k, nil)
			}
			time.Sleep(200 * time.Millisecond)
			return nil
		})
	})
	time.Sleep(30 * time.Millisecond)
	short, leave := context.WithCancel(ctx) // the primary would know a deadline
	defer time.AfterFunc(100*time.Millisecond, leave).Stop()
	runs := 0
	_, err := n.Update(short, k, func(_ kv.Item, b *kv.Batch) error {
		runs++
		if runs == 2 {
			close(lock)
		}
		b.Delete(k)
		return p.Set(ctx, k, nil, kv.AckLocal())
	})
	if !errors.Is(err, context.Canceled) || errors.Is(err, kv.ErrUnconfirmed) || runs != 2 {
		t.Errorf("after %d runs: %v", runs, err)
	}
	must(t, n.Set(ctx, k, nil))
	if took := time.Since(began); took > 300*time.Millisecond {
		t.Errorf("the next write has come through after %v", took)
	}
}

// A slow function stalls writers twice. Its Update then goes on without the lock.
func TestSlowUpdate(t *testing.T) {
	hereAndThere(t, func(t *testing.T, ctx context.Context, n *kv.Node) {
		k, runs, began := []byte("k"), 0, time.Now()
		_, err := n.Update(ctx, k, func(_ kv.Item, b *kv.Batch) error {
			b.Delete(k)
			if runs++; runs == 7 {
				return nil
			}
			time.Sleep(time.Millisecond) // makes the other writer the younger one
			return n.Set(ctx, k, nil)    // waits for the lock, and breaks it
		})
		if took := time.Since(began); err != nil || runs != 7 || took/time.Second != 2 {
			t.Errorf("%v after %d runs and %v", err, runs, took)
		}
	})
}

// An Update at the primary gets through while others keep changing the key. Its function sees only
// what is committed.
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
			runs++
			must(t, n.Set(t.Context(), k, []byte("makes the first run lose"), kv.AckLocal()))
			wg.Go(func() {
				time.Sleep(time.Millisecond * 3 / 2)
				_ = n.Set(t.Context(), k, []byte("is never committed"), kv.AckLocal())
				time.Sleep(time.Millisecond * 3 / 4)
				c.Network.Stall("n1", "n2")
			})
			b.Delete(k)
			return nil
		})
		wg.Wait()
		if !errors.Is(err, context.DeadlineExceeded) || runs != 1 {
			t.Errorf("after %d runs: %v", runs, err)
		}
	})
}
