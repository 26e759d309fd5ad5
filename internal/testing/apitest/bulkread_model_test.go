//go:build heavy

package apitest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/table/bulkread"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// bulkModel compares package bulkread with Scan and GetMany, in two groups on disk.
type bulkModel struct {
	*txRig
	rnd      *rand.Rand
	prefixes []string        // one in each group, and one without a tag
	nodes    []int           // that run
	written  map[string]bool // keys that were set, and never deleted
	cached   int             // values that have come from a cache
}

// bulkKeys is how many keys a prefix may have. They take more than one page.
const bulkKeys = 1500

func bulkKey(prefix string, i int) []byte { return fmt.Appendf(nil, "%s%05d", prefix, i) }

func TestBulkReadsShowWhatScanAndGetManyShow(t *testing.T) {
	testkit.Slow(t)
	for name, cacheBytes := range map[string]int64{"all cached": 0, "evicting": 80 << 10} {
		t.Run(name, func(t *testing.T) {
			txSetup{disk: true, options: func(_ int, o *kv.Options) { o.CacheBytes = cacheBytes },
				more: []kvtest.Option{kvtest.WithCoordinator(cluster.WithAutoFailover(true))},
			}.run(t, func(t *testing.T, r *txRig) { runBulkModel(t, r) })
		})
	}
}

func runBulkModel(t *testing.T, r *txRig) {
	m := &bulkModel{txRig: r, rnd: rand.New(rand.NewPCG(testseed.For(t), 0)),
		prefixes: []string{fmt.Sprintf("{%s}", r.a), fmt.Sprintf("{%s}", r.b), "plain/"},
		nodes:    []int{primaryA, caller, primaryB, replicaB}, written: map[string]bool{}}
	for i, count := range []int{bulkKeys, bulkKeys, 50} {
		must(t, r.Node(caller).Transact(r.ctx, func(tx *kv.Tx) error {
			for k := range count {
				if k%8 > 0 {
					tx.Set(bulkKey(m.prefixes[i], k), []byte("first"))
					m.written[string(bulkKey(m.prefixes[i], k))] = true
				}
			}
			return nil
		}))
	}
	for range 2 {
		for range testkit.BySize(12, 60, 600) {
			m.round()
		}
		m.besideWriters()
		if m.nodes[0] == primaryA {
			r.Kill(primaryA)
			m.nodes = m.nodes[1:]
			m.besideWriters() // these reads and writes meet the failover
			r.WaitState(caller, replica.Primary)
		}
	}
	if m.cached == 0 {
		t.Error("no value has come from a cache")
	}
}

func (m *bulkModel) node() *kv.Node    { return m.Node(m.nodes[m.rnd.IntN(len(m.nodes))]) }
func (m *bulkModel) anyPrefix() string { return m.prefixes[m.rnd.IntN(len(m.prefixes))] }

func (m *bulkModel) write(tx *kv.Tx) {
	for range 30 {
		key, value := bulkKey(m.anyPrefix(), m.rnd.IntN(bulkKeys)), fmt.Append(nil, m.rnd.Int())
		switch m.rnd.IntN(20) {
		case 0:
			tx.Set(key, nil)
		case 1:
			tx.Set(key, make([]byte, 5000)) // the cache does not take it
		case 2, 3, 4:
			tx.Set(key, value, kv.TTL(time.Duration(1+m.rnd.IntN(20))*time.Millisecond))
		case 5, 6, 7, 8:
			tx.Delete(key)
			delete(m.written, string(key))
		default:
			tx.Set(key, value)
		}
	}
}

// round writes, lets entries expire, and compares through each kind of Reader. No time passes
// during a comparison, so nothing expires in between.
func (m *bulkModel) round() {
	must(m.t, m.node().Transact(m.ctx, func(tx *kv.Tx) error { m.write(tx); return nil }))
	open, err := m.node().Begin(m.ctx)
	must(m.t, err)
	defer open.Rollback()
	m.write(open.Tx)
	time.Sleep(time.Duration(m.rnd.IntN(8)) * time.Millisecond)
	for _, i := range m.nodes {
		m.compare(m.Node(i).Reader(m.ctx))
	}
	switch n := m.node(); m.rnd.IntN(7) {
	case 0:
		m.compare(open)
	case 1:
		m.compare(open.Peek())
	case 2:
		m.compare(struct{ kv.Reader }{n.Reader(m.ctx)})
	case 3:
		m.compare(n.Reader(m.ctx, kv.Linearizable()))
	case 4:
		m.compare(n.Reader(m.ctx, kv.Stale(time.Minute)))
	case 5:
		must(m.t, n.Snapshot(m.ctx, nil, func(tx *kv.ReadTx) error { m.compare(tx); return nil }))
	case 6:
		must(m.t, n.ReadTransact(m.ctx, func(tx *kv.ReadTx) error { m.compare(tx); return nil }))
	}
}

