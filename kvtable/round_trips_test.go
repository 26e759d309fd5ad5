//go:build heavy

package kvtable

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// roundTrips returns how many of them a call takes.
func roundTrips(t *testing.T, call func() error) int {
	t.Helper()
	must(t, call()) // it may open connections, and learn the types of keys
	time.Sleep(100 * time.Millisecond)
	began := time.Now()
	must(t, call())
	return int(time.Since(began) / (2 * oneWayTrip))
}

func TestRoundTripsOfOneMoment(t *testing.T) {
	testkit.Slow(t)
	for _, place := range []string{"replica", "worker"} {
		t.Run(place, func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) { countRoundTrips(t, place) })
		})
	}
}

func countRoundTrips(t *testing.T, place string) {
	var n *kv.Node
	if place == "replica" {
		n = distantGroups(t, 1, 2).Node(1)
	} else {
		n = hostAndWorker(t).Node(1)
	}
	d, r := newDirectory(true).prepare(t, n).fillRed(t, n, 1500), n.Reader(t.Context())
	table, index, filtered := d.contacts.In(red), d.byName.In(red), d.byNames().And(d.with("off"))
	page, whole := Query{Limit: 20}, Query{Prefix: red, Limit: 20}
	list := func(sel Selection[contact], q Query) func() error {
		return func() error { return second(sel.List(r, q)) }
	}
	withTotal := func(sel Selection[contact]) func() error {
		return func() error {
			_, _, err := sel.ListWithTotal(r, page)
			return err
		}
	}
	count := func(sel Selection[contact]) func() error {
		return func() error { return second(sel.Count(r, Query{})) }
	}
	loop := func(sel Selection[contact], limit int) func() error {
		return func() error { return second(kv.Collect(sel.All(r, Query{Limit: limit}))) }
	}
	for _, c := range []struct {
		what            string
		replica, worker int // at most
		call            func() error
	}{
		{"Table.List", 1, 1, func() error { return second(d.contacts.List(r, whole)) }},
		{"Index.List", 1, 3, func() error { return second(d.byName.List(r, whole)) }},
		{"a page far back", 1, 3, list(index, Query{Skip: 900, Limit: 20})},
		{"a filtered page", 1, 11, list(filtered, page)},
		{"a table's page and total", 2, 2, withTotal(table)},
		{"an index's page and total", 4, 4, withTotal(index)},
		{"a filtered page and total", 5, 5, withTotal(filtered)},
		{"a table's count", 1, 1, count(table)},
		{"an index's count", 2, 2, count(index)},
		{"a short loop over a table", 1, 1, loop(table, 200)},
		{"a long loop over a table", 4, 4, loop(table, 1500)},
		{"a short loop over an index", 1, 3, loop(index, 200)},
		{"a long loop over an index", 4, 5, loop(index, 500)},
	} {
		most := c.worker
		if place == "replica" {
			most = c.replica
		}
		if trips := roundTrips(t, c.call); trips > most {
			t.Errorf("%s on a %s takes %d round trips, want %d", c.what, place, trips, most)
		}
	}
}

// The replica's copy lacks a write that is on its way. A call of one read does not rely on it.
func TestOneReadOnAnOutdatedReplicaTakesOneRoundTrip(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := distantGroups(t, 1, 2)
		y := newTreasury(t, c.Node(0), true)
		r := c.Node(1).Reader(t.Context())
		ids := []Key{K("small", 0), K("small", 1)}
		for name, call := range map[string]func() error{
			"GetMany": func() error { return second(y.wallets.GetMany(r, ids...)) },
			"List":    func() error { return second(y.wallets.List(r, Query{Prefix: K("small")})) },
		} {
			must(t, call()) // it may open connections
			time.Sleep(100 * time.Millisecond)
			var writing sync.WaitGroup
			writing.Go(func() {
				changed := wallet{Org: "small", Balance: len(name)}
				if err := put(t, c.Node(0), y.wallets, changed); err != nil {
					t.Error(err)
				}
			})
			began := time.Now()
			must(t, call())
			// The answer waits half a round trip for the write's commit.
			if took := time.Since(began); took > 3*oneWayTrip {
				t.Errorf("%s took %v", name, took)
			}
			writing.Wait()
		}
	})
}

// An answer has room for only some of these records.
func TestWorkerReadsLargeRecords(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		n := hostAndWorker(t).Node(1)
		contacts := New("contacts", contact.id, Options[contact]{Partitioned: true})
		must(t, contacts.Prepare(t.Context(), n))
		r, text := n.Reader(t.Context()), strings.Repeat("x", 500<<10)
		for no := range 4 {
			must(t, put(t, n, contacts, contact{Org: "red", No: no, Text: text}))
		}

		// The run outlasts a page that is cut short, so the call needs no snapshot.
		trips := roundTrips(t, func() error {
			page, err := contacts.List(r, Query{Prefix: red})
			if len(page.Items) != 4 {
				t.Errorf("got %d records, want 4", len(page.Items))
			}
			return err
		})
		if trips > 4 {
			t.Errorf("four records take %d round trips", trips)
		}

		// The read that would have pinned the snapshot is refused as too large.
		ids := make([]Key, kv.MaxValueSize/len(text)+10)
		for i := range ids {
			ids[i] = K("red", i%4)
		}
		found, err := contacts.GetMany(r, ids...)
		if err != nil || len(found) != 4 {
			t.Errorf("got %d records, %v; want 4", len(found), err)
		}
	})
}
