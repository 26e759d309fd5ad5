//go:build heavy

package query

import (
	"errors"
	"fmt"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/bulkread"
	"github.com/hessonite/kv/internal/testing/testtable"
)

// These tests begin with a plan or a loop that holds nearly all the memory that it may. The tests
// of kvtable have the rest.

type contact struct {
	Org, Name string
	No        int
	Score     *int
}

type directory struct {
	contacts        *table.Table
	byName, byScore *table.Index
}

// newDirectory gives the tenant "red" contacts whose scores are their numbers, and returns them.
func newDirectory(t *testing.T, n *kv.Node, partitioned bool, count int) (directory, []contact) {
	var d directory
	id := func(c contact) table.Key { return table.NewKey(c.Org, c.No) }
	d.contacts = testtable.New("contacts", id, table.Options{Partitioned: partitioned})
	d.byName = testtable.Index(d.contacts, "name", func(c contact) table.Key {
		return table.NewKey(c.Org, c.Name)
	})
	d.byScore = testtable.Index(d.contacts, "score", func(c contact) table.Key {
		if c.Score == nil {
			return table.AbsentKey
		}
		return table.NewKey(c.Org, *c.Score)
	})
	testtable.Build(t, n, d.contacts)
	var all []contact
	for no := range count {
		all = append(all, contact{Org: "red", No: no, Score: &no})
	}
	testtable.Put(t, n, d.contacts, all...)
	return d, all
}

func TestKeylessRecordsOfATenantWhoseIDsAreTooMany(t *testing.T) {
	red := table.NewKey("red")
	for _, partitioned := range []bool{false, true} {
		testtable.OnNode(t, kv.Options{}, func(t *testing.T, n *kv.Node) {
			d, all := newDirectory(t, n, partitioned, 60)
			all[3].Score, all[7].Score = nil, nil
			testtable.Put(t, n, d.contacts, all[3], all[7], contact{Org: "reds"})
			for _, c := range []struct {
				by      *table.Index
				reverse bool
				want    string
			}{
				{d.byName, false, "[57 58 59]"},
				{d.byScore, false, "[59 3 7]"},
				{d.byScore, true, "[0 7 3]"},
			} {
				r, call := bulkread.Begin(n.Reader(t.Context()))
				var value contact
				var got []int
				sel := WholeTable(d.contacts).In([]table.Key{red}).OrderBy(c.by, red)
				p := newPlan(sel, r, call, &value)
				testtable.Must(t, p.prepare(table.Query{Skip: 57, Reverse: c.reverse}))
				p.held, p.left = MaxHeld-1000, 10 // it has room for a page, but not for 60 IDs
				p.give = func() bool {
					got = append(got, value.No)
					return true
				}
				if err := p.run(); err != nil || fmt.Sprint(got) != c.want {
					t.Errorf("partitioned %t: got %v, %v; want %s", partitioned, got, err, c.want)
				}
			}
		})
	}
}

func TestLoopThatHasForgottenRecordsFailsOnlyIfItLosesItsSnapshot(t *testing.T) {
	testtable.OnNode(t, kv.Options{SnapshotBytes: 1}, func(t *testing.T, n *kv.Node) {
		// These are so many that a loop cannot have read them all at its start.
		d, all := newDirectory(t, n, true, LoopAhead+100)
		testtable.Put(t, n, d.contacts, contact{Org: "few"})
		for writes, want := range map[bool]error{false: nil, true: kv.ErrTooLarge} {
			r, call := bulkread.Begin(n.Reader(t.Context()))
			sel := WholeIndex(d.byScore).In([]table.Key{table.NewKey("red")})
			l := &loop{Selection: sel, call: call, value: new(contact)}
			l.given.held = MaxHeld
			l.body = func() bool {
				if writes {
					testtable.Put(t, n, d.contacts, contact{Org: "few"})
				}
				return true
			}
			if err := l.run(r); !errors.Is(err, want) {
				t.Fatalf("the error is %v, want %v", err, want)
			}
			if !writes && l.yielded != len(all) {
				t.Errorf("got %d records, want %d", l.yielded, len(all))
			}
		}
	})
}
