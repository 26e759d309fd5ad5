//go:build heavy

package overload

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
)

var must = testkit.Must

// noise returns bytes that cannot be compressed.
func noise(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

func anyKey() []byte { return fmt.Append(nil, "k", rand.N(500)) }

// newHosts returns three hosts with one group, or with three, whose round trips take that long.
func newHosts(t *testing.T, spread bool, roundTrip time.Duration) *kvtest.Hosts {
	c := kvtest.NewHosts(t, 3,
		kvtest.WithHostOptions(func(_ int, o *kvhost.Options) { o.Spread = spread }))
	c.Settle()
	distantLinks(c, roundTrip)
	return c
}

// caller returns the node of the "primary" host, of an "other" one, or of a new "worker".
func caller(c *kvtest.Hosts, from string) *kv.Node {
	switch from {
	case "primary":
		return c.Node(c.Primary(hot))
	case "other":
		return c.Node((c.Primary(hot) + 1) % 3)
	}
	worker := c.AddWorker()
	c.Ready(worker)
	distantLinks(c, 2*time.Millisecond)
	return c.Node(worker)
}

func distantLinks(c *kvtest.Hosts, roundTrip time.Duration) {
	for i := range c.Len() {
		for j := range i {
			c.SlowLink(i, j, roundTrip/2)
			c.SlowLink(j, i, roundTrip/2)
		}
	}
}

// narrowLinks limits each stream between the hosts.
func narrowLinks(c *kvtest.Hosts, bytesPerSecond int64) {
	for i := range c.Len() {
		for j := range i {
			c.Network.Rate(cluster.NodeID(kvtest.ID(i)), cluster.NodeID(kvtest.ID(j)),
				bytesPerSecond)
		}
	}
}

// slowDisks delays each commit, which takes up to 1 MiB.
func slowDisks(c *kvtest.Hosts, d time.Duration) {
	for i := range 3 {
		c.SlowDisk(i, d)
	}
}

// primaries names the term of each group.
func primaries(c *kvtest.Hosts) string {
	epochs := map[string]cluster.Epoch{}
	for _, g := range c.Node(0).View().Groups {
		epochs[g.Name] = g.Epoch
	}
	return fmt.Sprint(epochs)
}

var listPrefix, largeKey = []byte("{list}/"), []byte("{list}large")

// storeList stores the 30 KB that a list reads, and the 20 KB of getLarge.
func storeList(t *testing.T, n *kv.Node) {
	var b kv.Batch
	for i, part := range slices.Collect(slices.Chunk(noise(30_000), 3000)) {
		b.Set(fmt.Appendf(nil, "%s%d", listPrefix, i), part)
	}
	b.Set(largeKey, noise(20_000))
	_, err := n.Write(t.Context(), &b)
	must(t, err)
}

func drain(items iter.Seq2[kv.Item, error]) error {
	for _, err := range items {
		if err != nil {
			return err
		}
	}
	return nil
}

func list(ctx context.Context, n *kv.Node) error { return drain(n.Scan(ctx, listPrefix)) }

func listInTransaction(ctx context.Context, n *kv.Node) error {
	return n.Transact(ctx, func(tx *kv.Tx) error { return drain(tx.Scan(listPrefix)) })
}

func getLarge(ctx context.Context, n *kv.Node) error {
	_, err := n.Get(ctx, largeKey)
	return err
}

type call func(context.Context) error

// closedLoop returns how many calls a second succeed if each client waits for its answer.
func closedLoop(t *testing.T, clients int, d time.Duration, f call) float64 {
	var wg sync.WaitGroup
	var done atomic.Int64
	from := time.Now().Add(d / 2) // the first half warms up
	end := from.Add(d)
	for range clients {
		wg.Go(func() {
			for time.Now().Before(end) {
				if err := f(t.Context()); err != nil {
					t.Errorf("a client that waits for its answers got %v", err)
					return
				}
				if now := time.Now(); now.After(from) && !now.After(end) {
					done.Add(1)
				}
			}
		})
	}
	wg.Wait()
	return float64(done.Load()) / d.Seconds()
}

// outcome tells what has become of some calls.
type outcome struct {
	calls, failed int
	err           error         // one of the errors
	slowest       time.Duration // of those that succeeded
}

// offerEvenly begins calls at a rate, in bursts of a size, and waits for them. Each has one try.
func offerEvenly(
	t *testing.T, perSecond float64, burst int, d, deadline time.Duration, f call,
) (o outcome) {
	var wg sync.WaitGroup
	var mu sync.Mutex
	try := func() {
		ctx, cancel := context.WithTimeout(t.Context(), deadline)
		defer cancel()
		began := time.Now()
		err := f(ctx)
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			o.failed++
			o.err = err
			return
		}
		o.slowest = max(o.slowest, time.Since(began))
	}
	for end := time.Now().Add(d); time.Now().Before(end); o.calls += burst {
		for range burst {
			wg.Go(try)
		}
		time.Sleep(time.Duration(float64(burst) / perSecond * 1e9))
	}
	wg.Wait()
	return o
}

// clients make calls in an open loop.
type clients struct {
	t        *testing.T
	call     call
	deadline time.Duration
	cancels  bool // they have no deadline, and cancel instead, as those of net/http do
	wg       sync.WaitGroup

	succeeded, turnedAway, unconfirmed atomic.Int64
}

// phase tells what has become of the requests that began within some time.
type phase struct {
	offered   int
	succeeded atomic.Int64 // is final after clients.wg.Wait
	perSecond float64      // successes in that time, whenever the requests began
}

// offer begins requests at a rate. Each has three tries.
func (c *clients) offer(perSecond float64, d time.Duration) *phase {
	p, before := new(phase), c.succeeded.Load()
	for end := time.Now().Add(d); time.Now().Before(end); p.offered++ {
		c.wg.Go(func() {
			for range 3 {
				if c.try() {
					p.succeeded.Add(1)
					c.succeeded.Add(1)
					return
				}
			}
		})
		time.Sleep(min(time.Duration(rand.ExpFloat64()/perSecond*1e9), time.Until(end)))
	}
	p.perSecond = float64(c.succeeded.Load()-before) / d.Seconds()
	return p
}

func (c *clients) try() bool {
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	if c.cancels {
		defer time.AfterFunc(c.deadline, cancel).Stop()
	} else {
		ctx, cancel = context.WithTimeout(ctx, c.deadline)
		defer cancel()
	}
	err := c.call(ctx)
	switch {
	case errors.Is(err, kv.ErrUnconfirmed):
		c.unconfirmed.Add(1)
	case errors.Is(err, kv.ErrOverloaded):
		if c.turnedAway.Add(1); !kv.Retryable(err) {
			c.t.Errorf("got %v, which is not retryable", err)
		}
	case err != nil && !errors.Is(err, context.DeadlineExceeded) &&
		!errors.Is(err, context.Canceled):
		c.t.Errorf("got %v", err)
	}
	return err == nil
}

// meanwhile calls f ten times a second, until the returned function is called.
func meanwhile(f func()) (stop func()) {
	var wg sync.WaitGroup
	over := make(chan struct{})
	wg.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); ; {
			select {
			case <-tick:
				wg.Go(f)
			case <-over:
				return
			}
		}
	})
	return func() { close(over); wg.Wait() }
}
