//go:build heavy

package overload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// request is a kind of call.
type request struct {
	name    string
	clients int // so many that wait for their answers reach the capacity
	call    func(context.Context, *kv.Node) error
}

// requests returns all kinds of calls. The slow ones call slowWork in their functions.
func requests(slowWork func()) []request {
	small, value := noise(1000), noise(10_000)
	write := func(kind string) func(context.Context, *kv.Node) error {
		return func(ctx context.Context, n *kv.Node) error { return writes[kind](ctx, n, value) }
	}
	all := []request{
		{"set", 32, write("set")},
		{"set-small", 128, func(ctx context.Context, n *kv.Node) error {
			return n.Set(ctx, anyKey(), small)
		}},
		{"set-one", 32, func(ctx context.Context, n *kv.Node) error {
			return n.Set(ctx, hot, value)
		}},
		{"insert", 32, write("insert")},
		{"job", 32, write("job")},
		{"groups", 32, write("groups")},
		{"list", 8, list},
		{"list-transact", 8, listInTransaction},
		{"get-one", 16, getLarge},
	}
	for _, speed := range []string{"quick", "slow"} {
		work := either(speed == "slow", slowWork, func() {})
		newKey := func() []byte { return fmt.Append(nil, "k", rand.Int()) }
		oneKey := func() []byte { return hot }
		all = append(all,
			request{"update-" + speed, 32, update(newKey, work, value)},
			request{"update-one-" + speed, 8, update(oneKey, work, nil)},
			request{"transact-" + speed, 32, transact(newKey, work, value)},
			request{"transact-one-" + speed, 8, transact(oneKey, work, nil)})
	}
	return all
}

func update(key func() []byte, work func(), v []byte) func(context.Context, *kv.Node) error {
	return func(ctx context.Context, n *kv.Node) error {
		k := key()
		_, err := n.Update(ctx, k, func(_ kv.Item, b *kv.Batch) error {
			work()
			b.Set(k, v)
			return nil
		})
		return err
	}
}

func transact(
	key func() []byte, work func(), v []byte,
) func(context.Context, *kv.Node) error {
	return func(ctx context.Context, n *kv.Node) error {
		k := key()
		return n.Transact(ctx, func(tx *kv.Tx) error {
			_, _ = tx.Get(k)
			work()
			tx.Set(k, v)
			return nil
		})
	}
}

// slowness makes a part of the hosts slow, or quick again.
var slowness = map[string]func(c *kvtest.Hosts, slow bool){
	"none": func(*kvtest.Hosts, bool) {},
	"disks": func(c *kvtest.Hosts, slow bool) {
		slowDisks(c, either(slow, 150*time.Millisecond, 2*time.Millisecond))
	},
	"disk": func(c *kvtest.Hosts, slow bool) { // of one replica
		c.SlowDisk((c.Primary(hot)+2)%3, either(slow, 100*time.Millisecond, 2*time.Millisecond))
	},
	"distance": func(c *kvtest.Hosts, slow bool) {
		distantLinks(c, either(slow, 100*time.Millisecond, 2*time.Millisecond))
	},
	"rate": func(c *kvtest.Hosts, slow bool) {
		narrowLinks(c, either[int64](slow, 250_000, 1_000_000))
	},
}

func either[T any](first bool, a, b T) T {
	if first {
		return a
	}
	return b
}

// Each load has half of the capacity that the hosts have while they are slow. None of its requests
// may fail. The medium size takes every eleventh row, which includes each request.
func TestLoadThatFitsIsServed(t *testing.T) {
	row, every := 0, testkit.BySize(1000, 11, 1)
	for i, r := range requests(nil) {
		for _, from := range []string{"other", "primary", "worker"} {
			for _, slow := range []string{"disks", "disk", "distance", "rate", "none"} {
				row++
				if (row-1)%every != 0 {
					continue
				}
				t.Run(r.name+"/"+from+"/"+slow, func(t *testing.T) {
					kvtest.Bubble(t, func(t *testing.T) {
						work := func() { time.Sleep(30 * time.Millisecond) }
						offerWhatFits(t, requests(work)[i], from, slow)
					})
				})
			}
		}
	}
}

// burstWork is how long the hosts need for one burst. Bursts are twice as far apart.
const burstWork = 500 * time.Millisecond

func offerWhatFits(t *testing.T, r request, from, slow string) {
	c := newHosts(t, r.name == "groups", 2*time.Millisecond)
	n := caller(c, from)
	must(t, docs.Prepare(t.Context(), n))
	storeList(t, n)
	slowDisks(c, 2*time.Millisecond)
	narrowLinks(c, 1_000_000)
	call := func(ctx context.Context) error { return r.call(ctx, n) }
	setSlow := func(on bool) { slowness[slow](c, on) }

	// Reads of a host's own data take no time, so each call has a pause, which bounds the rate.
	paced := func(ctx context.Context) error {
		defer func(end time.Time) { time.Sleep(time.Until(end)) }(time.Now().Add(pace(r)))
		return call(ctx)
	}
	// One slow disk is soon sidelined. Until then it is as bad as three.
	worst := slowness[either(slow == "disk", "disks", slow)]
	worst(c, true)
	capacity := closedLoop(t, r.clients, 2*time.Second, paced)
	alone := offerEvenly(t, 1, 1, 2*time.Second, time.Minute, call)
	must(t, alone.err)
	// A call may have to wait for a commit that is under way, so it takes up to twice as long.
	deadline := max(time.Second, (burstWork+2*alone.slowest)*4/3)
	if slow == "disks" && r.name == "groups" {
		deadline = 3 * time.Second // it takes up to 1.8 s when a spell begins, even without gates
	}
	worst(c, false)
	c.Settle()

	for _, spells := range either(slow == "none", []int{0}, []int{1, 3}) {
		for _, burst := range []int{1, max(1, int(capacity*burstWork.Seconds()))} {
			var weather sync.WaitGroup
			weather.Go(func() {
				for range spells {
					time.Sleep(730 * time.Millisecond)
					setSlow(true)
					time.Sleep(2100 * time.Millisecond / time.Duration(spells))
					setSlow(false)
				}
			})
			o := offerEvenly(t, capacity/2, burst, 4500*time.Millisecond, deadline, call)
			weather.Wait()
			t.Logf("%d spells, bursts of %d, %.0f/s: the slowest call took %v of %v",
				spells, burst, capacity/2, o.slowest, deadline)
			if o.failed > 0 {
				t.Errorf("%d of %d calls failed: %v", o.failed, o.calls, o.err)
			}
		}
	}
}

// pace returns how long each of a request's clients takes at least, for 400 calls a second in all.
func pace(r request) time.Duration { return time.Duration(r.clients) * time.Second / 400 }
