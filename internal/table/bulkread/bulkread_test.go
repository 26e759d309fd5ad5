//go:build heavy

package bulkread_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/table/bulkread"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// Package apitest compares these reads with Scan and GetMany, in clusters and under faults.

var must = testkit.Must

func open(t testing.TB, o kv.Options) *kv.Node {
	t.Helper()
	o.Sync = kv.SyncNever
	n, err := kv.Open(t.Context(), o)
	must(t, err)
	t.Cleanup(func() { must(t, n.Close()) })
	return n
}

func keyUnder(prefix string) func([]byte, int) []byte {
	return func(dst []byte, i int) []byte { return fmt.Appendf(dst, "%s%05d", prefix, i) }
}

func fill(t testing.TB, n *kv.Node, prefix string, count int) {
	t.Helper()
	var b kv.Batch
	for i := range count {
		b.Set(keyUnder(prefix)(nil, i), []byte("value"))
	}
	_, err := n.Write(t.Context(), &b)
	must(t, err)
}

func ignore(int, []byte, int64) bool { return true }

func TestRepeatedReadsFillTheCache(t *testing.T) {
	testkit.Slow(t)
	const size = 2500
	var cache storage.Cache
	o := kv.Options{Dir: t.TempDir()}
	testcluster.Hooks(&o).Engine = func(e storage.Engine) storage.Engine {
		cache = e.(storage.Cache)
		return e
	}
	n := open(t, o)
	r := n.Reader(t.Context())
	cachedKeys := func(prefix []byte) int {
		var keys storage.List
		for before := -1; keys.Len() > before; {
			q := storage.Query{Range: storage.PrefixRange(prefix), Limit: size}
			if before = keys.Len(); before > 0 {
				q.Range = q.After(keys.At(before-1), false)
			}
			cache.AppendKeys(&keys, q, 0, 0)
		}
		return keys.Len()
	}
	reads := map[string]func(prefix []byte) error{
		"{t}scan/": func(prefix []byte) (err error) {
			for _, err = range r.Scan(prefix, kv.KeysOnly()) {
			}
			return err
		},
		"{t}keys/": func(prefix []byte) error {
			return bulkread.Keys(r, []*bulkread.Range{{Prefix: prefix, Limit: 2 * size}}, new(int))
		},
		"{t}count/": func(prefix []byte) error {
			_, err := bulkread.Count(r, bulkread.Range{Prefix: prefix})
			return err
		},
	}
	for prefix := range reads {
		fill(t, n, prefix, size)
	}
	for prefix, read := range reads {
		must(t, read([]byte(prefix)))
		if got := cachedKeys([]byte(prefix)); got > 0 {
			t.Errorf("one read of %s has brought %d keys into the cache", prefix, got)
		}
		for range 8 { // two pages may displace each other's notes by chance
			must(t, read([]byte(prefix)))
		}
		if got := cachedKeys([]byte(prefix)); got != size {
			t.Errorf("the cache has %d of the %d keys of %s", got, size, prefix)
		}
	}
}

// Cached keys should take a few dozen allocations, however many they are.
func BenchmarkCachedKeys(b *testing.B) {
	const size = 2500
	n := open(b, kv.Options{Dir: b.TempDir()})
	fill(b, n, "{t}keys/", size)
	r := n.Reader(b.Context())
	rg := bulkread.Range{Prefix: []byte("{t}keys/"), Limit: 2 * size}
	b.ReportAllocs()
	for b.Loop() {
		rg.Keys.Reset()
		rg.Ended = false
		must(b, bulkread.Keys(r, []*bulkread.Range{&rg}, new(int)))
		if rg.Keys.Len() != size {
			b.Fatalf("got %d of %d keys", rg.Keys.Len(), size)
		}
	}
}

