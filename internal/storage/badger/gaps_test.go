//go:build heavy

package badger

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/cache"
	"github.com/hessonite/kv/internal/storage/badger/stats"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

var gapSlot = cluster.KeySlot([]byte("{q}"))

// line writes entries of one slot, several at a time.
type line struct {
	t   testing.TB
	e   *Engine
	lsn cluster.LSN
}

func (l *line) write(tombstone bool, keys ...string) {
	l.t.Helper()
	var recs []record.Record
	for _, k := range keys {
		r := record.Record{Slot: gapSlot, Key: []byte("{q}" + k), Tombstone: tombstone}
		if !tombstone {
			r.Value = []byte(k)
		}
		recs = append(recs, r)
	}
	l.lsn++
	check(l.t, l.e.Pace(l.t.Context()))
	check(l.t, applyEntry(l.e, l.lsn, recs))
}

func (l *line) first(want string) {
	l.t.Helper()
	check(l.t, l.e.Flush(l.t.Context()))
	page, _, err := l.e.Scan(gapSlot, []byte("{q}"), nil, 1, 1<<20)
	check(l.t, err)
	got := ""
	if len(page) > 0 {
		got = string(page[0].Value)
	}
	if got != want {
		l.t.Fatalf("the first is %q, want %q", got, want)
	}
}

// The first of a queue is found without passing all that were there before it, while it is used at
// both ends, when it was empty, and when something comes in front.
func TestQueueWithGaps(t *testing.T) {
	l := &line{t: t, e: openAt(t, Options{Dir: t.TempDir(), MinFree: -1})}
	defer l.e.Close()
	name := func(i int) string { return fmt.Sprintf("%08d", i) }
	head, tail := 0, 0
	push := func(n int) {
		for range n / 100 {
			var keys []string
			for range 100 {
				keys = append(keys, name(tail))
				tail++
			}
			l.write(false, keys...)
		}
	}
	pop := func(n int) {
		for range n / 100 {
			var keys []string
			for range 100 {
				keys = append(keys, name(head))
				head++
			}
			l.write(true, keys...)
		}
	}
	push(testkit.BySize(5000, 5000, 20_000))
	pop(tail - 100)
	for range 3 {
		l.first(name(head))
	}
	c := l.e.cur.Load()
	c.visited.Store(0)
	turns := testkit.BySize[int64](20, 20, 100)
	for range turns {
		push(100)
		l.first(name(head))
		pop(100)
		l.first(name(head))
	}
	if n := c.visited.Load() / turns / 2; n > 2*gapKeys {
		t.Errorf("a scan passes %d keys that are gone", n)
	}
	pop(tail - head)
	for range 3 {
		l.first("")
	}
	l.write(false, "0")
	l.first("0")
	push(100)
	l.write(true, "0")
	l.first(name(head))
}

