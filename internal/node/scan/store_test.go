package scan

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// model is a store that counts what a page costs. Each key is its own value.
type model struct {
	Store
	kind  cluster.StoreKind
	state storage.IndexState
	index [][]byte // in key order, with keys that are gone
	slots map[cluster.Slot][][]byte
	live  map[string]bool
	cost  cost
}

type cost struct{ seeks, steps, lookups, slots int }

func newModel(live, gone [][]byte) *model {
	m := &model{kind: cluster.DiskStore, state: storage.IndexReady,
		slots: map[cluster.Slot][][]byte{}, live: map[string]bool{}}
	for _, k := range live {
		m.live[string(k)] = true
	}
	m.index = slices.Concat(live, gone)
	slices.SortFunc(m.index, bytes.Compare)
	m.index = slices.CompactFunc(m.index, bytes.Equal)
	for _, k := range m.index {
		if slot := cluster.KeySlot(k); m.live[string(k)] {
			m.slots[slot] = append(m.slots[slot], k)
		}
	}
	return m
}

// within returns the keys of a range, in a direction.
func within(keys [][]byte, r storage.Range, reverse bool) [][]byte {
	keys = keys[sort.Search(len(keys), func(i int) bool {
		return bytes.Compare(keys[i], r.From) >= 0
	}):]
	keys = keys[:sort.Search(len(keys), func(i int) bool { return !r.Has(keys[i]) })]
	if reverse {
		keys = slices.Clone(keys)
		slices.Reverse(keys)
	}
	return keys
}

func entryOf(key []byte, keysOnly bool) storage.Entry {
	if keysOnly {
		return storage.Entry{Key: key}
	}
	return storage.Entry{Key: key, Value: key}
}

func (m *model) Kind() cluster.StoreKind    { return m.kind }
func (m *model) Count(s cluster.Slot) int   { return len(m.slots[s]) }
func (m *model) Stats() storage.Stats       { return storage.Stats{Entries: int64(len(m.live))} }
func (m *model) Index() storage.IndexStatus { return storage.IndexStatus{State: m.state} }

func (m *model) Keys(_ context.Context, r storage.Range, reverse bool, f func([]byte) bool) error {
	if m.kind == cluster.MemoryStore {
		m.state = storage.IndexReady
	}
	if m.state != storage.IndexReady {
		return storage.ErrNoIndex
	}
	m.cost.seeks++
	var key []byte
	for _, k := range within(m.index, r, reverse) {
		m.cost.steps++
		if key = append(key[:0], k...); !f(key) {
			break
		}
	}
	clear(key) // f must not have kept it
	return nil
}

func (m *model) Lookup(
	keys []storage.Key, keysOnly bool, size int,
) (out []storage.Entry, read int, _ error) {
	for ; read < len(keys) && size > 0; read++ {
		if m.cost.lookups++; m.live[string(keys[read].Key)] {
			e := entryOf(keys[read].Key, keysOnly)
			out, size = append(out, e), size-len(e.Key)-len(e.Value)
		}
	}
	return out, read, nil
}

func (m *model) Select(s cluster.Slot, q storage.Query) (out []storage.Entry, more bool, _ error) {
	m.cost.slots++
	for _, k := range within(m.slots[s], q.Range, q.Reverse) {
		e := entryOf(k, q.KeysOnly)
		out, q.Bytes = append(out, e), q.Bytes-len(e.Key)-len(e.Value)
		if len(out) >= q.Limit || q.Bytes <= 0 {
			return out, true, nil
		}
	}
	return out, false, nil
}

func (m *model) Tally(q storage.TallyQuery) (t storage.Tally, _ error) {
	for s := range q.Slots() {
		t.Count += len(within(m.slots[s], q.Range, false))
	}
	return t, nil
}

// want returns the live keys of a range and of some slots, in key order.
func (m *model) want(r storage.Range, slots cluster.SlotSet, reverse bool) [][]byte {
	return slices.DeleteFunc(slices.Clone(within(m.index, r, reverse)), func(k []byte) bool {
		return !m.live[string(k)] || !slots.Has(cluster.KeySlot(k))
	})
}

func bySlot(keys [][]byte, reverse bool) [][]byte {
	slices.SortStableFunc(keys, func(a, b []byte) int {
		if reverse {
			a, b = b, a
		}
		return cmp.Compare(cluster.KeySlot(a), cluster.KeySlot(b))
	})
	return keys
}

func keysOf(form string, n int) (keys [][]byte) {
	for i := range n {
		keys = append(keys, fmt.Appendf(nil, form, i))
	}
	return keys
}

// dice draws stores and queries.
type dice struct{ *rand.Rand }

func newDice(t *testing.T) dice {
	seed := testseed.For(t)
	t.Logf("seed %d", seed)
	return dice{rand.New(rand.NewPCG(seed, 0))}
}

func (d dice) key() []byte {
	forms := []string{"a%d", "a%d\x00", "a{x}%d", "a{y}%d", "b{}%d", "b{%d}", "\xff%d", "\xff{x}%d"}
	return fmt.Appendf(nil, forms[d.IntN(len(forms))], d.IntN(200))
}

func (d dice) model() *model {
	var keys [2][][]byte
	for i := range keys {
		for range d.IntN(600) {
			keys[i] = append(keys[i], d.key())
		}
	}
	m := newModel(keys[0], keys[1])
	switch d.IntN(8) {
	case 0:
		m.state = storage.IndexBuilding
	case 1:
		m.kind, m.state = cluster.MemoryStore, storage.IndexNone
	}
	return m
}

func (d dice) bound() []byte {
	k := d.key()
	return [][]byte{nil, nil, nil, k, k[:d.IntN(len(k))]}[d.IntN(5)]
}

func (d dice) query() storage.Query {
	return storage.Query{Range: storage.PrefixRange(d.bound()).Between(d.bound(), d.bound()),
		Reverse: d.IntN(2) == 0, KeysOnly: d.IntN(2) == 0, Limit: 1 + d.IntN(200),
		Bytes: 1 + d.IntN(2000)}
}

// run returns neighbouring slots: all, or some.
func (d dice) run() (first, last int) {
	if d.IntN(2) == 0 {
		return 0, cluster.NumSlots - 1
	}
	a, b := d.IntN(cluster.NumSlots), d.IntN(cluster.NumSlots)
	return min(a, b), max(a, b)
}
