//go:build heavy

package kvlock

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// crowd is a set of waiters that each hold the lock once.
type crowd struct {
	sync.WaitGroup
	mu     sync.Mutex
	served []int
	size   int
}

// add starts a waiter, and gives it time to arrive. It may fail only if fails is set.
func (c *crowd) add(ctx context.Context, t *testing.T, n *kv.Node, fails bool) {
	i := c.size
	c.size++
	c.Go(func() {
		l, err := Acquire(ctx, n, name, ttl)
		if err != nil {
			if !fails {
				t.Error(err)
			}
			return
		}
		c.mu.Lock()
		c.served = append(c.served, i)
		c.mu.Unlock()
		time.Sleep(20 * latency)
		_ = l.Release(ctx)
	})
	time.Sleep(latency)
}

func (c *crowd) wasServedInOrder(t *testing.T) {
	t.Helper()
	if c.Wait(); !slices.IsSorted(c.served) {
		t.Errorf("the order was %v", c.served)
	}
}

// nothingIsLeft checks the store, and the memory of the nodes.
func nothingIsLeft(t *testing.T, nodes ...*kv.Node) {
	t.Helper()
	for it, err := range nodes[0].Scan(t.Context(), []byte(keyPrefix), kv.Linearizable()) {
		t.Fatalf("%q is left (%v)", it.Key, err)
	}
	for _, n := range nodes {
		if left := len(hook.Attached[lines](n).all); left > 0 {
			t.Errorf("%d lines are left", left)
		}
	}
}

func TestWaitersAreServedInOrder(t *testing.T) {
	inCluster(t, func(t *testing.T, c *kvtest.Cluster) {
		first, ctx := acquire(t, c.Node(primary)), within(t, time.Minute)
		var waiters crowd
		for _, i := range []int{3, 3, 3, 1, 0, 0, 2, 3, 1, 1, 1, 0, 2, 2, 0, 3} {
			waiters.add(ctx, t, c.Node(i), false)
			time.Sleep(10 * latency)
		}
		time.Sleep(2 * maxSeatTTL) // they keep their seats
		is(t, first.Release(ctx), nil)
		waiters.wasServedInOrder(t)
		nothingIsLeft(t, c.Node(0), c.Node(1), c.Node(2), c.Node(3))
	})
}

// The first waiters all come before their node has looked at the store.
func TestBurstKeepsItsPlace(t *testing.T) {
	inCluster(t, func(t *testing.T, c *kvtest.Cluster) {
		first, ctx := acquire(t, c.Node(primary)), within(t, time.Minute)
		c.Network.Stall(id(outsider), id(primary))
		var waiters crowd
		for range 4 {
			waiters.add(ctx, t, c.Node(outsider), false)
		}
		c.Network.Heal()
		for _, i := range []int{follower, follower, outsider} {
			time.Sleep(atOnce)
			waiters.add(ctx, t, c.Node(i), false)
		}
		is(t, first.Release(ctx), nil)
		waiters.wasServedInOrder(t)
	})
}

func TestEachWorkerGetsItsShare(t *testing.T) {
	for _, hold := range []time.Duration{0, 20 * time.Millisecond} {
		inCluster(t, func(t *testing.T, c *kvtest.Cluster) {
			var turns [6]int
			var total atomic.Int64
			var workers sync.WaitGroup
			ctx := within(t, time.Minute)
			for i := range turns {
				workers.Go(func() {
					for total.Load() < 120 {
						l, err := Acquire(ctx, c.Node(i%3), name, ttl)
						if err != nil {
							t.Error(err)
							return
						}
						turns[i]++
						total.Add(1)
						time.Sleep(hold)
						_ = l.Release(ctx)
					}
				})
			}
			workers.Wait()
			t.Logf("turns of %v: %v", hold, turns)
			if 2*len(turns)*slices.Min(turns[:]) < int(total.Load()) {
				t.Error("a worker got less than half of an even share")
			}
		})
	}
}

func requests(c *kvtest.Cluster) (sum uint64) {
	for i := range c.Len() {
		for _, r := range c.Node(i).Requests() {
			sum += r.Count
		}
	}
	return sum
}