// Scans find what lives, and nothing else, whatever comes and goes between, before and behind them.
func TestScansAroundGaps(t *testing.T) {
	seed := testseed.For(t)
	t.Log("seed", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	l := &line{t: t, e: openAt(t, Options{Dir: t.TempDir(), MinFree: -1})}
	defer l.e.Close()
	const keys = 6000
	var names [keys]string
	for i := range names {
		names[i] = fmt.Sprintf("%05d", i)
	}
	name := func(i int) string { return names[i] }
	alive := map[string]bool{}
	for round := range testkit.BySize(40, 40, 150) {
		from, n := r.IntN(keys), 1+r.IntN([]int{3, 1500}[r.IntN(2)])
		var some []string
		for i := from; i < min(from+n, keys); i++ {
			some = append(some, name(i))
		}
		dies := r.IntN(5) > 0 && n > 3
		l.write(dies, some...)
		for _, k := range some {
			alive[k] = !dies
		}
		check(t, l.e.Flush(t.Context()))
		if round%30 == 0 {
			check(t, l.e.Purge(l.lsn, 0))
		}
		for range 3 {
			prefix := []string{"", "0", "03", name(r.IntN(keys))[:3]}[r.IntN(4)]
			after, limit := name(r.IntN(keys)), 1+r.IntN(50)
			var want, got []string
			for i := range keys {
				k := name(i)
				if alive[k] && strings.HasPrefix(k, prefix) && k > after && len(want) < limit {
					want = append(want, k)
				}
			}
			page, _, err := l.e.Scan(gapSlot,
				[]byte("{q}"+prefix), []byte("{q}"+after), limit, 1<<30)
			check(t, err)
			for _, en := range page {
				got = append(got, string(en.Value))
			}
			if !slices.Equal(got, want) {
				t.Fatalf("round %d: %q behind %q: %d entries %.60q, want %d %.60q",
					round, prefix, after, len(got), got, len(want), want)
			}
		}
	}
}

// What is in a slot all the time is in every scan, while others come and go.
func TestScansWhileKeysComeAndGo(t *testing.T) {
	l := &line{t: t, e: openAt(t, Options{Dir: t.TempDir(), MinFree: -1})}
	defer l.e.Close()
	stay := []string{"1000", "3000", "5000"}
	l.write(false, stay...)
	check(t, l.e.Flush(t.Context()))
	var over atomic.Bool
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			for !over.Load() {
				page, _, err := l.e.Scan(gapSlot, []byte("{q}"), nil, 10_000, 1<<30)
				if err != nil {
					t.Error(err)
					return
				}
				for _, k := range stay {
					is := func(e storage.Entry) bool { return string(e.Value) == k }
					if !slices.ContainsFunc(page, is) {
						t.Errorf("%s is missing among %d", k, len(page))
						return
					}
				}
			}
		})
	}
	for i := range testkit.BySize(18, 18, 60) {
		var keys []string
		for j := range 400 {
			keys = append(keys, fmt.Sprintf("%d%03d+", i%6, j))
		}
		l.write(false, keys...)
		l.write(true, keys...)
	}
	over.Store(true)
	wg.Wait()
}

// The top of a stack is found without passing all that were above it, and nothing is missed that
// comes to life among them.
func TestStackWithGaps(t *testing.T) {
	l := &line{t: t, e: openAt(t, Options{Dir: t.TempDir(), MinFree: -1})}
	defer l.e.Close()
	var keys []string
	for i := range 4 * gapKeys {
		keys = append(keys, fmt.Sprintf("%04d", i))
	}
	l.write(false, keys...)
	l.write(true, keys[1:]...)
	q := storage.Query{Range: storage.PrefixRange([]byte("{q}")), Reverse: true, Limit: 1, Bytes: 1}
	c := l.e.cur.Load()
	for _, top := range []string{"0000", "0001", "0500", "2000"} {
		l.write(false, top)
		check(t, l.e.Flush(t.Context()))
		for range 3 {
			c.visited.Store(0)
			page, _, err := l.e.Select(gapSlot, q)
			if err != nil || len(page) != 1 || string(page[0].Value) != top {
				t.Fatalf("the top is %v, %v; want %s", page, err, top)
			}
		}
		if n := c.visited.Load(); n > 0 {
			t.Errorf("a scan passes %d dead keys above %s", n, top)
		}
	}
	l.first("0000")
}

// A scan that has lost its processor for a moment gets its slot watched. Scans must not exclude
// each other from then on: on a busy slot, that took half their rate.
func TestScansOfWatchedSlotShareTheLock(t *testing.T) {
	l := &line{t: t, e: openAt(t, Options{Dir: t.TempDir(), MinFree: -1})}
	defer l.e.Close()
	l.write(false, "a", "b", "c")
	l.first("a")
	c, all := l.e.cur.Load(), storage.PrefixRange([]byte("{q}"))
	c.watchSlot(gapSlot)
	var p *passing
	locked(t, c.mu.RLocker(), "the start of a scan", func() { p = c.pass(gapSlot, all.From) })
	locked(t, &c.mu, "a step or the end of a scan", func() {
		p.begin([]byte("a"))
		p.jump()
		p.beginBelow([]byte("a"))
		p.jumpBack([]byte("a"))
		p.end()
	})
}