func (m *bulkModel) anyRange() *bulkread.Range {
	prefix := m.anyPrefix()
	rg := &bulkread.Range{Prefix: []byte(prefix), Reverse: m.rnd.IntN(2) == 0,
		Cut: m.rnd.IntN(len(prefix) + 1)}
	if m.rnd.IntN(2) == 0 {
		rg.From = bulkKey(prefix, m.rnd.IntN(bulkKeys))
	}
	if m.rnd.IntN(2) == 0 {
		rg.To = bulkKey(prefix, m.rnd.IntN(bulkKeys))
	}
	return rg
}

// bulkLine describes an entry by a key or a value, and by its expiry.
func bulkLine(b []byte, expiresAt int64) string {
	return string(b) + "@" + strconv.FormatInt(expiresAt, 10)
}

func millisOf(it kv.Item) int64 { return max(it.ExpiresAt.UnixMilli(), 0) }

// scanLines is the ordinary way to read a range.
func (m *bulkModel) scanLines(r kv.Reader, rg *bulkread.Range) (lines []string) {
	opts := []kv.ScanOption{kv.Between(rg.From, rg.To)}
	if rg.Reverse {
		opts = append(opts, kv.Reverse())
	}
	for it, err := range r.Scan(rg.Prefix, opts...) {
		must(m.t, err)
		lines = append(lines, bulkLine(it.Key[rg.Cut:], millisOf(it)))
	}
	return lines
}

// keyLines reads some ranges together, in steps of random sizes.
func (m *bulkModel) keyLines(r kv.Reader, ranges ...*bulkread.Range) [][]string {
	lines, series := make([][]string, len(ranges)), 0
	for slices.ContainsFunc(ranges, func(rg *bulkread.Range) bool { return !rg.Ended }) {
		for _, rg := range ranges {
			rg.Limit = []int{1, 100, 300, 1024, 2000}[m.rnd.IntN(5)]
		}
		must(m.t, bulkread.Keys(r, ranges, &series))
	}
	for i, rg := range ranges {
		for k := range rg.Keys.Len() {
			lines[i] = append(lines[i], bulkLine(rg.Keys.At(k), rg.Keys.ExpiresAt(k)))
		}
	}
	return lines
}

func (m *bulkModel) valueLines(r kv.Reader, keys [][]byte) (lines []string) {
	cached, _, err := bulkread.Values(r, len(keys),
		func(dst []byte, i int) []byte { return append(dst, keys[i]...) },
		func(i int, value []byte, expiresAt int64) bool {
			if value == nil {
				value = []byte("nothing")
			}
			lines = append(lines, bulkLine(value, expiresAt))
			return i == len(lines)-1
		})
	must(m.t, err)
	m.cached += cached
	return lines
}

func (m *bulkModel) getLines(r kv.Reader, keys [][]byte) (lines []string) {
	items, err := r.GetMany(keys)
	must(m.t, err)
	for _, it := range items {
		if !it.Exists() {
			it.Value = []byte("nothing")
		}
		lines = append(lines, bulkLine(it.Value, millisOf(it)))
	}
	return lines
}

func (m *bulkModel) same(what string, r kv.Reader, got, want []string) {
	m.t.Helper()
	if !slices.Equal(got, want) {
		i := 0
		for i < min(len(got), len(want)) && got[i] == want[i] {
			i++
		}
		m.t.Fatalf("%s through a %T differs from line %d on: %.99s, want %.99s", what, r, i,
			strings.Join(got[i:], " "), strings.Join(want[i:], " "))
	}
}

