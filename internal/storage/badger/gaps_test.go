package badger

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/storage"
)

var gapSlot = cluster.KeySlot([]byte("{q}"))

func TestBehind(t *testing.T) {
	for prefix, want := range map[string]string{"\x80\x00": "\x80\x01", "\x91\xd1": "\x91\xd2", "\x80\xff\xff": "\x81", "\x80\xff": "\x81", "\x80a\xff": "\x80b"} {
		if got := string(behind([]byte(prefix))); got != want {
			t.Errorf("behind %q lies %q, want %q", prefix, got, want)
		}
	}
}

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
	push(20_000)
	pop(19_900)
	for range 3 {
		l.first(name(head))
	}
	c := l.e.cur.Load()
	c.visited.Store(0)
	const turns = 100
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
	seed := rand.Uint64()
	t.Log("seed", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	l := &line{t: t, e: openAt(t, Options{Dir: t.TempDir(), MinFree: -1})}
	defer l.e.Close()
	const keys = 6000
	name := func(i int) string { return fmt.Sprintf("%05d", i) }
	alive := map[string]bool{}
	for round := range 150 {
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
				if k := name(i); alive[k] && strings.HasPrefix(k, prefix) && k > after && len(want) < limit {
					want = append(want, k)
				}
			}
			page, _, err := l.e.Scan(gapSlot, []byte("{q}"+prefix), []byte("{q}"+after), limit, 1<<30)
			check(t, err)
			for _, en := range page {
				got = append(got, string(en.Value))
			}
			if !slices.Equal(got, want) {
				t.Fatalf("round %d: %q behind %q: %d entries %.60q, want %d %.60q", round, prefix, after, len(got), got, len(want), want)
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
					if !slices.ContainsFunc(page, func(e storage.Entry) bool { return bytes.Equal(e.Value, []byte(k)) }) {
						t.Errorf("%s is missing among %d", k, len(page))
						return
					}
				}
			}
		})
	}
	for i := range 60 {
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
