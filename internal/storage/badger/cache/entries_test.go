package cache

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// model is a cache beside the data that it stands for.
type model struct {
	t    *testing.T
	c    *Entries
	data map[string]storage.Entry // with tombstones
	lsn  cluster.LSN
	bulk bool // the next commits are bulk work
}

func newModel(t *testing.T, b *Budget) *model {
	m := &model{t: t, c: NewEntries(b), data: map[string]storage.Entry{}}
	m.c.Resume()
	return m
}

// commit sets a key, or deletes it if the value is nil.
func (m *model) commit(key string, value []byte) {
	m.lsn++
	r := record.Record{Slot: cluster.KeySlot([]byte(key)), Key: []byte(key), Value: value,
		Tombstone: value == nil}
	if value != nil && m.lsn%3 == 0 {
		r.ExpiresAt, r.Evictable = int64(m.lsn), m.lsn%2 == 0
	}
	ch := layout.NewChange(m.lsn, &r)
	ch.Bulk = m.bulk
	m.c.Publish(slices.Values([]*layout.Change{&ch}), func() { m.data[key] = ch.Entry() })
}

func (m *model) stamp() Stamp {
	v := m.c.View()
	v.Close()
	return v.Stamp
}

// live returns the entries of a range, as a scan with a detail finds them.
func (m *model) live(r storage.Range, reverse bool, d Detail) (all []storage.Entry) {
	for _, key := range slices.Sorted(maps.Keys(m.data)) {
		if e := m.data[key]; !e.Tombstone && r.Has(e.Key) {
			all = append(all, reduced(e, d))
		}
	}
	if reverse {
		slices.Reverse(all)
	}
	return all
}

func reduced(e storage.Entry, d Detail) storage.Entry {
	if d == Name {
		return storage.Entry{Key: e.Key}
	} else if d == Header {
		e.Value = nil
	}
	return e
}

// fill scans as the engine does. Other things may happen before and after the scan.
func (m *model) fill(r storage.Range, reverse bool, d Detail, limit int, meanwhile func()) {
	f := m.stamp().Fill(r, reverse, d)
	meanwhile()
	all := m.live(r, reverse, d)
	for _, e := range all[:min(len(all), limit)] {
		f.Add(&e)
	}
	meanwhile()
	f.End(len(all) < limit, nil)
}

// read reads a key as the engine does.
func (m *model) read(key string, d Detail, meanwhile func()) {
	s := m.stamp()
	e, ok := m.data[key]
	found := Found{cluster.KeySlot([]byte(key)), reduced(e, d), d}
	if found.Entry.Key = []byte(key); !ok {
		found.Detail = Absent
	}
	if meanwhile(); !e.Tombstone && s.Admits() {
		s.Add(found)
	}
}

// checkWalk compares a scan of the cache with the data. It reports whether the cache had it all.
func (m *model) checkWalk(r storage.Range, reverse bool, d Detail, limit int) bool {
	m.t.Helper()
	v := m.c.View()
	defer v.Close()
	var got []storage.Entry
	rest, ended := v.Walk(r, reverse, d, func(e storage.Entry) bool {
		got = append(got, e)
		return len(got) < limit
	})
	if !ended {
		got = append(got, m.live(rest, reverse, d)...)
	}
	want := m.live(r, reverse, d)
	got, want = got[:min(len(got), limit)], want[:min(len(want), limit)]
	if !reflect.DeepEqual(got, want) {
		m.t.Fatalf("from %.20q to %.20q, reverse %t: got %.20q, want %.20q", r.From, r.To, reverse,
			keysOf(got), keysOf(want))
	}
	return ended
}

func keysOf(all []storage.Entry) (keys []string) {
	for _, e := range all {
		keys = append(keys, fmt.Sprintf("%d:%s", e.LSN, e.Key))
	}
	return keys
}

// checkGet compares a read of the cache with the data. It reports whether the cache knew the key.
func (m *model) checkGet(key string, d Detail) bool {
	m.t.Helper()
	v := m.c.View()
	defer v.Close()
	got, known := v.Get(cluster.KeySlot([]byte(key)), []byte(key), d)
	want, ok := m.data[key]
	if known == Absent && ok || known == d && !reflect.DeepEqual(got, reduced(want, d)) {
		m.t.Fatalf("key %.20q: got %d %.40v, want %.40v", key, known, got, want)
	}
	return known != Nothing
}

