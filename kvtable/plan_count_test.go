//go:build heavy

package kvtable

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// The program that counts has no Options.Expires. Another one has written records that expire, and
// their entries outlive them by a minute.
func TestCountOfAnIndexLeavesOutExpiredRecords(t *testing.T) {
	testkit.Slow(t)
	for _, partitioned := range []bool{false, true} {
		t.Run(fmt.Sprint("partitioned=", partitioned), func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) { countBesideExpiries(t, partitioned) })
		})
	}
}

func countBesideExpiries(t *testing.T, partitioned bool) {
	c := distantGroups(t, 1, 2)
	nodes := []*kv.Node{c.Node(0), c.Node(1)}
	n, end := nodes[0], time.Now().Add(150*time.Second)
	byNo := func(c contact) Key { return K(c.Org, c.No) }
	opts := Options[contact]{Partitioned: partitioned}
	index := New("contacts", contact.id, opts).Index("no", byNo)
	opts.Expires = func(c contact) time.Time {
		if c.No%1000 == 7 {
			return end
		}
		return time.Time{}
	}
	writer := New("contacts", contact.id, opts)
	writer.Index("no", byNo)
	must(t, writer.Prepare(t.Context(), n))
	var all []contact
	for no := range 3000 {
		all = append(all, contact{Org: "red", No: no})
	}
	must(t, put(t, n, writer, all...))

	counts := func(sel Selection[contact], q Query, want int) {
		t.Helper()
		for i, n := range nodes {
			got, err := sel.Count(n.Reader(t.Context()), q)
			if err != nil || got != want {
				t.Errorf("node %d counts %d, %v; want %d", i, got, err, want)
			}
		}
	}
	counts(index.In(red), Query{}, 3000)
	counts(index.Range(red, K(10), K(1000)), Query{Skip: 90}, 900)
	counts(index.In(red), Query{Limit: 50}, 50)
	for _, n := range nodes {
		count := func(until int) func() error {
			return func() error {
				return second(index.Range(red, K(0), K(until)).Count(n.Reader(t.Context()), Query{}))
			}
		}
		if few, many := roundTrips(t, count(10)), roundTrips(t, count(3000)); many > few {
			t.Errorf("3,000 keys take %d round trips, and ten take %d", many, few)
		}
	}

	time.Sleep(time.Until(end) + 10*time.Second)
	counts(index.In(red), Query{}, 2997)
	counts(index.Range(red, K(0), K(10)), Query{}, 9)
	// A write to the range makes a snapshot count key by key.
	must(t, n.Snapshot(t.Context(), nil, func(tx *kv.ReadTx) error {
		must(t, put(t, n, writer, contact{Org: "red", No: -1}))
		got, err := index.In(red).Count(tx, Query{})
		if got != 2997 {
			t.Errorf("a snapshot counts %d, want 2997", got)
		}
		return err
	}))
}

func TestRangeThatSortsByItsOwnIndexReadsOnlyItself(t *testing.T) {
	testkit.Slow(t)
	var reads []kv.TableRead
	traced(t, &reads, func(t *testing.T, n *kv.Node) {
		d := newDirectory(true).prepare(t, n).fillRed(t, n, 2000)
		sel := d.byNames().And(d.byName.Range(red, K("n00900"), K("n01100")))
		for _, reverse := range []bool{false, true} {
			page, total, err := sel.ListWithTotal(n.Reader(t.Context()), Query{Limit: 5, Reverse: reverse})
			if err != nil || total != 200 || len(page.Items) != 5 {
				t.Fatalf("got %d of %d records, and %v", len(page.Items), total, err)
			}
			for _, read := range reads {
				if read.Entries > 250 {
					t.Errorf("it has read %d entries of %q for a range of 200", read.Entries, read.Index)
				}
			}
		}
	})
}

// The keys of this index begin with another tenant than the IDs of some of its records.
func TestTotalOfASortedRangeHasOnlyTheTenantsRecords(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		contacts := New("contacts", contact.id, Options[contact]{Partitioned: true})
		byHost := contacts.Index("host", func(c contact) Key { return K(c.Name, c.No) })
		must(t, contacts.Prepare(t.Context(), n))
		for no, org := range []string{"red", "blue", "red", "blue", "red", "red"} {
			must(t, put(t, n, contacts, contact{Org: org, No: no, Name: "red"}))
		}
		sel := contacts.In(red).OrderBy(byHost, red).And(byHost.Range(red, K(1), K(5)))
		page, total, err := sel.ListWithTotal(n.Reader(t.Context()), Query{Skip: 1})
		if err != nil || total != 2 || len(page.Items) != 1 || page.Items[0].No != 4 {
			t.Errorf("got %v of %d records, and %v", page.Items, total, err)
		}
	})
}

func TestTwoWideRangesAreComparedByTheirKeys(t *testing.T) {
	testkit.Slow(t)
	var reads []kv.TableRead
	n, err := kv.Open(t.Context(), kv.Options{Dir: t.TempDir(), Sync: kv.SyncNever,
		Trace: func(_ context.Context, c kv.Call) {
			if c.Op == "Query" {
				reads = slices.Clone(c.Reads)
			}
		}})
	must(t, err)
	defer n.Close()
	d := newDirectory(true).prepare(t, n).fillRed(t, n, 4000)
	for _, c := range []struct {
		until                 string
		total, least, records int
	}{
		{"n02000", 1800, 0, 100}, // the rest of the status is short beside so many candidates
		{"n00400", 360, 400, 500},
	} {
		sel := d.byName.Range(red, Key{}, K(c.until)).And(d.with("on"))
		// The cache fills, mostly within four counts. Until then the plan tests fewer records.
		for counts := 1; counts <= 5000; counts++ {
			total, err := sel.Count(n.Reader(t.Context()), Query{})
			if err != nil || total != c.total {
				t.Fatalf("got %d, %v; want %d", total, err, c.total)
			}
			if counts >= 4 && reads[len(reads)-1].Records >= c.least {
				break
			}
		}
		if got := reads[len(reads)-1].Records; got < c.least || got > c.records {
			t.Errorf("up to %s it has read %d records, want %d to %d", c.until, got, c.least, c.records)
		}
	}
}
