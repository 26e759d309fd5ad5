//go:build heavy

package kvtable

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// traced runs f on a node that stores in *reads what its last query has read.
func traced(t *testing.T, reads *[]kv.TableRead, f func(t *testing.T, n *kv.Node)) {
	kvtest.Bubble(t, func(t *testing.T) {
		n, err := kv.Open(t.Context(), kv.Options{Trace: func(_ context.Context, c kv.Call) {
			if c.Op == "Query" {
				*reads = slices.Clone(c.Reads)
			}
		}})
		must(t, err)
		defer n.Close()
		f(t, n)
	})
}

func TestWhatAScreenReads(t *testing.T) {
	testkit.Slow(t)
	var reads []kv.TableRead
	traced(t, &reads, func(t *testing.T, n *kv.Node) {
		d, r := newDirectory(true).prepare(t, n).fillRed(t, n, 3000), n.Reader(t.Context())
		must(t, put(t, n, d.members, listMember{"red", 1, 5, true}, listMember{"red", 1, 3000, true}))
		rare, list := d.words.Match(red, "rar"), Via(d.byList.In(K(red, 1)), d.contacts, red)
		for _, c := range []struct {
			sel                       Selection[contact]
			total                     int // 0: it is not asked for
			entries, records, decoded int // at most
		}{
			{d.byNames(), 0, 11, 11, 10},
			{d.byNames(), 3000, 3011, 11, 10},
			{d.byNames().And(d.with("on")), 0, 200, 40, 10}, // about a page
			{d.byNames().And(d.with("off")), 300, 500, 15, 10},
			{d.byNames().And(d.with("on")).And(rare), 30, 700, 90, 10},
			{d.byNames().And(rare), 0, 400, 50, 10},
			{d.with("on").And(list), 1, 300, 3, 1},
			{d.byNames().Where(func(c contact) bool { return c.No%2 == 0 }), 0, 60, 40, 40},
			{d.with("off").SortBy(func(c contact) Key { return K(-c.No) }), 300, 300, 311, 311},
		} {
			total, err := 0, second(c.sel.List(r, Query{Limit: 10}))
			if c.total > 0 {
				_, total, err = c.sel.ListWithTotal(r, Query{Limit: 10})
			}
			var sum kv.TableRead
			for _, read := range reads {
				sum.Entries += read.Entries
				sum.Records += read.Records
				sum.Decoded += read.Decoded
			}
			if must(t, err); total != c.total || sum.Entries > c.entries || sum.Records > c.records ||
				sum.Decoded > c.decoded || min(sum.Entries, sum.Records, sum.Decoded) == 0 {
				t.Errorf("got the total %d from %+v, want %+v", total, reads, c)
			}
		}
		must(t, second(d.with("off").Count(r, Query{})))
		if want := (kv.TableRead{Table: "contacts", Index: "status", Entries: 300}); reads[0] != want {
			t.Errorf("got %+v, want %+v first", reads, want)
		}
		if must(t, second(d.byName.Get(r, K(red, "n00007")))); reads[0].Index != "name" {
			t.Errorf("Get has read %+v, want its index first", reads)
		}
	})
}

func TestQueryBeyondItsMemoryIsRefused(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		r, long := n.Reader(t.Context()), strings.Repeat("x", MaxKeySize-100)
		users := New("users", userID)
		byTag := users.Multi("tags", tags)
		must(t, users.Prepare(t.Context(), n))
		many := strings.Fields(manyWords("t", 250))
		for i := range 80 {
			must(t, put(t, n, users, user{ID: fmt.Sprint(i), Tags: many}))
		}
		var prefixes []Key
		for _, tag := range many {
			prefixes = append(prefixes, K(tag))
		}
		// Each of the 20,000 entries leads to a long ID.
		wide := New("wide", func(u user) Key { return K(long, u.ID) })
		_, _, err := Via(byTag.In(prefixes...), wide, K(long)).ListWithTotal(r, Query{})
		if is(t, err, kv.ErrTooLarge); !strings.Contains(err.Error(), `index "tags"`) {
			t.Errorf("got %v, want the index", err)
		}

		plain, looked := New("plain", userID), 0
		must(t, put(t, n, plain, manyUsers(18_000)...))
		sorted := plain.Where(func(user) bool { looked++; return true }).
			SortBy(func(u user) Key { return K(u.Age, long) })
		if is(t, second(kv.Collect(sorted.All(r, Query{}))), kv.ErrTooLarge); looked > 17_000 {
			t.Errorf("it has gone on to %d records", looked)
		}
		if page, total, err := sorted.ListWithTotal(r, Query{Limit: 2}); total != 18_000 ||
			!slices.Equal(names(page.Items), []string{"u00000", "u00090"}) {
			t.Errorf("a page, which holds only its own keys, got %v, %d, %v", page.Items, total, err)
		}
	})
}