func TestALargeCountLeavesASmallCacheAlone(t *testing.T) {
	testkit.Slow(t)
	var engine storage.Engine
	o := kv.Options{Dir: t.TempDir(), CacheBytes: 64 << 10}
	testcluster.Hooks(&o).Engine = func(e storage.Engine) storage.Engine {
		engine = e
		return e
	}
	n := open(t, o)
	fill(t, n, "{t}a", 1000)
	fill(t, n, "{t}b", 1000) // or the count of the slot would tell
	for range 3 {
		count, err := bulkread.Count(n.Reader(t.Context()), bulkread.Range{Prefix: []byte("{t}a")})
		if used := engine.Stats().CacheBytes; err != nil || count != 1000 || used > 8<<10 {
			t.Fatalf("the count is %d, %v, and the cache takes %d bytes", count, err, used)
		}
	}
}

// After a load, or on a host that has run for long, the cache is always full.
func TestARepeatedScanEntersAFullCache(t *testing.T) {
	testkit.Slow(t)
	var cache storage.Cache
	o := kv.Options{Dir: t.TempDir(), CacheBytes: 1 << 20}
	testcluster.Hooks(&o).Engine = func(e storage.Engine) storage.Engine {
		cache = e.(storage.Cache)
		return e
	}
	n := open(t, o)
	read := func(prefix string) {
		rg := &bulkread.Range{Prefix: []byte(prefix), Limit: 1000}
		must(t, bulkread.Keys(n.Reader(t.Context()), []*bulkread.Range{rg}, new(int)))
	}
	const ranges = 40
	prefixOf := func(i int) string { return fmt.Sprintf("{t}%d/", i) }
	for i := range ranges {
		fill(t, n, prefixOf(i), 130)
	}
	other := "{t}" + strings.Repeat("x", 500)
	read(other) // so the cache takes what is written there, until it is full
	fill(t, n, other, 2500)
	reads := 0
	for i := range ranges {
		q := storage.Query{Range: storage.PrefixRange([]byte(prefixOf(i))), Limit: 1000}
		for ; !cache.AppendKeys(new(storage.List), q, 0, 0); reads++ {
			read(prefixOf(i))
		}
	}
	if reads > 16*ranges { // 8 for each are expected, and would be 32 at the rate of short reads
		t.Errorf("%d ranges have entered the cache after %d reads", ranges, reads)
	}
	t.Log(reads)
}

