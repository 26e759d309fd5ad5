//go:build heavy

package overload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

var hot = []byte("hot")

// onHosts runs f with the primary of one group, and another host.
func onHosts(
	t *testing.T, roundTrip time.Duration,
	f func(t *testing.T, c *kvtest.Hosts, primary, other *kv.Node),
) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := newHosts(t, false, roundTrip)
		p := c.Primary(hot)
		f(t, c, c.Node(p), c.Node((p+1)%3))
	})
}

func TestBusyKeyKeepsItsRate(t *testing.T) {
	testkit.Slow(t)
	for name, write := range map[string]func(context.Context, *kv.Node, func(time.Duration)) error{
		"Transact": func(ctx context.Context, n *kv.Node, work func(time.Duration)) error {
			return n.Transact(ctx, func(tx *kv.Tx) error {
				_, _ = tx.Get(hot)
				work(40 * time.Millisecond)
				_, _ = tx.Get([]byte("cold"))
				tx.Set(hot, nil)
				return nil
			})
		},
		"Update": func(ctx context.Context, n *kv.Node, work func(time.Duration)) error {
			_, err := n.Update(ctx, hot, func(_ kv.Item, b *kv.Batch) error {
				work(20 * time.Millisecond)
				b.Set(hot, nil)
				return nil
			})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			onHosts(t, 20*time.Millisecond, func(t *testing.T, c *kvtest.Hosts, _, _ *kv.Node) {
				work := func(d time.Duration) { time.Sleep(d) }
				write := func(ctx context.Context) error {
					return write(ctx, c.Node(rand.N(3)), work)
				}
				capacity := closedLoop(t, 8, 4*time.Second, write)
				load := &clients{t: t, call: write, deadline: time.Second}
				load.offer(5*capacity, 2*time.Second)
				got := load.offer(5*capacity, 4*time.Second).perSecond
				load.wg.Wait()
				t.Logf("%.1f of %.1f a second; turned away %d, unconfirmed %d", got, capacity,
					load.turnedAway.Load(), load.unconfirmed.Load())
				if got < 0.6*capacity {
					t.Errorf("at five times %.0f/s, %.0f/s succeeded", capacity, got)
				}
			})
		})
	}
}

// Neither writes that wait for their commit nor those that have expired hold up a host's reads.
func TestReadsPassWaitingWrites(t *testing.T) {
	testkit.Slow(t)
	onHosts(t, 0, func(t *testing.T, c *kvtest.Hosts, _, other *kv.Node) {
		must(t, other.Set(t.Context(), hot, nil))
		slowDisks(c, 200*time.Millisecond)
		time.Sleep(5 * time.Second) // until the leases allow for the voters' slow disks
		stop := meanwhile(func() {
			began := time.Now()
			if _, err := other.Get(t.Context(), hot); err != nil || time.Since(began) > 0 {
				t.Errorf("a Get took %v, and got %v", time.Since(began), err)
			}
		})
		defer stop()
		load := &clients{t: t, deadline: time.Second,
			call: func(ctx context.Context) error { return other.Set(ctx, anyKey(), nil) }}
		p := load.offer(3000, time.Second/2)
		if load.wg.Wait(); int(p.succeeded.Load()) != p.offered {
			t.Errorf("%d of %d writes succeeded", p.succeeded.Load(), p.offered)
		}
	})
}

// flood writes 100 keys of 20 KB at once, and returns the errors by key.
func flood(ctx context.Context, n *kv.Node) map[string]error {
	var wg sync.WaitGroup
	var mu sync.Mutex
	errs, value := map[string]error{}, noise(20_000)
	for i := range 100 {
		wg.Go(func() {
			key := fmt.Sprint("flood", i)
			err := n.Set(ctx, []byte(key), value)
			mu.Lock()
			defer mu.Unlock()
			errs[key] = err
		})
	}
	wg.Wait()
	return errs
}

