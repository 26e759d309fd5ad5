//go:build heavy

package kvtable

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/cascade"
	"github.com/hessonite/kv/internal/table/steps"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// deskRow is a record of any table of a helpDesk.
type deskRow struct {
	Org    string
	No     int64
	Parent *int64 `json:",omitempty"` // the agent of a ticket, or the ticket of a comment
	In     string `json:",omitempty"` // the organisation of that, if it is another one
	Text   string `json:",omitempty"`
}

func (r deskRow) id() Key  { return K(r.Org, r.No) }
func (r deskRow) org() Key { return K(r.Org) }

func (r deskRow) parent() Key {
	if r.In != "" {
		return K(r.In, r.Parent)
	}
	return K(r.Org, r.Parent)
}

// helpDesk has a Restrict within a cascade, from tickets to agents, and one from outside.
type helpDesk struct {
	*testing.T
	n                                         *kv.Node
	orgs, agents, tickets, comments, invoices *Table[deskRow]
	assigned                                  *Index[deskRow]
}

// plainDesk is a program that declares no references.
func plainDesk(t *testing.T, n *kv.Node, partitioned bool) *helpDesk {
	o := Options[deskRow]{Partitioned: partitioned}
	return &helpDesk{T: t, n: n, orgs: New("orgs", deskRow.org, o),
		agents: New("agents", deskRow.id, o), tickets: New("tickets", deskRow.id, o),
		comments: New("comments", deskRow.id, o), invoices: New("invoices", deskRow.id, o)}
}

func newDesk(t *testing.T, n *kv.Node, partitioned bool) *helpDesk {
	d := plainDesk(t, n, partitioned)
	Refer(d.tickets, "org", d.orgs, deskRow.org, Cascade)
	Refer(d.agents, "org", d.orgs, deskRow.org, Cascade)
	Refer(d.comments, "ticket", d.tickets, deskRow.parent, Cascade)
	Refer(d.invoices, "ticket", d.tickets, deskRow.parent, Restrict)
	d.assigned = Refer(d.tickets, "agent", d.agents, deskRow.parent, Restrict)
	d.comments.Sum("count", func(r deskRow) (Key, int64) { return r.org(), 1 })
	return d
}

func (d *helpDesk) tables() []*Table[deskRow] {
	return []*Table[deskRow]{d.orgs, d.agents, d.tickets, d.comments, d.invoices}
}

func (d *helpDesk) prepared() *helpDesk {
	for _, table := range d.tables() {
		must(d, table.Prepare(d.Context(), d.n))
	}
	return d
}

func numberedRows(count int, row func(no int64) deskRow) iter.Seq2[deskRow, error] {
	return func(yield func(deskRow, error) bool) {
		for no := int64(0); no < int64(count) && yield(row(no), nil); no++ {
		}
	}
}

// fill loads an organisation, with tickets and comments spread over their parents.
func (d *helpDesk) fill(org string, agents, tickets, comments int) {
	d.Helper()
	parents := 1
	for i, count := range []int{1, agents, tickets, comments} {
		_, err := d.tables()[i].Load(d.Context(), d.n, numberedRows(count, func(no int64) deskRow {
			return deskRow{Org: org, No: no, Parent: new(no % int64(parents))}
		}))
		must(d, err)
		parents = count
	}
}

func (d *helpDesk) delete(table *Table[deskRow], id Key) error {
	var refusal error
	must(d, d.n.Transact(d.Context(), func(tx *kv.Tx) error {
		refusal = table.Delete(tx, id) // it leaves the transaction usable
		return nil
	}))
	return refusal
}

func (d *helpDesk) counts(org string) (counts [5]int) {
	for i, table := range d.tables() {
		var err error
		counts[i], err = table.Count(d.n.Reader(d.Context()), Query{Prefix: K(org)})
		must(d, err)
	}
	return counts
}

// has checks the numbers of an organisation's records, in the order of tables.
func (d *helpDesk) has(org string, want ...int) {
	d.Helper()
	if got := d.counts(org); got != [5]int(want) {
		d.Fatalf("%s has %v records, want %v", org, got, want)
	}
}

// dangling checks that Check has nothing to repair, and returns the orphans of all tables.
func (d *helpDesk) dangling() (count int) {
	d.Helper()
	for _, table := range d.tables() {
		r, err := table.Check(d.Context(), d.n)
		if must(d, err); r.Repaired+r.Removed+r.Totals > 0 {
			d.Fatalf("Check of %s got %+v", table.core.Name, r)
		}
		count += r.Dangling
	}
	return count
}

func (d *helpDesk) isSound() {
	d.Helper()
	if count := d.dangling(); count > 0 {
		d.Fatalf("%d records dangle", count)
	}
}

