//go:build heavy

package txnsim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvtest"
)

const (
	tellers  = 3
	accounts = 16
)

// tills counts, for each teller, the transfers that were acknowledged.
type tills [tellers]atomic.Int64

func accountKey(i int) []byte { return fmt.Append(nil, "account", i) }
func tillKey(i int) []byte    { return fmt.Append(nil, "till", i) }

// work moves money until ctx ends. The sum of all accounts is zero.
func (ts *tills) work(ctx context.Context, n *kv.Node, teller int, r *rand.Rand) {
	for ctx.Err() == nil {
		amount, from, to := 1+r.Int64N(1000), r.IntN(accounts), r.IntN(accounts)
		if n.Transact(ctx, func(tx *kv.Tx) error {
			tx.Add(accountKey(from), -amount)
			tx.Add(accountKey(to), amount)
			tx.Add(tillKey(teller), 1)
			return nil
		}) == nil {
			ts[teller].Add(1)
		}
		time.Sleep(between(r, time.Millisecond, 20*time.Millisecond))
	}
}

// backUp makes the next cut, restores it, and checks it. A fault may make it fail.
func (ts *tills) backUp(t *testing.T, a *archive, n *kv.Node) error {
	var before [tellers]int64
	for i := range before {
		before[i] = ts[i].Load()
	}
	if err := a.add(testcluster.Within(t, time.Minute), n); err != nil {
		return err
	}
	got, sum := a.restored(t), 0
	for i := range accounts {
		money, _ := strconv.Atoi(got[string(accountKey(i))])
		sum += money
	}
	if sum != 0 {
		t.Fatalf("the sum is %d: %q", sum, got)
	}
	for i, want := range before {
		if count, _ := strconv.ParseInt(got[string(tillKey(i))], 10, 64); count < want {
			t.Fatalf("the backup has %d transfers of teller %d, want %d", count, i, want)
		}
	}
	return nil
}

func TestBackupsBesideTransfers(t *testing.T) {
	testkit.Slow(t)
	engines := map[string][]kvtest.Option{"memory": nil, "disk": {kvtest.OnDisk()}}
	seeds := []uint64{1268468665829023869} // it cuts before a split's new group has written anything
	for i := range testkit.BySize[uint64](0, 1, 20) {
		seeds = append(seeds, testseed.For(t)+i)
	}
	for _, seed := range seeds {
		for engine, opts := range engines {
			t.Run(fmt.Sprintf("%s/seed=%d", engine, seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { backUpTransfers(t, seed, opts...) })
			})
		}
	}
}

// backUpTransfers has three groups of two. The first splits, and the second loses its primary.
func backUpTransfers(t *testing.T, seed uint64, opts ...kvtest.Option) {
	r := rand.New(rand.NewPCG(seed, 0))
	c := kvtest.NewGroup(t, 2,
		append(opts, kvtest.Split(3), kvtest.WithCoordinator(cluster.WithLease(lease)))...)
	for i := range c.Len() {
		for j := range c.Len() {
			c.Network.Delay(nodeID(i), nodeID(j), between(r, maxDelay/20, maxDelay))
		}
	}
	survivors := []*kv.Node{c.Node(0), c.Node(1), c.Node(3), c.Node(4), c.Node(5)}
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var ts tills
	for i := range tellers {
		n, r := pick(r, survivors...), rand.New(rand.NewPCG(seed, uint64(i)+1))
		tasks.Go(func() { ts.work(ctx, n, i, r) })
	}
	var a archive
	for _, fault := range []func(){func() {}, func() {
		if _, err := c.Node(0).Split(ctx, cluster.Slots(0, 2047), []string{"n2"}); err != nil {
			t.Errorf("split: %v", err)
		}
	}, func() { c.Kill(2) }} {
		done, after := make(chan struct{}), between(r, 0, 10*maxDelay)
		tasks.Go(func() { time.Sleep(after); fault(); close(done) })
		t.Logf("beside the fault: %v", ts.backUp(t, &a, pick(r, survivors...)))
		<-done
		for range testkit.BySize(1, 1, 6) {
			time.Sleep(between(r, 0, lease/2))
			testcluster.Must(t, ts.backUp(t, &a, pick(r, survivors...)))
		}
	}
	increments := 0
	for _, chain := range a.chains {
		increments += len(chain) - 1
	}
	if len(a.chains) != 4 || increments == 0 || ts[0].Load() == 0 {
		t.Errorf("%d groups, %d increments, %d transfers", len(a.chains), increments, ts[0].Load())
	}
}