// saturate keeps a host's writes waiting, until the returned function is called.
func saturate(t *testing.T, n *kv.Node, size int) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	value := noise(size)
	for range 100 {
		wg.Go(func() {
			for ctx.Err() == nil {
				_ = n.Set(ctx, anyKey(), value)
			}
		})
	}
	time.Sleep(8 * time.Second) // until the first window has drained
	return func() { cancel(); wg.Wait() }
}

func TestWriteThatIsTurnedAwayHasNotHappenedAndIsShown(t *testing.T) {
	testkit.Slow(t)
	onHosts(t, 0, func(t *testing.T, c *kvtest.Hosts, primary, other *kv.Node) {
		narrowLinks(c, 200_000)
		for cause, n := range map[string]*kv.Node{"replica": primary, "link": other} {
			_, err := n.DeletePrefix(t.Context(), []byte("flood"))
			must(t, err)
			saturate(t, n, 20_000)()
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			errs, refused := flood(ctx, n), uint64(0)
			cancel()
			if s := n.Status().Overload; s.Cause != cause || s.Peer == "" {
				t.Errorf("got %+v, want the cause %s and a peer", s, cause)
			}
			time.Sleep(15 * time.Second)
			for key, err := range errs {
				if !errors.Is(err, kv.ErrOverloaded) {
					continue
				}
				refused++
				if _, got := n.Get(t.Context(), []byte(key)); got != kv.ErrNotFound ||
					!strings.Contains(err.Error(), "writes arrive faster") {
					t.Errorf("%s got %v, and then a Get %v", key, err, got)
				}
			}
			if s := n.Status().Overload; s.Cause != "" || refused < 50 || s.Refused[cause] < 50 {
				t.Errorf("got %+v after %d refusals, want no cause any more", s, refused)
			}
		}
	})
}

// The caller has no deadline, so only a message can tell the primary that it has given up.
func TestCancelledWriteIsDropped(t *testing.T) {
	testkit.Slow(t)
	onHosts(t, 0, func(t *testing.T, c *kvtest.Hosts, primary, other *kv.Node) {
		narrowLinks(c, 1_000_000)
		stop := saturate(t, primary, 20_000)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(300*time.Millisecond, cancel)
		err := other.Set(ctx, hot, noise(20_000))
		time.Sleep(5 * time.Second)
		stop()
		if _, got := other.Get(t.Context(), hot); !errors.Is(err, context.Canceled) ||
			got != kv.ErrNotFound {
			t.Errorf("Set got %v, and then Get %v; want the write to be dropped", err, got)
		}
	})
}

