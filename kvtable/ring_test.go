//go:build heavy

package kvtable

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/cascade"
	"github.com/hessonite/kv/internal/table/steps"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// linkedDesk has tickets that refer to the next one, and to the one before unless they form a circle.
// Each has a comment.
func linkedDesk(t *testing.T, n *kv.Node, on OnDelete, isCircle bool) *helpDesk {
	d := plainDesk(t, n, true)
	Refer(d.tickets, "org", d.orgs, deskRow.org, Cascade)
	Refer(d.tickets, "next", d.tickets, deskRow.parent, on)
	if !isCircle {
		Refer(d.tickets, "before", d.tickets, func(r deskRow) Key { return K(r.Org, max(r.No-1, 0)) }, on)
	}
	Refer(d.comments, "ticket", d.tickets, deskRow.id, Cascade)
	Refer(d.invoices, "ticket", d.tickets, deskRow.id, Restrict)
	return d.prepared()
}

func (d *helpDesk) link(org string, count int, isCircle bool) {
	must(d, put(d, d.n, d.orgs, deskRow{Org: org}))
	rows := make([]deskRow, count)
	for i := range rows {
		rows[i] = deskRow{Org: org, No: int64(i)}
	}
	must(d, put(d, d.n, d.tickets, rows...))
	must(d, put(d, d.n, d.comments, rows...))
	for i := range rows {
		if isCircle || i+1 < count {
			rows[i].Parent = new(int64((i + 1) % count))
		}
	}
	must(d, put(d, d.n, d.tickets, rows...))
}

func TestDeleteAllOfALargeRing(t *testing.T) {
	testkit.Slow(t)
	const count = 300
	for name, c := range map[string]struct {
		on                OnDelete
		isCircle, byRoots bool
	}{
		"a list":           {on: Restrict},
		"a list of roots":  {on: Restrict, byRoots: true},
		"a cascading list": {on: Cascade},
		"cascading roots":  {on: Cascade, byRoots: true},
		"a circle":         {on: Restrict, isCircle: true},
	} {
		t.Run(name, func(t *testing.T) {
			watched(t, func(t *testing.T, n *kv.Node) {
				d, red := linkedDesk(t, n, c.on, c.isCircle), Query{Prefix: K("red")}
				d.link("red", count, c.isCircle)
				d.link("blue", 3, c.isCircle)
				from, orgsLeft := d.orgs, 0
				if c.byRoots {
					from, orgsLeft = d.tickets, 1
				}

				invoice := deskRow{Org: "red", No: count - 7}
				must(t, put(t, n, d.invoices, invoice))
				is(t, second(from.DeleteAll(t.Context(), n, red)), ErrReferenced)
				d.has("red", 1, 0, count, count, 1)
				must(t, d.delete(d.invoices, invoice.id()))

				ctx := stopAfter(t, "Transact", func() bool { return d.counts("red")[2] < count-5 })
				is(t, second(from.DeleteAll(ctx, n, red)), context.Canceled)
				orphans, err := cascade.FindOrphans(t.Context(), n, d.comments.core, steps.FullSpeed)
				if orphans.Count != 0 || err != nil {
					t.Errorf("outside of the ring there are the orphans %v, %v", orphans, err)
				}

				must(t, second(from.DeleteAll(t.Context(), n, red)))
				d.has("red", orgsLeft, 0, 0, 0, 0)
				d.has("blue", 1, 0, 3, 3, 0)
			})
		})
	}
}

func TestTheStepsForARingAreFew(t *testing.T) {
	testkit.Slow(t)
	for _, isCircle := range []bool{false, true} {
		watched(t, func(t *testing.T, n *kv.Node) {
			d, count := linkedDesk(t, n, Restrict, isCircle), testkit.BySize(1000, 20_000, 20_000)
			d.link("red", count, isCircle)
			ctx := withinSteps(t, int64(count/5))
			must(t, second(d.orgs.DeleteAll(ctx, n, Query{Prefix: K("red")})))
			d.has("red", 0, 0, 0, 0, 0)
		})
	}
	// Only the ring itself leads from its records to the one that is selected.
	watched(t, func(t *testing.T, n *kv.Node) {
		d := linkedDesk(t, n, Cascade, false)
		d.link("red", 200, false)
		must(t, second(d.tickets.DeleteAll(withinSteps(t, 200), n, Query{Prefix: K("red", 0)})))
		d.has("red", 1, 0, 0, 0, 0)
	})
}