func TestAWriteNeedsTheRecordThatItRefersTo(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		d := newDesk(t, n, partitioned).prepared()
		d.fill("red", 1, 1, 0)
		for _, row := range []deskRow{{Org: "blue"}, {Org: "red", Parent: new(int64(7))}} {
			err := put(t, n, d.tickets, row)
			if is(t, err, ErrDangling); errors.Is(err, kv.ErrNotFound) {
				t.Errorf("%v matches kv.ErrNotFound", err)
			}
		}
		must(t, put(t, n, d.tickets, deskRow{Org: "red", No: 1})) // it has no agent
		loaded, err := d.comments.Load(t.Context(), n, numberedRows(5, func(no int64) deskRow {
			return deskRow{Org: "red", No: no, Parent: &no}
		}))
		if is(t, err, ErrDangling); loaded != 2 || !strings.Contains(err.Error(), "row 3") {
			t.Errorf("Load got %d, %v; want 2", loaded, err)
		}
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			return errors.Join(d.orgs.Insert(tx, deskRow{Org: "blue"}),
				d.tickets.Insert(tx, deskRow{Org: "blue"}))
		}))
		d.has("red", 1, 1, 2, 2, 0)
		d.has("blue", 1, 0, 1, 0, 0)
	})
}

func TestDeleteObeysReferences(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		d := newDesk(t, n, partitioned).prepared()
		d.fill("red", 3, 20, 100)
		d.fill("redder", 2, 1, 1)
		is(t, d.delete(d.agents, K("red", 0)), ErrReferenced)
		must(t, d.delete(d.agents, K("redder", 1)))
		must(t, d.delete(d.tickets, K("red", 1)))
		d.has("red", 1, 3, 19, 95, 0)

		secret := deskRow{Org: "secret", In: "red", Parent: new(int64(10))}
		must(t, put(t, n, d.invoices, secret))
		err := d.delete(d.orgs, K("red"))
		if is(t, err, ErrReferenced); strings.Contains(err.Error(), "secret") {
			t.Errorf("%v names another tenant's record", err)
		}
		d.has("red", 1, 3, 19, 95, 0)
		must(t, d.delete(d.invoices, secret.id()))
		must(t, d.delete(d.orgs, K("red")))
		d.has("red", 0, 0, 0, 0, 0)
		d.has("redder", 1, 1, 1, 1, 0)

		for org, size := range map[string][2]int{"scans": {300, 0}, "writes": {1, 2100}} {
			d.fill(org, 1, size[0], size[1])
			is(t, d.delete(d.orgs, K(org)), kv.ErrTooLarge)
			d.has(org, 1, 1, size[0], size[1], 0)
		}
		d.isSound()
	})
}

func TestReferencesBesideAProgramThatLacksThem(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		old, d := plainDesk(t, n, partitioned).prepared(), newDesk(t, n, partitioned)
		old.fill("red", 1, 2, 4)
		orphan := deskRow{Org: "gone", Parent: new(int64(5))} // by both of its references
		must(t, put(t, n, old.tickets, orphan))
		must(t, d.orgs.Prepare(t.Context(), n))
		is(t, d.delete(d.orgs, K("red")), ErrBuilding)
		orphan.Text = "before the build"
		must(t, put(t, n, d.tickets, orphan))

		d.prepared()
		orphan.Text = "after the build"
		must(t, put(t, n, d.tickets, orphan))
		if got := d.dangling(); got != 1 {
			t.Errorf("got %d orphans, want 1", got)
		}
		orphan.Parent = new(int64(6))
		is(t, put(t, n, d.tickets, orphan), ErrDangling)

		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error { // no sweep comes in between
			return errors.Join(old.comments.Put(tx, deskRow{Org: "red", No: 9, Parent: new(int64(0))}),
				old.comments.Put(tx, deskRow{Org: "red", No: 0, Parent: new(int64(1))}),
				d.tickets.Delete(tx, K("red", 0)))
		}))
		d.has("red", 1, 1, 1, 3, 0)
	})
}

func TestDeclarationsThatCannotWorkPanic(t *testing.T) {
	expiring := Options[deskRow]{Expires: func(deskRow) time.Time { return time.Time{} }}
	text := func(r deskRow) (Key, string) { return r.org(), r.Text }
	for want, declare := range map[string]func(d *helpDesk){
		"Options.Expires": func(d *helpDesk) {
			Refer(d.orgs, "x", New("brief", deskRow.id, expiring), deskRow.id, Cascade)
		},
		"Restrict or Cascade": func(d *helpDesk) { Refer(d.comments, "x", d.orgs, deskRow.org, 7) },
		"is in use":           func(d *helpDesk) { NewSequence("tickets", d.tickets) },
		"over 120 references": func(d *helpDesk) {
			for i := range table.MaxReferrers {
				Refer(New(fmt.Sprint("t", i), deskRow.id), "org", d.orgs, deskRow.org, Cascade)
			}
		},
		"two searches": func(d *helpDesk) {
			NewSearch("a", d.tickets, text)
			NewSearch("b", d.tickets, text)
		},
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("got the panic %s, want %s", got, want)
				}
			}()
			declare(newDesk(t, nil, true))
		}()
	}
}

