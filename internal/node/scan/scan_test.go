package scan

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// keysIn returns the keys of a page, after it has checked the page's limits.
func keysIn(t *testing.T, entries []storage.Entry, q storage.Query) (keys [][]byte) {
	t.Helper()
	for i, e := range entries {
		if i >= q.Limit || q.Bytes <= 0 || q.KeysOnly != (e.Value == nil) {
			t.Fatalf("entry %d does not fit %+v", i, q)
		}
		keys, q.Bytes = append(keys, e.Key), q.Bytes-len(e.Key)-len(e.Value)
	}
	return keys
}

func TestBySlotAgainstAModel(t *testing.T) {
	d := newDice(t)
	for range testkit.BySize(200, 100, 5000) {
		m, q := d.model(), SlotQuery{Query: d.query()}
		q.First, q.Last = d.run()
		slots := cluster.Slots(cluster.Slot(q.First), cluster.Slot(q.Last))
		want := bySlot(m.want(q.Range, slots, q.Reverse), q.Reverse)
		if q.Reverse {
			q.First, q.Last = q.Last, q.First
		}
		var got [][]byte
		for q.First >= 0 && slots.Has(cluster.Slot(q.First)) {
			p, err := BySlot(t.Context(), m, q)
			if err != nil || p.Next == q.First &&
				(p.Cursor == nil || bytes.Equal(p.Cursor, q.Cursor)) {
				t.Fatalf("%+v makes no progress: %v", q, err)
			}
			got, q.First, q.Cursor = append(got, keysIn(t, p.Entries, q.Query)...), p.Next, p.Cursor
		}
		if !slices.EqualFunc(got, want, bytes.Equal) {
			t.Fatalf("%+v:\n%q, want\n%q", q, got, want)
		}
	}
}

func TestByKeyAgainstAModel(t *testing.T) {
	d := newDice(t)
	for range testkit.BySize(200, 100, 5000) {
		m, q := d.model(), KeyQuery{Query: d.query()}
		first, last := d.run()
		q.Slots = cluster.Slots(cluster.Slot(first), cluster.Slot(last))
		want := m.want(q.Range, q.Slots, q.Reverse)
		var got [][]byte
		for {
			p, err := ByKey(t.Context(), m, q)
			if err != nil || p.Cursor != nil && !q.Has(p.Cursor) {
				t.Fatalf("%+v makes no progress: %v", q, err)
			}
			if got = append(got, keysIn(t, p.Entries, q.Query)...); p.Cursor == nil {
				break
			}
			q.Range = q.After(p.Cursor, q.Reverse)
		}
		if !slices.EqualFunc(got, want, bytes.Equal) {
			t.Fatalf("%+v:\n%q, want\n%q", q, got, want)
		}
	}
}

func page(prefix string, limit int) storage.Query {
	return storage.Query{Range: storage.PrefixRange([]byte(prefix)), Limit: limit, Bytes: 1 << 20}
}

func TestCostOfAPage(t *testing.T) {
	m := newModel(slices.Concat(keysOf("user/%05d", 30_000), keysOf("job/{a}%d", 2000),
		keysOf("job/{b}%d", 2000)), nil)
	for _, c := range []struct {
		prefix       string
		limit, found int
		sorted       bool
		most         cost
	}{
		{"user/0001", 256, 10, false, cost{1, 10, 10, 0}},
		{"user/0001", 256, 10, true, cost{1, 10, 10, 0}},
		{"nobody/", 256, 0, false, cost{1, 0, 0, 0}},
		{"nobody/", 256, 0, true, cost{1, 0, 0, 0}},
		{"user/", 10, 10, false, cost{3, 200, 0, 12}},
		{"user/", 10, 10, true, cost{1, 10, 10, 0}},
		{"", 10, 10, false, cost{0, 0, 0, 10}},
		{"user/01", 10, 10, false, cost{10, 1100, 10, 300}},
		{"job/", 256, 256, false, cost{3, 2 * tagKeys, 0, 3}},
		{"job/", 256, 256, true, cost{1, tagKeys, 1, 1}},
		{"job/", 4000, 4000, true, cost{2, 2 * tagKeys, 2, 2}},
		{"job/{b}1", 256, 256, true, cost{0, 0, 0, 1}},
	} {
		m.cost = cost{}
		var entries []storage.Entry
		if q := page(c.prefix, c.limit); c.sorted {
			p, _ := ByKey(t.Context(), m, KeyQuery{q, cluster.AllSlots()})
			entries = p.Entries
		} else {
			p, _ := BySlot(t.Context(), m, SlotQuery{Query: q, Last: cluster.NumSlots - 1})
			entries = p.Entries
		}
		if got := m.cost; len(entries) != c.found || got.seeks > c.most.seeks ||
			got.steps > c.most.steps || got.lookups > c.most.lookups || got.slots > c.most.slots {
			t.Errorf("%+v: %d entries for %+v", c, len(entries), got)
		}
	}
}