// compare makes each bulk read first, so that it is the one that meets what has expired. It makes
// it again afterwards, when the ordinary read may have filled the cache.
func (m *bulkModel) compare(r kv.Reader) {
	counted := *m.anyRange()
	counted.Limit = m.rnd.IntN(2) * m.rnd.IntN(bulkKeys)
	count, err := bulkread.Count(r, counted)
	want := len(m.scanLines(r, &counted))
	if counted.Limit > 0 {
		want = min(want, counted.Limit)
	}
	if err != nil || count != want {
		m.t.Fatalf("a %T counts %d, %v; want %d", r, count, err, want)
	}

	a, b := *m.anyRange(), *m.anyRange()
	first := m.keyLines(r, new(a), new(b))
	m.same("Keys", r, first[0], m.scanLines(r, &a))
	m.same("Keys", r, first[1], m.scanLines(r, &b))
	m.same("Keys", r, m.keyLines(r, new(a))[0], first[0])

	var keys [][]byte
	prefix, mixed := m.anyPrefix(), m.rnd.IntN(4) == 0
	for range []int{3, 3, 20, 20, 20, 1100}[m.rnd.IntN(6)] {
		if mixed {
			prefix = m.anyPrefix()
		}
		keys = append(keys, bulkKey(prefix, m.rnd.IntN(bulkKeys)))
	}
	if m.rnd.IntN(2) == 0 { // the cache answers only if all exist
		keys = slices.DeleteFunc(keys, func(key []byte) bool { return !m.written[string(key)] })
	}
	values := m.valueLines(r, keys)
	m.same("Values", r, values, m.getLines(r, keys))
	m.same("Values", r, m.valueLines(r, keys), values)
}

// bulkWindow is how many keys the writer of besideWriters keeps under each of its prefixes.
const bulkWindow = 150

// besideWriters reads while transactions move a window of keys in both groups: step i adds the key
// i, deletes an earlier one, and sets a counter to i. Each read must lie between what ordinary
// reads show before and after it, whichever group they ask.
func (m *bulkModel) besideWriters() {
	name := fmt.Sprintf("w%d/", m.rnd.Int())
	prefixes, writer := []string{m.prefixes[0] + name, m.prefixes[1] + name}, m.node()
	step := func(from, to int) error {
		return writer.Transact(m.ctx, func(tx *kv.Tx) error {
			for _, prefix := range prefixes {
				for i := from; i <= to; i++ {
					tx.Set(bulkKey(prefix+"k", i), nil)
					tx.Delete(bulkKey(prefix+"k", max(i-bulkWindow, 0)))
				}
				tx.Set([]byte(prefix+"step"), fmt.Append(nil, to))
			}
			return nil
		})
	}
	must(m.t, step(1, bulkWindow))
	var writing sync.WaitGroup
	defer writing.Wait()
	var done atomic.Bool
	writing.Go(func() {
		defer done.Store(true)
		for i := bulkWindow + 1; i < bulkWindow+testkit.BySize(30, 200, 1000); i++ {
			if err := step(i, i); err != nil {
				m.t.Error(err)
				return
			}
		}
	})
	for reads := 0; !done.Load(); reads++ {
		m.readWindow(m.ctx, prefixes)
		if reads%8 == 7 {
			time.Sleep(time.Millisecond) // the writer may be waiting for time to pass
		}
	}
	for _, prefix := range prefixes { // the other comparisons cover the whole tag
		must(m.t, errorOf(writer.DeletePrefix(m.ctx, []byte(prefix))))
	}
}

func (m *bulkModel) readWindow(ctx context.Context, prefixes []string) {
	number := func(line string) int {
		text, _, _ := strings.Cut(line, "@")
		i, err := strconv.Atoi(text)
		must(m.t, err)
		return i
	}
	stepOf := func(prefix string) [][]byte { return [][]byte{[]byte(prefix + "step")} }
	stepNow := func() int {
		return number(m.getLines(m.node().Reader(ctx), stepOf(prefixes[m.rnd.IntN(2)]))[0])
	}
	prefix, r := prefixes[m.rnd.IntN(2)], m.node().Reader(ctx)
	keys := bulkread.Range{Prefix: []byte(prefix + "k"), Cut: len(prefix) + 1}
	before := stepNow()
	step, lines := number(m.valueLines(r, stepOf(prefix))[0]), m.keyLines(r, new(keys))[0]
	count, err := bulkread.Count(r, keys)
	must(m.t, err)
	after := stepNow()
	lasting := 0 // of the keys that were there all the time
	for k, line := range lines {
		i := number(line)
		if i <= before-bulkWindow || i > after || k > 0 && i <= number(lines[k-1]) {
			m.t.Fatalf("between the steps %d and %d, Keys finds %v", before, after, lines)
		} else if i > after-bulkWindow && i <= before {
			lasting++
		}
	}
	moved := after - before
	if step < before || step > after || lasting != max(bulkWindow-moved, 0) ||
		count < bulkWindow-moved || count > bulkWindow+moved {
		m.t.Fatalf("between the steps %d and %d, Values finds %d, Count %d and Keys %v",
			before, after, step, count, lines)
	}
}
