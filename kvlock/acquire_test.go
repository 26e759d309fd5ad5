//go:build heavy

package kvlock

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

func TestBadArguments(t *testing.T) {
	alone(t, func(t *testing.T, n *kv.Node) {
		for _, c := range []struct {
			node *kv.Node
			name string
			ttl  time.Duration
			want error
		}{
			{nil, name, ttl, kv.ErrInvalid},
			{n, "", ttl, kv.ErrInvalid},
			{n, name, time.Second - 1, kv.ErrInvalid},
			{n, strings.Repeat("n", maxName+1), ttl, kv.ErrTooLarge},
		} {
			_, err := Acquire(t.Context(), c.node, c.name, c.ttl)
			is(t, err, c.want)
			_, err = TryAcquire(t.Context(), c.node, c.name, c.ttl)
			is(t, err, c.want)
			is(t, Lead(t.Context(), c.node, c.name, c.ttl, untilTheEnd), c.want)
		}
		is(t, Lead(t.Context(), n, name, ttl, nil), kv.ErrInvalid)
	})
}

func TestDamagedCounter(t *testing.T) {
	alone(t, func(t *testing.T, n *kv.Node) {
		for value, want := range map[string]error{
			"": kv.ErrNotInteger, "-1": kv.ErrNotInteger, "18446744073709551615": kv.ErrOverflow,
		} {
			is(t, n.Set(t.Context(), seek(t, n).keys.token, []byte(value)), nil)
			_, err := Acquire(t.Context(), n, name, ttl)
			is(t, err, want)
			isFree(t, n)
		}
	})
}

