//go:build heavy

package kvtable

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// deleteMany commits whatever the call has written, even if it fails.
func deleteMany[T any](t *testing.T, n *kv.Node, table *Table[T], ids ...Key) (refusal error) {
	t.Helper()
	must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
		refusal = table.DeleteMany(tx, ids...)
		return nil
	}))
	return refusal
}

// evenIDs returns those of an organisation's first records with even numbers.
func evenIDs(org string, count int) (ids []Key) {
	for i := range count {
		ids = append(ids, K(org, 2*i))
	}
	return ids
}

// threeReferences is a program in which three tables refer to the tickets.
func threeReferences(t *testing.T, n *kv.Node, partitioned bool) *helpDesk {
	d := plainDesk(t, n, partitioned)
	Refer(d.agents, "ticket", d.tickets, deskRow.parent, Cascade)
	Refer(d.comments, "ticket", d.tickets, deskRow.parent, Cascade)
	Refer(d.invoices, "ticket", d.tickets, deskRow.parent, Restrict)
	return d.prepared()
}

// fillTickets gives each ticket an agent and a comment.
func (d *helpDesk) fillTickets(org string, count int) {
	for _, table := range []*Table[deskRow]{d.tickets, d.agents, d.comments} {
		must(d, second(table.Load(d.Context(), d.n, numberedRows(count, func(no int64) deskRow {
			return deskRow{Org: org, No: no, Parent: &no}
		}))))
	}
}

func TestDeleteManyWithThreeReferences(t *testing.T) {
	testkit.Slow(t)
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		d := threeReferences(t, n, partitioned)
		d.fillTickets("red", 400)
		d.fillTickets("blue", 10)
		d.fillTickets("green", 10)
		ids := slices.Concat(evenIDs("red", 200), evenIDs("blue", 8), evenIDs("green", 2),
			evenIDs("red", 1))
		invoice := func(no int64) deskRow { return deskRow{Org: "red", No: no, Parent: &no} }
		must(t, put(t, n, d.invoices, invoice(397), invoice(398)))
		is(t, deleteMany(t, n, d.tickets, ids...), ErrReferenced)
		d.has("red", 0, 400, 400, 400, 2)

		must(t, d.delete(d.invoices, K("red", 398)))
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			// A program without the reference leaves a mark in place of an entry.
			late := deskRow{Org: "red", No: 1000, Parent: new(int64(6))}
			must(t, plainDesk(t, n, partitioned).comments.Put(tx, late))
			keys := tx.Room().Keys
			must(t, d.tickets.DeleteMany(tx, ids...))
			if read := keys - tx.Room().Keys; read > 3*len(ids)+50 {
				t.Errorf("got %d keys read, want only the records and their children", read)
			}
			return nil
		}))
		d.has("red", 0, 200, 200, 200, 1)
		d.has("blue", 0, 5, 5, 5, 0)
		d.has("green", 0, 8, 8, 8, 0)
		d.isSound()
	})
}

func TestDeleteManyConflictsWithANewChild(t *testing.T) {
	testkit.Slow(t)
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		d := threeReferences(t, n, partitioned)
		d.fillTickets("red", 200)
		runs := 0
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			ids := make([]Key, 200)
			for no := range ids {
				ids[no] = K("red", no)
			}
			err := d.tickets.DeleteMany(tx, ids...)
			if runs++; runs == 1 {
				must(t, put(t, n, d.comments, deskRow{Org: "red", No: 500, Parent: new(int64(199))}))
			}
			return err
		}))
		d.has("red", 0, 0, 0, 0, 0)
	})
}

func TestDeleteManyRefusesAndLeavesTheTransactionAsItWas(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		is(t, deleteMany(t, n, plainDesk(t, n, true).tickets, K("red", 0)), ErrBuilding)
		d := threeReferences(t, n, false)
		d.fillTickets("red", 3400)
		var ofManyTenants []Key
		for i := range 100 {
			ofManyTenants = append(ofManyTenants, K(fmt.Sprint("org", i), 0))
			must(t, put(t, n, d.tickets, deskRow{Org: fmt.Sprint("org", i)}))
		}
		must(t, deleteMany(t, n, d.tickets))
		is(t, deleteMany(t, n, d.tickets, K("red", 0), K("red", "1")), kv.ErrInvalid)
		is(t, deleteMany(t, n, d.tickets, evenIDs("red", 1700)...), kv.ErrTooLarge)
		is(t, deleteMany(t, n, d.tickets, evenIDs("red", 70_000)...), kv.ErrTooLarge)
		is(t, deleteMany(t, n, d.tickets, ofManyTenants...), kv.ErrTooLarge)
		d.has("red", 0, 3400, 3400, 3400, 0)
		must(t, deleteMany(t, n, d.tickets, evenIDs("red", 1600)...))
		d.has("red", 0, 1800, 1800, 1800, 0)
	})
}

func TestDeleteManyAgainstAModel(t *testing.T) {
	testkit.Slow(t)
	for run := range testkit.BySize(6, 12, 300) {
		r := rand.New(rand.NewPCG(testseed.For(t), uint64(run)))
		bubble(t, func(t *testing.T, n *kv.Node) {
			const size = 700
			g, from := newGraph(t, n, r, size), r.IntN(size)
			for _, span := range [][3]int{{2, from, size}, {1, from / 8, size / 2}, {1, 0, size},
				{0, 0, 1}, {0, 0, 2}} {
				var ids []Key
				for no := span[1]; no < span[2]; no++ { // those of other tables are missing
					ids = append(ids, K(no))
				}
				doomed, protected := g.doomed(span[0], span[1], span[2])
				err := deleteMany(t, n, g.deleting[span[0]], ids...)
				if table.IsProtected(err) != protected || (!protected && err != nil) {
					t.Fatalf("%v in %v got %v; protected: %t", span, g.edges, err, protected)
				} else if err != nil {
					doomed = nil
				}
				if gone := g.compare(doomed); gone != len(doomed) {
					t.Fatalf("%v has deleted %d records, want %v", span, gone,
						slices.Sorted(maps.Keys(doomed)))
				}
			}
		})
	}
}

func TestDeleteAllWithOneBoundSparesOtherTenants(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx := t.Context()
		users := New("users", func(u user) Key { return K(u.Email, u.Age) })
		must(t, put(t, n, users, user{Email: "blue", Age: 9}, user{Email: "red", Age: 1},
			user{Email: "red", Age: 7}, user{Email: "teal", Age: 1}))
		for _, q := range []Query{{To: K("red", 5)}, {From: K("red", 5)}, {Until: K("red", 5)}} {
			is(t, second(users.DeleteAll(ctx, n, q)), kv.ErrInvalid)
		}
		deleted, err := users.DeleteAll(ctx, n, Query{From: K(""), To: K("red", 5)})
		if deleted != 2 || err != nil {
			t.Errorf("with two bounds it has deleted %d, %v; want 2", deleted, err)
		}
	})
}