func TestCancelledQueryEndsWithinAChunk(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		d := newDirectory(true).prepare(t, n).fillRed(t, n, 2500)
		byNo := func(c contact) Key { return K(c.No) }
		for i, sel := range []Selection[contact]{d.contacts.In(red), d.byNames(),
			d.byNames().And(d.with("on")), d.with("on").SortBy(byNo), d.contacts.In(red).SortBy(byNo)} {
			for _, withTotal := range []bool{false, true} {
				ctx, cancel := context.WithCancel(t.Context())
				looked := 0
				sel := sel.Where(func(contact) bool { looked++; cancel(); return false })
				var err error
				if withTotal {
					_, _, err = sel.ListWithTotal(n.Reader(ctx), Query{})
				} else {
					_, err = sel.List(n.Reader(ctx), Query{})
				}
				if cancel(); !errors.Is(err, context.Canceled) || looked > table.KeysAtOnce {
					t.Errorf("selection %d got %v after %d records", i, err, looked)
				}
			}
		}
	})
}

// The second count finds all records in the store's cache.
func TestViaCountsOnlyRecordsThatExistAndMatch(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		n := kvtest.NewGroup(t, 1, kvtest.OnDisk()).Node(0)
		d := newDirectory(true).prepare(t, n).fillRed(t, n, 400)
		for no := range 20 {
			must(t, put(t, n, d.members, listMember{"red", 1, no, false}))
		}
		list := Via(d.byList.In(K(red, 1)), d.contacts, red)
		counts := func(sel Selection[contact], want int) {
			t.Helper()
			for range 2 {
				_, total, err := sel.ListWithTotal(n.Reader(t.Context()), Query{Limit: 1})
				if total != want {
					t.Errorf("got the total %d, %v; want %d", total, err, want)
				}
			}
		}
		counts(d.byNames().And(list), 20)
		counts(d.with("on").And(list), 18)
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			return d.contacts.DeleteMany(tx, K(red, 7))
		}))
		counts(d.byNames().And(list), 19)
	})
}

func TestScreenTakesAFewRoundTrips(t *testing.T) {
	testkit.Slow(t)
	const oneWay = time.Millisecond
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 2)
		n := c.Node(1 - c.Primary())
		d := newDirectory(true).prepare(t, n).fillRed(t, n, 2200)
		c.Network.Delay(cluster.NodeID(kvtest.ID(0)), cluster.NodeID(kvtest.ID(1)), oneWay)
		sel, q := d.byNames().And(d.with("on")), Query{Skip: 40, Limit: 20}
		began := time.Now()
		page, err := sel.List(n.Reader(t.Context()), q)
		if trips := time.Since(began) / (2 * oneWay); len(page.Items) != 20 || trips != 1 {
			t.Errorf("a page got %v after %d round trips, want one", err, trips)
		}
		began = time.Now() // a total leaves the copy alone, and so costs what it does on a worker
		_, total, err := sel.ListWithTotal(n.Reader(t.Context()), q)
		if trips := time.Since(began) / (2 * oneWay); total != 1980 || trips > 8 {
			t.Errorf("got %d, %v after %d round trips, want at most eight", total, err, trips)
		}
	})
}
