package storagetest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/scan"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// visible returns the records that a scan shows, in key order.
func (s state) visible() (live []record.Record) {
	for _, r := range s {
		if !r.Tombstone && !record.Hidden(r.Slot, r.Key) {
			live = append(live, r)
		}
	}
	slices.SortFunc(live, func(x, y record.Record) int { return bytes.Compare(x.Key, y.Key) })
	return live
}

// inKeyOrder reads all pages of a query.
func inKeyOrder(t tb, e storage.Engine, q storage.Query) (all []storage.Entry) {
	t.Helper()
	for {
		p, err := scan.ByKey(context.Background(), e,
			scan.KeyQuery{Query: q, Slots: cluster.AllSlots()})
		if err != nil {
			t.Fatalf("in key order: %v", err)
		}
		all = append(all, p.Entries...)
		if p.Cursor == nil {
			return all
		}
		q.Range = q.After(p.Cursor, q.Reverse)
	}
}

// inSlotOrder reads all pages of a query in the default order.
func inSlotOrder(t tb, e storage.Engine, query storage.Query) (all []storage.Entry) {
	t.Helper()
	q := scan.SlotQuery{Query: query, Last: cluster.NumSlots - 1}
	if q.Reverse {
		q.First, q.Last = q.Last, q.First
	}
	for q.First >= 0 && q.First < cluster.NumSlots {
		p, err := scan.BySlot(context.Background(), e, q)
		if err != nil {
			t.Fatalf("in the default order: %v", err)
		}
		all = append(all, p.Entries...)
		q.First = p.Next
		q.Cursor = p.Cursor
	}
	return all
}

// same reports whether entries are what a query should find of records.
func same(got []storage.Entry, want []record.Record, keysOnly bool) bool {
	return slices.EqualFunc(got, want, func(e storage.Entry, r record.Record) bool {
		return bytes.Equal(e.Key, r.Key) && e.LSN == r.LSN && e.ExpiresAt == r.ExpiresAt &&
			keysOnly == (e.Value == nil) && (keysOnly || bytes.Equal(e.Value, r.Value))
	})
}

// checkKeyOrder compares a scan of everything with a state. It also makes an engine in memory keep
// an index through what the test does next.
func checkKeyOrder(t tb, e storage.Engine, want state) {
	t.Helper()
	got := inKeyOrder(t, e, storage.Query{KeysOnly: true, Limit: math.MaxInt, Bytes: manyBytes})
	if live := want.visible(); !same(got, live, true) {
		t.Fatalf("in key order: %d entries that are not the %d of the log", len(got), len(live))
	}
}

// askOrders compares both orders over all slots with want, which is in key order.
func (a *asker) askOrders(keys storage.Range, want []record.Record) {
	q := storage.Query{Range: keys, Reverse: a.IntN(2) == 0, KeysOnly: a.IntN(2) == 0,
		Limit: 10 + a.IntN(len(a.keys)/2), Bytes: 200 + a.IntN(8*len(a.keys))}
	bySlot := slices.Clone(want)
	slices.SortStableFunc(bySlot,
		func(x, y record.Record) int { return cmp.Compare(x.Slot, y.Slot) })
	want = slices.Clone(want)
	if q.Reverse {
		slices.Reverse(want)
		slices.Reverse(bySlot)
	}
	if got := inSlotOrder(a.t, a.e, q); !same(got, bySlot, q.KeysOnly) {
		a.t.Fatalf("%+v by slot: %d entries that are not the %d of the model",
			q, len(got), len(want))
	}
	if got := inKeyOrder(a.t, a.e, q); !same(got, want, q.KeysOnly) {
		a.t.Fatalf("%+v by key: %d entries that are not the %d of the model",
			q, len(got), len(want))
	}
}

// awaitExactIndex waits until the index has just the keys of the model.
func (n *node) awaitExactIndex() {
	want, got := n.at(n.lsn).visible(), [][]byte(nil)
	for end := time.Now().Add(time.Minute); time.Now().Before(end); runtime.Gosched() {
		got = got[:0]
		err := n.e.Keys(context.Background(), storage.Range{}, false, func(key []byte) bool {
			got = append(got, bytes.Clone(key))
			return true
		})
		if err == nil && slices.EqualFunc(got, want,
			func(k []byte, r record.Record) bool { return bytes.Equal(k, r.Key) }) {
			return
		}
	}
	n.t.Fatalf("at rest the index has %d keys, and the log %d", len(got), len(want))
}

// testKeyOrder has keys without a tag, a tag with many keys, and keys of users that begin as hidden
// ones do. They are born and die before there is an index, and after.
func testKeyOrder(t *testing.T, open Factory) {
	a := newAsker(t, open)
	hidden := record.HiddenPrefix(0)
	for i := range 100 {
		for _, form := range []string{"u/%d", "u/%d\x00", "u/%d\xff", "u/{t}%d", hidden + "%d"} {
			a.keys = append(a.keys, fmt.Appendf(nil, form, i))
		}
	}
	for i := range 10 {
		a.hide(a.keys[i])
	}
	for round := range 3 {
		for range 20 {
			var recs []record.Record
			for _, i := range a.Perm(len(a.keys))[:20] {
				recs = append(recs, set(a.keys[i], "value"[:a.IntN(5)]))
				if a.IntN(4) < round {
					recs[len(recs)-1] = deletion(a.keys[i])
				}
			}
			a.write(recs...)
		}
		a.e.KeepIndex()
		a.ask(testkit.BySize(40, 40, 300))
		a.awaitExactIndex()
	}
}