// The link to the primary is full of writes whose callers have given up. A write that waits behind
// them goes to the next primary when this one falls silent.
func TestWriteBeforeAFullLinkOutlastsAFailover(t *testing.T) {
	testkit.Slow(t)
	onHosts(t, 0, func(t *testing.T, c *kvtest.Hosts, _, other *kv.Node) {
		must(t, other.Set(t.Context(), hot, nil))
		p := c.Primary(hot)
		for _, i := range []int{(p + 1) % 3, (p + 2) % 3} {
			c.DeadLink(p, i)
			c.DeadLink(i, p)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		flood(ctx, other)
		time.Sleep(10 * time.Millisecond)
		began := time.Now()
		if err := other.Set(t.Context(), hot, nil); err != nil || time.Since(began) > 4*time.Second {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
	})
}

func TestMassExpiryHoldsUpNoWrite(t *testing.T) {
	testkit.Slow(t)
	onHosts(t, 0, func(t *testing.T, c *kvtest.Hosts, primary, _ *kv.Node) {
		narrowLinks(c, 100_000)
		var b kv.Batch
		for i := range 4000 {
			b.Set(fmt.Appendf(nil, "%0100d", i), nil, kv.TTL(10*time.Second))
		}
		_, err := primary.Write(t.Context(), &b)
		must(t, err)
		stop := meanwhile(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			if err := primary.Set(ctx, hot, nil); err != nil {
				t.Errorf("a write got %v", err)
			}
		})
		time.Sleep(15 * time.Second)
		if stop(); primary.Status().Expired != 4000 {
			t.Errorf("%d of 4000 entries have expired", primary.Status().Expired)
		}
	})
}

// Other writers keep the lane of the bulk work so full that its steps are turned away.
func TestBulkWorkBacksOffAndGoesOn(t *testing.T) {
	testkit.Slow(t)
	onHosts(t, 0, func(t *testing.T, c *kvtest.Hosts, primary, other *kv.Node) {
		const count = 1000
		must(t, docs.Prepare(t.Context(), primary))
		must(t, primary.Transact(t.Context(), func(tx *kv.Tx) (err error) {
			for i := range count {
				tx.Set(fmt.Appendf(nil, "old%0100d", i), nil)
				err = errors.Join(err, docs.Insert(tx, doc{ID: i}))
			}
			return errors.Join(err, jobs.Put(tx, nil))
		}))
		narrowLinks(c, 100_000)
		stop := saturate(t, primary, 100_000)
		defer time.AfterFunc(time.Minute, stop).Stop()
		defer stop()
		var wg sync.WaitGroup
		for name, work := range map[string]func() (int, error){
			"DeletePrefix": func() (int, error) {
				return other.DeletePrefix(t.Context(), []byte("old"))
			},
			"DeleteAll": func() (int, error) {
				return docs.DeleteAll(t.Context(), other, kvtable.Query{From: kvtable.K(0)})
			},
		} {
			wg.Go(func() {
				if got, err := work(); got != count || err != nil {
					t.Errorf("%s got %d and %v, want %d", name, got, err, count)
				}
			})
		}
		ctx, cancel := context.WithCancel(t.Context())
		_ = jobs.Work(ctx, other, 1, func(ctx context.Context, _ *kvqueue.Job[[]byte]) error {
			defer cancel()
			if time.Sleep(30 * time.Second); ctx.Err() != nil {
				t.Errorf("the job was ended: %v", context.Cause(ctx))
			}
			return nil
		})
		wg.Wait()
	})
}

// Without overload, distance costs no more than its round trip.
func TestDistantHostsKeepTheirRate(t *testing.T) {
	testkit.Slow(t)
	const roundTrip, writers = 160 * time.Millisecond, 64
	onHosts(t, roundTrip, func(t *testing.T, _ *kvtest.Hosts, primary, other *kv.Node) {
		time.Sleep(5 * time.Second)
		for _, size := range []int{100, 12_000} {
			for trips, n := range map[int]*kv.Node{1: primary, 2: other} {
				value := noise(size)
				got := closedLoop(t, writers, 10*roundTrip,
					func(ctx context.Context) error { return n.Set(ctx, anyKey(), value) })
				if want := writers / roundTrip.Seconds() / float64(trips); got < 0.95*want {
					t.Errorf("%d bytes, %d trips: got %.0f/s, want %.0f", size, trips, got, want)
				}
			}
		}
	})
}

// The window was measured on quick disks. When these become slow, it must not hold back a load that
// they can still take.
func TestWindowFollowsDisksThatBecomeSlow(t *testing.T) {
	testkit.Slow(t)
	onHosts(t, 0, func(t *testing.T, c *kvtest.Hosts, primary, _ *kv.Node) {
		value := noise(100_000)
		write := func(ctx context.Context) error { return primary.Set(ctx, anyKey(), value) }
		must(t, write(t.Context()))
		slowDisks(c, 100*time.Millisecond) // they take about 90 such writes a second
		time.Sleep(5 * time.Second)        // until the leases allow for the voters' slow disks
		load := &clients{t: t, call: write, deadline: time.Second}
		p := load.offer(30, 3*time.Second)
		if load.wg.Wait(); int(p.succeeded.Load()) != p.offered {
			t.Errorf("%d of %d writes succeeded", p.succeeded.Load(), p.offered)
		}
	})
}
