//go:build heavy

package soak

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
)

const (
	cacheBytes    = 8 << 20
	customerCount = 500
	backlog       = 1000 // jobs
	perRound      = 10
)

type record struct {
	ID    int
	Round int
	Text  string
}

// service has about 4 MB of live data, however long it runs.
type service struct {
	*testing.T
	n         *kv.Node
	random    *rand.Rand
	customers *kvtable.Table[record]
	byRound   *kvtable.Index[record]
	invoices  *kvqueue.Queue[record]
	finish    chan struct{} // lets one job end
	rounds    int
}

// This test must be the only one of its package, because it measures the heap of the process.
func TestHeapStaysSteady(t *testing.T) {
	testkit.Slow(t)
	seed := testseed.For(t)
	synctest.Test(t, func(t *testing.T) {
		s := start(t, seed)
		first := s.heapAfter(500)
		for range testkit.BySize(3, 6, 60) {
			if heap := s.heapAfter(500); heap > first+2<<20 {
				t.Fatalf("the heap has grown from %d to %d KiB (seed %d)", first>>10, heap>>10, seed)
			}
		}
	})
}

func start(t *testing.T, seed uint64) *service {
	n, err := kv.Open(t.Context(), kv.Options{Dir: t.TempDir(), Sync: kv.SyncNever,
		CacheBytes: cacheBytes, LogBytes: 1 << 20, TombstoneBytes: 64 << 10})
	s := &service{T: t, n: n, random: rand.New(rand.NewPCG(seed, 0)), finish: make(chan struct{}),
		customers: kvtable.New("customers", func(r record) kvtable.Key { return kvtable.K(r.ID) }),
		invoices:  kvqueue.New[record]("invoices", kvqueue.Options{})}
	s.must(err)
	t.Cleanup(func() { s.must(n.Close()) })
	s.byRound = s.customers.Index("round", func(r record) kvtable.Key { return kvtable.K(r.Round) })
	s.must(s.customers.Prepare(t.Context(), n))
	s.must(n.Transact(t.Context(), func(tx *kv.Tx) (err error) {
		for id := 0; id < customerCount && err == nil; id++ {
			err = s.customers.Put(tx, record{ID: id, Text: strings.Repeat("x", 1000)})
		}
		return err
	}))
	n.Go(func(ctx context.Context) { _ = s.invoices.Work(ctx, n, 8, s.invoice) })
	n.Go(func(ctx context.Context) {
		for _, err := range n.Follow(ctx, nil) {
			if err != nil && ctx.Err() == nil {
				t.Errorf("the watch: %v", err)
			}
		}
	})
	return s
}

func (s *service) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *service) invoice(ctx context.Context, job *kvqueue.Job[record]) error {
	select {
	case <-s.finish:
	case <-ctx.Done():
	}
	_, err := s.customers.Get(s.n.Reader(ctx), kvtable.K(job.Value.ID))
	return err
}

// round changes a record, writes an entry that expires, reads pages of both kinds, and puts jobs.
// Once the backlog stands, as many jobs end.
func (s *service) round() {
	s.rounds++
	ctx := s.Context()
	r := record{s.random.IntN(customerCount), s.rounds, strings.Repeat("x", 3000)}
	s.must(s.n.Transact(ctx, func(tx *kv.Tx) (err error) {
		for i := 0; i < perRound && err == nil; i++ {
			err = s.invoices.Put(tx, r)
		}
		if err != nil {
			return err
		}
		return s.customers.Put(tx, record{r.ID, r.Round, r.Text[:1000]})
	}))
	session := fmt.Appendf(nil, "session/%09d", s.rounds)
	s.must(s.n.Set(ctx, session, []byte(r.Text), kv.TTL(time.Second)))
	for _, err := range s.n.Scan(ctx, []byte("session/")) {
		s.must(err)
	}
	_, err := s.byRound.List(s.n.Reader(ctx), kvtable.Query{Reverse: true, Limit: 5})
	s.must(err)
	for i := 0; i < perRound && s.rounds*perRound > backlog; i++ {
		s.finish <- struct{}{}
	}
	time.Sleep(100 * time.Millisecond)
}

// heapAfter returns the live heap beside what status shows for the cache.
func (s *service) heapAfter(rounds int) int64 {
	for range rounds {
		s.round()
	}
	time.Sleep(6 * time.Second) // Badger frees the buffers of its last table file
	runtime.GC()
	runtime.GC() // for pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	cached := s.n.Status().CacheBytes
	if cached <= 0 || cached > cacheBytes {
		s.Fatalf("status shows a cache of %d bytes, want 1 to %d", cached, cacheBytes)
	}
	s.Logf("round %d: heap %d KiB, cache %d KiB", s.rounds, m.HeapAlloc>>10, cached>>10)
	return int64(m.HeapAlloc) - cached
}