// The count includes what all others do while a waiter has its turn. A turn costs a little more if
// it stays on the same node, so the waiters arrive in the same order in both runs.
func TestCostDoesNotGrowWithWaiters(t *testing.T) {
	const turns = 24
	cost := func(waiters int) (each float64) {
		inCluster(t, func(t *testing.T, c *kvtest.Cluster) {
			ctx, cancel := context.WithCancel(within(t, time.Minute))
			var all sync.WaitGroup
			defer all.Wait()
			defer cancel()
			held := make(chan *Lock, waiters)
			arrive := func(i int) {
				all.Go(func() {
					if l, err := Acquire(ctx, c.Node(i%c.Len()), name, ttl); err == nil {
						held <- l
					}
				})
			}
			l := acquire(t, c.Node(primary))
			for i := range waiters {
				arrive(i)
				time.Sleep(latency / 100)
			}
			time.Sleep(atOnce)
			before := requests(c)
			for i := range turns {
				is(t, l.Release(ctx), nil)
				l = <-held
				arrive(waiters + i)
				time.Sleep(200 * latency)
			}
			each = float64(requests(c)-before) / turns
			cancel()
			is(t, l.Release(ctx), nil)
		})
		t.Logf("%d waiters: %.1f requests for each turn", waiters, each)
		return each
	}
	if few, many := cost(10), cost(1000); many > few+0.5 {
		t.Error("the cost grows")
	}
}

func TestDeadWaitersBlockBriefly(t *testing.T) {
	inCluster(t, func(t *testing.T, c *kvtest.Cluster) {
		first, ctx := acquire(t, c.Node(primary)), within(t, time.Minute)
		var waiters crowd
		for range 20 {
			waiters.Go(func() { _, _ = Acquire(ctx, c.Node(outsider), name, time.Hour) })
		}
		time.Sleep(atOnce)
		c.Kill(outsider)
		began := time.Now()
		is(t, first.Release(ctx), nil)
		_, err := TryAcquire(ctx, c.Node(primary), name, ttl) // it does not jump the queue
		is(t, err, ErrHeld)
		next := acquire(t, c.Node(follower))
		tookAtMost(t, began, maxSeatTTL+atOnce)
		is(t, next.Release(ctx), nil)
		waiters.Wait()
		nothingIsLeft(t, c.Node(primary), c.Node(follower))
	})
}

// The waiter gives up at each moment at which it takes its seat.
func TestCancelledWaiterLeavesAtOnce(t *testing.T) {
	everywhere(t, func(t *testing.T, c *kvtest.Cluster, i int) {
		for d := time.Duration(0); d < 10*latency; d += latency / 2 {
			first := acquire(t, c.Node(primary))
			var waiters crowd
			waiters.add(within(t, d), t, c.Node(i), true)
			waiters.add(within(t, time.Minute), t, c.Node(2), false)
			time.Sleep(atOnce)
			began := time.Now()
			is(t, first.Release(t.Context()), nil)
			waiters.Wait()
			tookAtMost(t, began, 2*atOnce)
			nothingIsLeft(t, c.Node(primary), c.Node(i))
		}
	})
}

// Tickets of other nodes stand in the seats. They are from an hour ago, or from a clock that is an
// hour ahead.
func TestAllSeatsAreTaken(t *testing.T) {
	alone(t, func(t *testing.T, n *kv.Node) {
		k, ctx := seek(t, n).keys, within(t, time.Minute)
		fill := func(d time.Duration) {
			for i := range numSeats {
				is(t, n.Set(ctx, k.seat(i), newTicket(time.Now().Add(d).UnixMicro())), nil)
			}
		}
		first := acquire(t, n)
		fill(-time.Hour)
		var waiters crowd
		waiters.add(ctx, t, n, false)
		is(t, first.Release(ctx), nil)
		time.Sleep(ttl)
		isFree(t, n) // it waits for those ahead, although it has no seat
		is(t, n.Set(ctx, k.lock, nil), nil)
		fill(time.Hour)
		time.Sleep(maxSeatTTL / 2)
		sc, err := seek(t, n).look(ctx)
		is(t, err, nil)
		if !slices.ContainsFunc(sc.seats, func(it kv.Item) bool { return !it.ExpiresAt.IsZero() }) {
			t.Error("the waiter has not taken the seat of a later one")
		}
		is(t, n.Delete(ctx, k.lock), nil)
		waiters.Wait()
	})
}