// Between the steps, a writer adds tickets that refer into the ring, and comments on them. Their IDs
// come before all others, where the walk has been already.
func TestARingIsDeletedBesideAWriter(t *testing.T) {
	testkit.Slow(t)
	const count = 300
	for _, on := range []OnDelete{Restrict, Cascade} {
		for _, byRoots := range []bool{false, true} {
			watched(t, func(t *testing.T, n *kv.Node) {
				d := linkedDesk(t, n, on, true)
				d.link("red", count, true)
				from := d.orgs
				if byRoots {
					from = d.tickets
				}
				var added int64
				ctx := stopAfter(t, "Transact", func() bool {
					if added == 20 || d.counts("red")[2] >= count {
						return false
					}
					parents, err := d.tickets.List(n.Reader(t.Context()), Query{Prefix: K("red")})
					must(t, err)
					if len(parents.Items) == 0 {
						return false
					}
					added++
					parent := parents.Items[len(parents.Items)/2]
					row := deskRow{Org: "red", No: -added, Parent: &parent.No}
					must(t, errors.Join(put(t, n, d.tickets, row), put(t, n, d.comments, row)))
					return false
				})
				must(t, second(from.DeleteAll(ctx, n, Query{Prefix: K("red")})))
				if added == 0 {
					t.Error("the writer has had no turn")
				}
				d.isSound()
			})
		}
	}
}

func TestARecordThatIsProtectedMeanwhileStaysInItsRing(t *testing.T) {
	testkit.Slow(t)
	watched(t, func(t *testing.T, n *kv.Node) {
		const count = 600
		d, red := linkedDesk(t, n, Restrict, false), Query{Prefix: K("red")}
		d.link("red", count, false)
		var invoice deskRow
		ctx := stopAfter(t, "Transact", func() bool {
			if invoice.Org != "" || d.counts("red")[2] == count {
				return false
			}
			left, err := d.tickets.List(n.Reader(t.Context()), red)
			must(t, err)
			invoice = deskRow{Org: "red", No: left.Items[len(left.Items)/2].No}
			must(t, put(t, n, d.invoices, invoice))
			return false
		})
		is(t, second(d.orgs.DeleteAll(ctx, n, red)), ErrReferenced)
		must(t, second(d.tickets.Get(n.Reader(t.Context()), invoice.id())))
		must(t, d.delete(d.invoices, invoice.id()))
		must(t, second(d.orgs.DeleteAll(t.Context(), n, red)))
		d.has("red", 0, 0, 0, 0, 0)
	})
}

// The rest of the ring counts towards the limit, and goes before the record that was selected.
func TestALimitLeavesNoRingHalfDeleted(t *testing.T) {
	testkit.Slow(t)
	watched(t, func(t *testing.T, n *kv.Node) {
		d := linkedDesk(t, n, Cascade, false)
		d.link("red", 200, false)
		must(t, put(t, n, d.orgs, deskRow{Org: "white"}))
		must(t, put(t, n, d.tickets, deskRow{Org: "white"}))
		must(t, second(d.tickets.DeleteAll(t.Context(), n, Query{From: K("red"), Limit: 1})))
		d.has("red", 1, 0, 0, 0, 0)
		d.has("white", 1, 0, 1, 0, 0)
		d.isSound()
	})
}

// withinSteps returns a context that ends after more than that many transactions.
func withinSteps(t *testing.T, most int64) context.Context {
	var steps atomic.Int64
	t.Cleanup(func() { t.Log("steps:", steps.Load()) })
	return stopAfter(t, "Transact", func() bool { return steps.Add(1) > most })
}