// f runs without a lock of the store: a write, which needs the cache's, does not wait for it.
func TestValuesLetTheCallerWrite(t *testing.T) {
	testkit.Slow(t)
	n := open(t, kv.Options{Dir: t.TempDir()})
	fill(t, n, "{t}", 3)
	r := n.Reader(t.Context())
	if _, fromDisk, err := bulkread.Values(r, 3, keyUnder("{t}"), ignore); fromDisk != 3 {
		t.Errorf("the cache has lacked %d values: %v", fromDisk, err)
	}
	// The cache takes each write into a range that it knows.
	must(t, bulkread.Keys(r, []*bulkread.Range{{Prefix: []byte("{t}"), Limit: 9}}, new(int)))
	fill(t, n, "{t}", 3)
	var got []string
	key := keyUnder("{t}")
	cached, _, err := bulkread.Values(r, 3, key, func(i int, value []byte, _ int64) bool {
		must(t, n.Set(t.Context(), key(nil, i), []byte("other")))
		got = append(got, string(value))
		return i < 1
	})
	if err != nil || cached != 2 || fmt.Sprint(got) != "[value value]" {
		t.Errorf("got %q, %d of them cached, and %v", got, cached, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, _, err = bulkread.Values(n.Reader(ctx), 3, keyUnder("{t}"), ignore)
	if !errors.Is(err, ctx.Err()) {
		t.Errorf("a cancelled read returns %v", err)
	}
}

func TestValuesThatExceedOneAnswer(t *testing.T) {
	testkit.Slow(t)
	n := open(t, kv.Options{})
	must(t, n.Set(t.Context(), []byte("large"), make([]byte, format.MaxRecordSize)))
	read := func(r kv.Reader) error {
		found := 0
		_, _, err := bulkread.Values(r, 70,
			func(dst []byte, _ int) []byte { return append(dst, "large"...) },
			func(i int, value []byte, _ int64) bool {
				if i == found && len(value) == format.MaxRecordSize {
					found++
				}
				return true
			})
		if err == nil && found != 70 {
			err = fmt.Errorf("a %T finds %d values", r, found)
		}
		return err
	}
	must(t, read(n.Reader(t.Context())))
	must(t, n.ReadTransact(t.Context(), func(tx *kv.ReadTx) error { return read(tx) }))
}

func TestARangeCostsAQuarterOfAScan(t *testing.T) {
	n := open(t, kv.Options{})
	fill(t, n, "{t}", 10)
	err := n.Transact(t.Context(), func(tx *kv.Tx) error {
		for i := 0; ; i++ {
			rg, series := &bulkread.Range{Prefix: []byte("{t}"), Limit: 4}, 0
			for !rg.Ended {
				if err := bulkread.Keys(tx, []*bulkread.Range{rg}, &series); err != nil {
					return fmt.Errorf("range %d: %w", i, err)
				}
			}
		}
	})
	for _, want := range []string{"range 256:", "64 scans", "In,",
		"DeleteMany", "only reads, use Snapshot"} {
		if !errors.Is(err, kv.ErrTooLarge) || !strings.Contains(err.Error(), want) {
			t.Errorf("the error lacks %q: %v", want, err)
		}
	}
}

// query reads as a query of a table does, with a second query within it.
func query(t *testing.T, r kv.Reader, failure error) {
	r, call := bulkread.Begin(r)
	defer call.End(failure)
	rg := &bulkread.Range{Prefix: []byte("{secret}0"), Limit: 10}
	must(t, bulkread.Keys(r, []*bulkread.Range{rg}, new(int)))
	call.Add(kv.TableRead{Table: "people", Index: "status", Entries: rg.Keys.Len()})
	call.Add(kv.TableRead{Table: "people", Records: 1})
	r, inner := bulkread.Begin(r)
	defer inner.End(nil)
	_, _, err := bulkread.Values(r, 2, keyUnder("{secret}"), ignore)
	must(t, err)
	inner.Add(kv.TableRead{Table: "people", Records: 2, Decoded: 1})
}

func TestAQueryIsOneCall(t *testing.T) {
	type callerKey struct{}
	var calls []kv.Call
	var log strings.Builder
	slow := kv.SlowLog(slog.New(slog.NewTextHandler(&log, nil)), kv.SlowLogOptions{Threshold: -1})
	n := open(t, kv.Options{Trace: func(ctx context.Context, c kv.Call) {
		if ctx.Value(callerKey{}) != nil {
			calls = append(calls, c)
			slow(ctx, c)
		}
	}})
	fill(t, n, "{secret}", 3)
	ctx := context.WithValue(t.Context(), callerKey{}, true)
	query(t, n.Reader(ctx), fmt.Errorf("%w: secret", kv.ErrTooLarge))
	must(t, n.Transact(ctx, func(tx *kv.Tx) error {
		query(t, tx, nil)
		query(t, tx.Peek(), nil)
		return nil
	}))
	if len(calls) != 2 {
		t.Fatalf("the hook has seen %+v", calls)
	}
	for i, op := range []string{"Query", "Transact"} {
		c, times := calls[i], i+1
		want := []kv.TableRead{{Table: "people", Index: "status", Entries: 3 * times},
			{Table: "people", Records: 3 * times, Decoded: times}}
		if c.Op != op || !reflect.DeepEqual(c.Reads, want) || string(c.Key) != "{secret}0" {
			t.Errorf("the hook has seen %+v, want a %s with %+v", c, op, want)
		}
	}
	const line = `read="people/status 3 entries, people 3 records" failure=invalid`
	if text := log.String(); !strings.Contains(text, line) || strings.Contains(text, "secret") {
		t.Errorf("the log has: %s", text)
	}
}

func TestAQueryWithoutATraceKeepsItsReader(t *testing.T) {
	r := open(t, kv.Options{}).Reader(t.Context())
	for _, r := range []kv.Reader{r, struct{ kv.Reader }{r}} {
		if same, call := bulkread.Begin(r); same != r || call.Traced() {
			t.Errorf("a %T has become a %T; traced: %v", r, same, call.Traced())
		}
	}
}