func TestOneHolderAtATime(t *testing.T) {
	inCluster(t, func(t *testing.T, c *kvtest.Cluster) {
		var holders atomic.Int32
		var last atomic.Uint64
		var all sync.WaitGroup
		ctx := within(t, time.Minute)
		for i := range 16 {
			n := c.Node(i % c.Len())
			all.Go(func() {
				err := Lead(ctx, n, name, ttl, func(ctx context.Context, l *Lock) error {
					defer holders.Add(-1)
					if h, was := holders.Add(1), last.Swap(l.Token()); h > 1 || was >= l.Token() {
						t.Errorf("%d holders, token %d after %d", h, l.Token(), was)
					}
					return writeGuarded(ctx, n, l)
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
	})
}

func TestFailedTryWritesNothing(t *testing.T) {
	everywhere(t, func(t *testing.T, c *kvtest.Cluster, i int) {
		acquire(t, c.Node(2))
		before, began := c.Node(primary).Status().LSN, time.Now()
		_, err := TryAcquire(t.Context(), c.Node(i), name, ttl)
		is(t, err, ErrHeld)
		tookAtMost(t, began, atOnce)
		if now := c.Node(primary).Status().LSN; now != before {
			t.Errorf("the log went from %d to %d", before, now)
		}
	})
}

// The release comes at each moment at which the waiter sets up its watch.
func TestNoReleaseIsMissed(t *testing.T) {
	everywhere(t, func(t *testing.T, c *kvtest.Cluster, i int) {
		for d := time.Duration(0); d < 12*latency; d += latency / 2 {
			first, began := acquire(t, c.Node(primary)), time.Now()
			time.AfterFunc(d, func() { _ = first.Release(t.Context()) })
			next := acquire(t, c.Node(i))
			tookAtMost(t, began, d+atOnce)
			is(t, next.Release(t.Context()), nil)
		}
	})
}

func TestWaiterOfAnotherGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, slot := kvtest.NewCluster(t, 3), cluster.KeySlot([]byte(name))
		for i := range cluster.Slot(3) {
			_, err := c.Node(int(i)).AssignSlots(t.Context(), cluster.Slots(slot+i, slot+i))
			is(t, err, nil)
		}
		first, began := acquire(t, c.Node(0)), time.Now()
		c.Kill(2) // a third group is down
		time.AfterFunc(2*watchPause, func() { _ = first.Release(t.Context()) })
		acquire(t, c.Node(1))
		tookAtMost(t, began, 2*watchPause+atOnce)
	})
}

func TestCancelledAcquireLeavesNoLock(t *testing.T) {
	everywhere(t, func(t *testing.T, c *kvtest.Cluster, i int) {
		unconfirmed := 0
		for d := time.Duration(0); d < 16*latency; d += latency / 3 {
			l, err := Acquire(within(t, d), c.Node(i), name, ttl)
			if err == nil {
				is(t, l.Release(t.Context()), nil)
				continue
			}
			is(t, err, context.DeadlineExceeded)
			if errors.Is(err, kv.ErrUnconfirmed) {
				unconfirmed++
			}
			time.Sleep(atOnce)
			isFree(t, c.Node(primary))
		}
		if unconfirmed == 0 {
			t.Error("no call ended during its write")
		}
	})
}

func TestUnconfirmedAcquireLeavesNoLock(t *testing.T) {
	everywhere(t, func(t *testing.T, c *kvtest.Cluster, i int) {
		c.Network.Stall(id(primary), id(2))
		began := time.Now()
		_, err := TryAcquire(within(t, atOnce), c.Node(i), name, ttl)
		is(t, err, kv.ErrUnconfirmed)
		is(t, err, context.DeadlineExceeded)
		tookAtMost(t, began, atOnce+lingerFor+cleanUpFor)
		c.Network.Heal()
		isFree(t, c.Node(primary))
	})
}

// The seal hangs on its way, and the withdrawal overtakes it through another node.
func TestWithdrawnClaimCannotBeSealed(t *testing.T) {
	inCluster(t, func(t *testing.T, c *kvtest.Cluster) {
		late := newClaim(seek(t, c.Node(outsider)).target)
		is(t, late.take(t.Context(), scene{}, nil), nil)
		_, err := Holder(t.Context(), late.node, name)
		is(t, err, kv.ErrNotFound)
		c.Network.Stall(id(outsider), id(primary))
		_, err = late.seal(within(t, atOnce))
		is(t, err, kv.ErrUnconfirmed)
		late.node = c.Node(follower)
		is(t, late.withdraw(t.Context()), nil)
		next := acquire(t, late.node)
		c.Network.Heal()
		time.Sleep(atOnce)
		is(t, late.withdraw(t.Context()), nil)
		is(t, writeGuarded(t.Context(), late.node, next), nil)
	})
}

// Its process has died after the first write, or that write has come after its withdrawal.
func TestUnsealedClaimBlocksBriefly(t *testing.T) {
	alone(t, func(t *testing.T, n *kv.Node) {
		dead, began := newClaim(seek(t, n).target), time.Now()
		dead.ttl = time.Hour
		is(t, dead.take(t.Context(), scene{}, nil), nil)
		acquire(t, n)
		tookAtMost(t, began, maxPending+atOnce)
	})
}

func TestSlowAcquireReturnsAGoodLock(t *testing.T) {
	for _, stall := range []time.Duration{950 * time.Millisecond, 1500 * time.Millisecond} {
		inCluster(t, func(t *testing.T, c *kvtest.Cluster) {
			c.Network.Stall(id(primary), id(2))
			time.AfterFunc(stall, c.Network.Heal)
			l, err := Acquire(within(t, time.Minute), c.Node(primary), name, time.Second)
			is(t, err, nil)
			time.Sleep(2 * time.Second)
			is(t, l.Context().Err(), nil)
			is(t, writeGuarded(t.Context(), c.Node(primary), l), nil)
		})
	}
}

// Whenever the primary dies, Acquire does not wait for a lock that it has taken itself.
func TestAcquireDuringAFailover(t *testing.T) {
	for d := latency / 2; d < 12*latency; d += latency {
		inCluster(t, func(t *testing.T, c *kvtest.Cluster) {
			n, ctx, result := c.Node(follower), within(t, ttl/2), make(chan error)
			go func() {
				l, err := Acquire(ctx, n, name, ttl)
				if err == nil {
					time.Sleep(atOnce)
					err = writeGuarded(ctx, n, l)
				}
				result <- err
			}()
			time.Sleep(d)
			c.Kill(primary)
			is(t, <-result, nil)
		})
	}
}

func TestAcquireOutlastsAnOutage(t *testing.T) {
	inCluster(t, func(t *testing.T, c *kvtest.Cluster) {
		c.Network.Isolate(id(outsider))
		_, err := TryAcquire(t.Context(), c.Node(outsider), name, ttl)
		is(t, err, kv.ErrNoOwner)
		time.AfterFunc(20*time.Second, c.Network.Heal)
		acquire(t, c.Node(outsider))
	})
}

func TestWaiterWithoutItsWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewCluster(t, 2)
		is(t, c.Node(0).Join(t.Context(), "main"), nil)
		held, err := Acquire(t.Context(), c.Node(0), name, time.Hour)
		is(t, err, nil)
		c.Network.Intercept(func(_, _ cluster.NodeID, p transport.Protocol, f *transport.Frame) (
			pass transport.Verdict,
		) {
			if p == "watch" {
				f.Body = nil
			}
			return pass
		})
		time.AfterFunc(ttl, func() { _ = held.Release(t.Context()) })
		began := time.Now()
		next := acquire(t, c.Node(1))
		tookAtMost(t, began, ttl+maxSeatTTL/2+atOnce)
		is(t, next.Release(t.Context()), nil)
	})
}

// The waiter finds the lock free, and another takes it first and dies. The waiter has not seen when
// that lock expires, and must still look by itself.
func TestWaiterThatLostARaceLooksAgain(t *testing.T) {
	inCluster(t, func(t *testing.T, c *kvtest.Cluster) {
		p := c.Node(primary)
		k, err := keysOf(name)
		is(t, err, nil)
		for d := time.Duration(0); d < 8*latency; d += latency {
			first, began := acquire(t, p), time.Now()
			time.AfterFunc(time.Second, func() {
				_ = first.Release(t.Context())
				time.Sleep(d)
				_ = p.Set(t.Context(), k.lock, nil, kv.IfAbsent(), kv.TTL(2*time.Second))
			})
			next := acquire(t, c.Node(outsider))
			tookAtMost(t, began, 3*time.Second+d+atOnce)
			is(t, next.Release(t.Context()), nil)
			time.Sleep(3 * time.Second)
		}
	})
}