func TestSlowClockJumpsNoQueue(t *testing.T) {
	alone(t, func(t *testing.T, n *kv.Node) {
		early := newTicket(time.Now().Add(time.Hour).UnixMicro())
		is(t, n.Set(t.Context(), seek(t, n).keys.seat(0), early), nil)
		var waiters crowd
		waiters.add(within(t, ttl), t, n, true)
		waiters.add(within(t, 2*ttl), t, n, true) // it comes after the first look
		if waiters.Wait(); len(waiters.served) > 0 {
			t.Errorf("the waiters %v have jumped the queue", waiters.served)
		}
	})
}

func TestReleasedLocksLeaveNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Tombstones would stay up to their own limit, which a thousand locks do not reach.
		n, err := kv.Open(t.Context(), kv.Options{TombstoneBytes: 32 << 10})
		is(t, err, nil)
		defer n.Close()
		used := 0
		sizeAfter := func(locks int) kv.Status {
			for ; used < locks; used++ {
				l, err := TryAcquire(t.Context(), n, fmt.Sprintf("order-%07d", used), ttl)
				is(t, err, nil)
				is(t, l.Release(t.Context()), nil)
				if used%1000 == 0 {
					time.Sleep(10 * time.Millisecond) // the store tidies up
				}
			}
			time.Sleep(time.Minute)
			s := n.Status()
			t.Logf("%d locks: %d keys, %d receipts, %d live bytes, %d of memory",
				locks, s.Keys, s.Receipts, s.LiveBytes, s.Memory)
			return s
		}
		few, many := sizeAfter(1000), sizeAfter(testkit.BySize(2000, 3000, 1_000_000))
		if many.Keys+many.Receipts > 0 || many.LiveBytes > few.LiveBytes*5/4 {
			t.Error("the store has grown")
		}
	})
}

func TestExpiredLockLeavesNothing(t *testing.T) {
	inCluster(t, func(t *testing.T, c *kvtest.Cluster) {
		acquire(t, c.Node(outsider))
		c.Kill(outsider)
		time.Sleep(ttl + time.Second)
		nothingIsLeft(t, c.Node(primary))
	})
}

func TestLockLastsInAFullStore(t *testing.T) {
	for engine, dir := range map[string]string{"memory": "", "disk": t.TempDir()} {
		t.Run(engine, func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) {
				ctx := within(t, time.Hour)
				n, err := kv.Open(ctx, kv.Options{Dir: dir, MaxMemory: 1 << 20})
				is(t, err, nil)
				defer n.Close()
				l, err := Acquire(ctx, n, name, time.Second)
				is(t, err, nil)
				job, err := Acquire(ctx, n, "job", time.Second)
				is(t, err, nil)
				for i, size := 0, 16<<10; size > 0; i++ {
					if err := n.Set(ctx, fmt.Append(nil, i), make([]byte, size)); err != nil {
						is(t, err, kv.ErrFull)
						size /= 4
					}
				}
				time.Sleep(3 * time.Second)
				is(t, context.Cause(l.Context()), nil)
				other := retired(l.claim.value, time.Second) // only the same value needs no room
				is(t, n.CompareAndSet(ctx, l.claim.keys.lock, l.claim.value, other, kv.TTL(ttl)),
					kv.ErrFull)
				is(t, job.ReleaseAt(ctx, time.Now().Add(5*time.Second)), nil)
				is(t, job.Release(ctx), nil)
				is(t, l.Release(ctx), nil)
				_, err = TryAcquire(ctx, n, "job", time.Second) // must not shorten it to its TTL
				is(t, err, ErrHeld)
				time.Sleep(4 * time.Second)
				_, err = TryAcquire(ctx, n, "job", time.Second)
				is(t, err, ErrHeld)
				time.Sleep(2 * time.Second)
				_, err = Holder(ctx, n, "job")
				is(t, err, kv.ErrNotFound)
			})
		})
	}
}

func FuzzValues(f *testing.F) {
	f.Add(heldValue("id", 7, time.Unix(1, 0), "a node"), []byte("3"))
	f.Add([]byte(newTicket(1<<62-1)), []byte("x"))
	f.Fuzz(func(t *testing.T, value, counter []byte) {
		if info := describe(value, counter); !info.Held && info != (Info{}) {
			t.Errorf("nobody is %+v", info)
		}
		if a := ticket(value).arrival(); a < 0 || !newTicket(a+1).after(newTicket(a)) {
			t.Errorf("nothing comes after the arrival %d", a)
		}
	})
}