// A split leaves the keys of the other group in the index until they are removed.
func TestPageEndsAfterManySkippedKeys(t *testing.T) {
	keys := keysOf("k%05d", 2*maxSkipped)
	for name, c := range map[string]struct {
		m     *model
		slots cluster.SlotSet
	}{
		"gone":       {newModel(nil, keys), cluster.AllSlots()},
		"not served": {newModel(keys, nil), cluster.SlotSet{}},
	} {
		p, err := ByKey(t.Context(), c.m, KeyQuery{page("k", 100), c.slots})
		if err != nil || p.Cursor == nil || c.m.cost.steps > maxSkipped+100 {
			t.Errorf("%s: cursor %q after %+v: %v", name, p.Cursor, c.m.cost, err)
		}
	}
}

func TestLongKeysAreNotCollected(t *testing.T) {
	long := strings.Repeat("k", 30_000)
	m := newModel(keysOf(long+"%d", 200), nil)
	q := SlotQuery{Query: page("k", 256), Last: cluster.NumSlots - 1}
	q.Bytes = math.MaxInt
	p, err := BySlot(t.Context(), m, q)
	if err != nil || len(p.Entries) != 200 || m.cost.steps > 2+maxCandidateBytes/len(long)+10 {
		t.Errorf("%d entries for %+v: %v", len(p.Entries), m.cost, err)
	}
}

func TestBroadScansBuildNoIndex(t *testing.T) {
	m := newModel(keysOf("user/%d", 60_000), nil)
	m.kind, m.state = cluster.MemoryStore, storage.IndexNone
	q := SlotQuery{Query: page("user/", 256), Last: cluster.NumSlots - 1}
	for m.Count(cluster.Slot(q.First)) == 0 {
		q.First++
	}
	_, err := BySlot(t.Context(), m, q)
	narrow, err2 := Narrow(t.Context(), m, q.Range, math.MaxInt, 0)
	if err != nil || err2 != nil || narrow || m.state != storage.IndexNone {
		t.Errorf("the index is %v, narrow is %v: %v, %v", m.state, narrow, err, err2)
	}
}

func TestNarrow(t *testing.T) {
	m := newModel(keysOf("user/%05d", 10_000), nil)
	for _, c := range []struct {
		prefix string
		limit  int
		state  storage.IndexState
		want   bool
	}{
		{"user/001", math.MaxInt, storage.IndexReady, true},
		{"user/001", math.MaxInt, storage.IndexBuilding, false},
		{"user/", math.MaxInt, storage.IndexReady, false},
		{"user/", 1, storage.IndexReady, true},
		{"", 1, storage.IndexReady, false},
	} {
		m.state = c.state
		got, err := Narrow(t.Context(), m, page(c.prefix, 0).Range, c.limit, 0)
		if got != c.want || err != nil {
			t.Errorf("%+v: %v, %v", c, got, err)
		}
	}
}

func TestWalksEndWithTheirContext(t *testing.T) {
	m := newModel(keysOf("k%d", 100), nil)
	m.state = storage.IndexBuilding
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, bySlot := BySlot(ctx, m, SlotQuery{Query: page("x", 1), Last: cluster.NumSlots - 1})
	_, byKey := ByKey(ctx, m, KeyQuery{page("x", 1), cluster.AllSlots()})
	if !errors.Is(bySlot, context.Canceled) || !errors.Is(byKey, context.Canceled) {
		t.Error(bySlot, byKey)
	}
}