func TestDeleteWithTheMostReferences(t *testing.T) {
	for _, partitioned := range []bool{false, true} {
		d := plainDesk(t, kvtest.NewGroup(t, 1).Node(0), partitioned)
		children := []*Table[deskRow]{d.agents, d.tickets, d.comments, d.invoices}
		for i := range table.MaxReferrers {
			Refer(children[i%4], fmt.Sprint("org", i), d.orgs, deskRow.org, Cascade)
		}
		d.prepared()
		d.fill("a", 2, 2, 2)
		d.fill("b", 2, 2, 2)
		d.fill("c", 2, 2, 2)
		must(t, d.delete(d.orgs, K("a")))
		d.has("a", 0, 0, 0, 0, 0)
		_, err := d.orgs.DeleteAll(t.Context(), d.n, Query{Prefix: K("b")})
		must(t, err)
		d.has("b", 0, 0, 0, 0, 0)
		d.has("c", 1, 2, 2, 2, 0)
	}
}

func TestATenantsReferencesNeedOnlyItsGroup(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 1, kvtest.Split(2))
		d, red := newDesk(t, c.Node(0), true), "red"
		numbers := NewSequence("numbers", d.tickets)
		for cluster.KeySlot(d.orgs.core.Keys.Record(K(red).text)) >= cluster.NumSlots/2 {
			red += "!"
		}
		d.prepared().fill(red, 2, 300, 10)
		c.Kill(1)
		must(t, d.n.Transact(t.Context(), func(tx *kv.Tx) error {
			no, err := numbers.Next(tx, K(red))
			return errors.Join(err, d.tickets.Insert(tx, deskRow{Org: red, No: no}),
				d.tickets.Delete(tx, K(red, 0)))
		}))
		must(t, second(d.orgs.DeleteAll(t.Context(), d.n, Query{Prefix: K(red)})))
		d.has(red, 0, 0, 0, 0, 0)
	})
}

// The call is stopped once in each table.
func TestDeleteAllOfALargeTenant(t *testing.T) {
	testkit.Slow(t)
	watched(t, func(t *testing.T, n *kv.Node) {
		total := testkit.BySize(5000, 20_000, 100_000)
		d := newDesk(t, n, true).prepared()
		d.fill("red", total/10, 3*total/10, 6*total/10)
		d.fill("redder", 1, 2, 3)
		for _, stopIn := range []int{3, 2, 1} {
			before := d.counts("red")
			ctx := stopAfter(t, "Transact", func() bool { // records go roughly in the order of their IDs
				_, err := d.tables()[stopIn].Get(n.Reader(t.Context()), K("red", before[stopIn]/10))
				return errors.Is(err, kv.ErrNotFound)
			})
			deleted, err := d.orgs.DeleteAll(ctx, n, Query{Prefix: K("red")})
			left := d.counts("red")
			if is(t, err, context.Canceled); deleted != 0 || left[0] != 1 || left[stopIn] == 0 {
				t.Fatalf("got %d deleted and %v left, want a stop within table %d", deleted, left, stopIn)
			}
			d.isSound()
		}
		deleted, err := d.orgs.DeleteAll(t.Context(), n, Query{Prefix: K("red")})
		if deleted != 1 || err != nil {
			t.Fatalf("got %d, %v; want 1", deleted, err)
		}
		for _, table := range d.tables() {
			for it, err := range n.Scan(t.Context(), table.Prefix(), kv.KeysOnly()) {
				if must(t, err); strings.Contains(string(it.Key), "{red#}") {
					t.Fatalf("%s is left", it.Key)
				}
			}
		}
		d.has("redder", 1, 1, 2, 3, 0)
	})
}

type watcher struct{}

// watched runs f on a standalone node that obeys the contexts of stopAfter.
func watched(t *testing.T, f func(t *testing.T, n *kv.Node)) {
	kvtest.Bubble(t, func(t *testing.T) {
		n, err := kv.Open(t.Context(), kv.Options{Trace: func(ctx context.Context, c kv.Call) {
			if after, ok := ctx.Value(watcher{}).(func(string)); ok {
				after(c.Op)
			}
		}})
		must(t, err)
		defer n.Close()
		f(t, n)
	})
}

// stopAfter returns a context that calls stops after each call of a kind, and ends if that says so.
func stopAfter(t *testing.T, op string, stops func() bool) context.Context {
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	return context.WithValue(ctx, watcher{}, func(ended string) {
		if ended == op && ctx.Err() == nil && stops() {
			cancel()
		}
	})
}