// checkSize compares the bytes that the cache has counted with its leaves.
func (m *model) checkSize() {
	m.t.Helper()
	size := int64(0)
	if m.c.tree != nil {
		size = m.c.tree.hints.bytes()
		for l := m.c.tree.first; l != nil; l = l.next {
			size += l.size()
		}
	}
	if b := m.c.budget; size != m.c.Bytes() || b.Used() > b.limit {
		m.t.Fatalf("got %d bytes, want %d; %d of %d are used", m.c.Bytes(), size, b.Used(), b.limit)
	}
}

// Whatever is committed, read, scanned and evicted, and in whichever order, the cache tells the
// truth or nothing.
func TestEntriesAreExact(t *testing.T) {
	for _, limit := range []int64{1, 2 << 10, 16 << 10, 1 << 20} {
		r := rand.New(rand.NewPCG(testseed.For(t), uint64(limit)))
		m := newModel(t, NewBudget(limit))
		key := func() string {
			key := fmt.Sprintf("%03d", r.IntN(120))
			return key + []string{"\x00", strings.Repeat("k", maxKey), ""}[min(2, r.IntN(60))]
		}
		keys := func() storage.Range {
			if all := (storage.Range{}); r.IntN(3) == 0 {
				return all.Between(nil, []byte(key())).After([]byte(key()), false)
			} else if r.IntN(2) == 0 {
				return all.Between([]byte(key()), []byte(key()))
			}
			return storage.PrefixRange([]byte(key()[:r.IntN(3)]))
		}
		write := func() {
			m.bulk = r.IntN(8) == 0
			switch size := []int{0, 10, 300, maxValue + 1}[r.IntN(13)/4]; r.IntN(40) {
			case 0:
				m.commit("{a}"+key(), []byte{})
			case 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12:
				m.commit(key(), nil)
			default:
				m.commit(key(), bytes.Repeat([]byte{byte(m.lsn)}, size))
			}
		}
		meanwhile := func() {
			for r.IntN(2) == 0 {
				write()
			}
			if r.IntN(300) == 0 {
				m.c.Suspend()
				clear(m.data)
				m.c.Resume()
			}
		}
		now := func() int64 { return r.Int64N(2) * r.Int64N(int64(m.lsn)+1) }
		hits := 0
		for range testkit.BySize(200, 2000, 20_000) {
			meanwhile()
			if in := keys(); !in.IsEmpty() {
				reverse, d, n := r.IntN(2) == 0, Name+Detail(r.IntN(3)), 1+r.IntN(40)
				if m.checkWalk(in, reverse, d, n) {
					hits++
				} else {
					m.fill(in, reverse, d, n, meanwhile)
				}
				m.checkTally(storage.TallyQuery{Range: in, Now: now(), Limit: 1 + r.IntN(200)})
			}
			some := make([]string, r.IntN(2*findAtOnce))
			for i := range some {
				some[i] = key()
			}
			m.checkValues(some, now())
			if k, d := key(), Header+Detail(r.IntN(2)); !m.checkGet(k, d) {
				m.read(k, d, meanwhile)
			}
			m.checkSize()
		}
		if limit == 1<<20 && hits == 0 {
			t.Error("the cache has answered no scan")
		}
	}
}

func nothing() {}

// What was read once is known from then on, also after changes within its range.
func TestEntriesAnswerWhatWasRead(t *testing.T) {
	for _, reverse := range []bool{false, true} {
		m := newModel(t, NewBudget(0))
		for _, key := range []string{"a", "m/", "m/1", "m/2", "z"} {
			m.commit(key, []byte(key))
		}
		in := storage.PrefixRange([]byte("m/"))
		m.read("m/", Value, nothing)
		v := m.c.View()
		rest, _ := v.Walk(in, reverse, Name, func(storage.Entry) bool { return true })
		v.Close()
		m.fill(rest, reverse, Name, 10, nothing)
		for _, step := range []func(){nothing, func() { m.commit("m/3", []byte{}) },
			func() { m.commit("m/", nil) }, func() { m.commit("m/3", nil) }} {
			if step(); !m.checkWalk(in, reverse, Name, 10) || !m.checkWalk(in, !reverse, Name, 10) {
				t.Fatalf("after %d commits, the cache does not know the range", m.lsn)
			}
		}
	}
}