// locked calls f while the lock is held, and reports if f waits for it.
func locked(t *testing.T, mu sync.Locker, what string, f func()) {
	mu.Lock()
	unlock := sync.OnceFunc(mu.Unlock)
	defer unlock()
	defer time.AfterFunc(30*time.Second, func() {
		t.Errorf("%s waits for the lock", what)
		unlock()
	}).Stop()
	f()
}

// A scan does not see a key that comes to life while it runs. The gap that it notes must not hide
// that key from later scans, however many others follow it.
func TestKeyBornInGapDuringScan(t *testing.T) {
	names := func(prefix string, n int) (keys []string) {
		for i := range n {
			keys = append(keys, fmt.Sprintf("%s%04d", prefix, i))
		}
		return keys
	}
	for _, others := range []int{0, cache.MaxBorn, 2 * cache.MaxBorn, 3 * cache.MaxBorn} {
		t.Run(fmt.Sprint(others), func(t *testing.T) {
			l := &line{t: t, e: openAt(t, Options{Dir: t.TempDir(), MinFree: -1})}
			defer l.e.Close()
			l.write(false, append(names("b", 2*gapKeys), "a")...)
			l.write(true, names("b", 2*gapKeys)...)
			l.first("a")
			c, all := l.e.cur.Load(), storage.PrefixRange([]byte("{q}"))
			c.watchSlot(gapSlot)
			l.write(false, "a") // no write that began before the watch is left
			l.first("a")
			check(t, c.visit(gapSlot, &all, false, func(*badger.Item) (bool, error) {
				l.write(false, "b0300")
				for keys := range slices.Chunk(names("c", others), 256) {
					l.write(false, keys...)
				}
				return true, l.e.Flush(t.Context())
			}))
			l.write(true, "a")
			l.first("b0300")
			page, _, err := l.e.Scan(gapSlot, []byte("{q}b"), nil, 10, 1<<20)
			if err != nil || len(page) != 1 {
				t.Errorf("%d entries in the gap, %v; want 1", len(page), err)
			}
		})
	}
}

// A write that began before any slot was watched has collected no keys. No gap may hide what it
// brings to life: neither one that was noted before, nor one that a running scan notes afterwards.
func TestWriteFromBeforeTheWatchEndsAllGaps(t *testing.T) {
	c := &content{}
	c.watchSlot(gapSlot)
	early, late := c.pass(gapSlot, nil), c.pass(gapSlot, nil)
	early.edge, late.edge = []byte("z"), []byte("z") // there is nothing to verify
	if early.note("a", "m"); c.gaps[gapSlot].List.End([]byte("b")) == nil {
		t.Fatal("no gap was noted")
	}
	d := stats.NewDelta()
	d.Counts[gapSlot]++
	c.live(d)
	if late.note("n", "z"); len(c.gaps[gapSlot].List) > 0 {
		t.Errorf("the gaps %v may hide a key", c.gaps[gapSlot].List)
	}
}

// New keys are kept while a scan may ask for them, and no longer.
func TestNewKeysAreKeptOnlyForRunningScans(t *testing.T) {
	c := &content{}
	c.watchSlot(gapSlot)
	g := c.gaps[gapSlot]
	for what, release := range map[string]func(){
		"a new key": func() { g.Born("b") }, "housekeeping": c.forgetGaps,
	} {
		p := c.pass(gapSlot, nil)
		g.Born("a")
		release()
		if keys, known := g.BornSince(p.births); !known || !slices.Contains(keys, "a") {
			t.Errorf("after %s, a running scan learns of %q", what, keys)
		}
		p.end()
		if release(); g.Recent != nil {
			t.Errorf("after %s, %q are kept for no scan", what, g.Recent)
		}
	}
}