func TestDeleteAllSparesTheCascadeOfAProtectedRecord(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		d, ctx := newDesk(t, n, partitioned).prepared(), t.Context()
		d.fill("a", 2, 300, 300)
		d.fill("b", 1, 300, 1)
		must(t, put(t, n, d.invoices, deskRow{Org: "a", Parent: new(int64(299))}))
		is(t, second(d.orgs.DeleteAll(ctx, n, Query{Prefix: K("a")})), ErrReferenced)
		is(t, second(d.agents.DeleteAll(ctx, n, Query{Prefix: K("a")})), ErrReferenced)
		d.has("a", 1, 2, 300, 300, 1)

		// Now only a ticket of b protects a, and that is no reason if both go.
		must(t, d.delete(d.invoices, K("a", 0)))
		must(t, put(t, n, d.tickets, deskRow{Org: "b", No: 7, In: "a", Parent: new(int64(1))}))
		is(t, second(d.orgs.DeleteAll(ctx, n, Query{From: K("a"), Limit: 1})), ErrReferenced)
		d.has("a", 1, 2, 300, 300, 0)
		if deleted, err := d.assigned.DeleteAll(ctx, n, Query{Prefix: K("a", 0)}); deleted != 150 {
			t.Fatalf("got %d, %v; want 150", deleted, err)
		}
		d.has("a", 1, 2, 150, 150, 0)
		if deleted, err := d.orgs.DeleteAll(ctx, n, Query{From: K("a")}); deleted != 2 {
			t.Fatalf("got %d, %v; want 2", deleted, err)
		}
		d.has("a", 0, 0, 0, 0, 0)
		d.has("b", 0, 0, 0, 0, 0)
	})
}

func TestDeleteAllSparesWhatLeavesTheCascade(t *testing.T) {
	watched(t, func(t *testing.T, n *kv.Node) {
		d := newDesk(t, n, true).prepared()
		d.fill("red", 1, 2, 6000)
		moved := deskRow{Org: "red", No: 5998, Parent: new(int64(1))}
		ctx := stopAfter(t, "Scan", func() bool { // it moves when the last step has listed it
			if d.counts("red")[3] <= 3000+steps.Size/2 {
				must(t, put(t, n, d.comments, moved))
			}
			return false
		})
		must(t, second(d.tickets.DeleteAll(ctx, n, Query{Prefix: K("red", 0)})))
		d.has("red", 1, 1, 1, 3001, 0)
	})
}

func TestDeleteAllOfAPartitionTakesFewSteps(t *testing.T) {
	watched(t, func(t *testing.T, n *kv.Node) {
		users, all := tenants(true), manyUsers(2500)
		users.Index("age", age) // its entries lie in other partitions
		users.Sum("ages", func(u user) (Key, int64) { return K(u.Email, u.ID), 1 })
		users.Sum("huge", func(u user) (Key, int64) {
			return K(u.Email), map[string]int64{"u00000": math.MaxInt64, "u00001": -math.MaxInt64,
				"u00002": -math.MaxInt64, "u00003": math.MaxInt64}[u.ID]
		})
		for i := range all {
			all[i].Email = "red"
		}
		must(t, users.Prepare(t.Context(), n))
		must(t, put(t, n, users, all...))
		steps := 0
		ctx := stopAfter(t, "Transact", func() bool {
			steps++
			return steps == 2
		})
		deleted, err := users.DeleteAll(ctx, n, Query{Prefix: K("red"), Reverse: true})
		if is(t, err, context.Canceled); deleted < 1500 {
			t.Errorf("two steps have deleted %d records", deleted)
		}
		if got, want := countKeys(t, n, "kvtable/users/c/ages/"), 2*(len(all)-deleted); got != want {
			t.Errorf("got %d counters after a failure, want %d", got, want)
		}
		must(t, second(users.DeleteAll(t.Context(), n, Query{Prefix: K("red")})))
		if left := countEntries(t, n) + countKeys(t, n, "kvtable/users/c/"); left > 0 {
			t.Errorf("got %d entries and counters, want none", left)
		}
	})
}

func TestDeleteAllShortensSlowSteps(t *testing.T) {
	watched(t, func(t *testing.T, n *kv.Node) {
		users, all := tenants(true), manyUsers(2500)
		for i := range all {
			all[i].Email = "red"
		}
		must(t, users.Prepare(t.Context(), n))
		must(t, put(t, n, users, all...))
		taken := 0
		ctx := stopAfter(t, "Transact", func() bool {
			time.Sleep(4 * cascade.StepTime)
			taken++
			return taken == 2
		})
		deleted, err := users.DeleteAll(ctx, n, Query{Prefix: K("red")})
		if is(t, err, context.Canceled); deleted != steps.ScanSize+steps.ScanSize/4 {
			t.Errorf("two slow steps have deleted %d records", deleted)
		}
	})
}