// A read of far more than the cache holds leaves it the entries that are read again and again.
func TestEntriesKeepWhatIsReadOften(t *testing.T) {
	m := newModel(t, NewBudget(32<<10))
	read := func(key string) (hit bool) {
		if _, ok := m.data[key]; !ok {
			m.commit(key, make([]byte, 100))
		}
		if hit = m.checkGet(key, Value); !hit {
			m.read(key, Value, nothing)
		}
		return hit
	}
	const often = 20
	for i := range 6000 {
		read(fmt.Sprint(i * 7919 % 6000))
		if hit := read(fmt.Sprint(i%often*300, "+")); !hit && i >= often {
			t.Fatalf("after %d other keys, one that is read often is gone", i)
		}
	}
}

// Two busy caches end with about equal shares of their budget, and an idle one has none.
func TestBudgetIsShared(t *testing.T) {
	b := NewBudget(128 << 10)
	first, second := newModel(t, b), newModel(t, b)
	for _, m := range []*model{first, second} {
		m.fill(storage.Range{}, false, Value, 1, nothing)
		for i := 0; i < 4000; i++ {
			m.commit(fmt.Sprint(i), make([]byte, 500))
			m.read(fmt.Sprint(i), Value, nothing)
		}
		m.checkSize()
	}
	if x, y := first.c.Bytes(), second.c.Bytes(); min(x, y) < b.limit/3 {
		t.Errorf("got shares of %d and %d bytes, want about half of %d", x, y, b.limit)
	}
	first.c.ClearIfIdle()
	first.c.ClearIfIdle()
	if b.Used() != second.c.Bytes() {
		t.Errorf("got %d bytes in an idle cache, want none", b.Used()-second.c.Bytes())
	}
}

// Commits wait for a walk. So it leaves a long range to the database, even if it finds only notes
// of absent keys there.
func TestWalkIsShort(t *testing.T) {
	for _, absent := range []bool{false, true} {
		m := newModel(t, NewBudget(0))
		m.fill(storage.Range{}, false, Name, 1, func() {})
		for i := range maxWalk + 1 {
			if key := fmt.Sprint(i); absent {
				m.read(key, Value, func() {})
			} else {
				m.commit(key, []byte{})
			}
		}
		for _, reverse := range []bool{false, true} {
			if m.checkWalk(storage.Range{}, reverse, Name, 2*maxWalk) {
				t.Errorf("absent %t, reverse %t: the walk has passed all marks", absent, reverse)
			}
		}
	}
}

func TestFullCacheAdmitsALongReadThatHasComeBefore(t *testing.T) {
	b := NewBudget(1 << 20)
	m := newModel(t, b)
	b.used.Add(b.limit - 1) // as if another cache had it all
	for i := range 100 {
		key := []byte(fmt.Sprint("long", i))
		first, second := m.stamp().AdmitsMany(MaxRead, key), m.stamp().AdmitsMany(MaxRead, key)
		if first || !second {
			t.Fatalf("read %d is admitted the first time: %v, and the second: %v", i, first, second)
		}
	}
}

// A host without work still reads a few keys. They do not keep the others.
func TestNearlyIdleCacheIsCleared(t *testing.T) {
	const keys = 8 * agedAtOnce
	m := newModel(t, NewBudget(0))
	for i := range keys {
		m.commit(fmt.Sprint(i), make([]byte, 1000))
		m.read(fmt.Sprint(i), Value, nothing)
	}
	m.c.ClearIfIdle()
	for i := 0; i < keys; i += 50 {
		if !m.checkGet(fmt.Sprint(i), Value) {
			t.Fatal("a cache that was just filled is cleared")
		}
	}
	m.c.ClearIfIdle()
	if !m.checkGet("0", Value) {
		t.Fatal("a cache in use is cleared")
	}
	m.c.ClearIfIdle()
	if got := m.c.budget.Used(); got != 0 {
		t.Errorf("one key keeps %d bytes", got)
	}
}

func TestSmallTableStaysCachedThroughBulkWork(t *testing.T) {
	m := newModel(t, NewBudget(0))
	all := storage.PrefixRange([]byte("k"))
	m.fill(all, false, Value, 10, nothing)
	m.bulk = true
	for i := range 500 {
		m.commit(fmt.Sprint("k", i), []byte("v"))
	}
	if !m.checkWalk(all, false, Value, MaxRead) {
		t.Error("the range is no longer cached")
	}
}
