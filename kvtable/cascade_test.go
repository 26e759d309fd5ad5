//go:build heavy

package kvtable

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/cascade"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/table/steps"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func (d *helpDesk) load(table *Table[deskRow], count int, row func(no int64) deskRow) {
	d.Helper()
	must(d, second(table.Load(d.Context(), d.n, numberedRows(count, row), Replace())))
}

func TestAProgramThatLacksAReferenceObeysIt(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		d, ctx := newDesk(t, n, partitioned).prepared(), t.Context()
		tool := plainDesk(t, n, partitioned).prepared()
		d.fill("red", 1, 3, 2)
		refuses := func(err error) {
			t.Helper()
			if is(t, err, ErrSchema); !strings.Contains(err.Error(), `"comments"`) ||
				!strings.Contains(err.Error(), "DropReference") {
				t.Fatalf("%v names not both the table and the remedy", err)
			}
		}
		refuses(tool.delete(tool.tickets, K("red", 0)))
		refuses(second(tool.tickets.DeleteAll(ctx, n, Query{Prefix: K("red")})))
		must(t, tool.delete(tool.tickets, K("red", 2)))
		d.has("red", 1, 1, 2, 2, 0)

		must(t, tool.comments.DropReference(ctx, n, "ticket"))
		must(t, tool.comments.DropReference(ctx, n, "ticket"))
		must(t, tool.delete(tool.tickets, K("red", 0)))
		if left := countKeys(t, n, "kvtable/comments/i/ticket/"); left != 2 {
			t.Errorf("the index has %d entries after DropReference, want 2", left)
		}

		must(t, d.comments.Prepare(ctx, n))
		refuses(tool.delete(tool.tickets, K("red", 1)))
		must(t, tool.comments.DropIndex(ctx, n, "ticket"))
		next := plainDesk(t, n, partitioned)          // a prepared table must get no further index
		next.comments.Index("ticket", deskRow.parent) // it only has the name of the reference
		must(t, next.comments.Prepare(ctx, n))
		must(t, tool.delete(tool.tickets, K("red", 1)))
		must(t, cascade.RestoreReferences(ctx, n, tool.tickets.core))
		s, err := steps.CurrentSchema(ctx, n, tool.tickets.core, table.Key{})
		if must(t, err); len(s.Referrers) != 1 || s.Referrers[0].Table != "invoices" {
			t.Errorf("got the referrers %v, want only the invoices", s.Referrers)
		}
	})
}

// v0.7 writes a schema without the fields that it does not know.
func TestARunningProgramRestoresItsReferences(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		d, tool := newDesk(t, n, partitioned).prepared(), plainDesk(t, n, partitioned)
		d.fill("red", 1, 2, 2)
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			s, err := d.tickets.core.ReadSchema(tx, nil)
			s.Referrers = nil
			d.tickets.core.Keys.WriteSchema(tx, s)
			return err
		}))
		must(t, tool.delete(tool.tickets, K("red", 0)))
		time.Sleep(deploy.LookEvery + time.Second)
		is(t, tool.delete(tool.tickets, K("red", 1)), ErrSchema)
	})
}

func TestNothingRefersToARecordWithAnExpiry(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		d, end := newDesk(t, n, false).prepared(), time.Now().Add(time.Hour)
		old := New("orgs", deskRow.org, Options[deskRow]{Expires: func(deskRow) time.Time { return end }})
		must(t, put(t, n, old, deskRow{Org: "red"}, deskRow{Org: "blue"}))
		is(t, put(t, n, d.agents, deskRow{Org: "red"}), ErrSchema)

		// The error names two remedies.
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			return errors.Join(d.orgs.Delete(tx, K("red")), d.orgs.Insert(tx, deskRow{Org: "red"}))
		}))
		must(t, put(t, n, d.agents, deskRow{Org: "red"}))
		is(t, put(t, n, d.agents, deskRow{Org: "blue"}), ErrSchema)
		must(t, New("orgs", deskRow.org, Options[deskRow]{ExpiresVersion: 1}).Prepare(t.Context(), n))
		time.Sleep(time.Second)
		must(t, put(t, n, d.agents, deskRow{Org: "blue"}))
	})
}

type post struct {
	ID, Slug string
	Tags     []string
}

func TestDetachTakesAllOrNothing(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		names := New("tags", func(name string) Key { return K(name) })
		posts := New("posts", func(p post) Key { return K(p.ID) })
		posts.Unique("slug", func(p post) Key { return K(p.Slug) })
		var also func(*post)
		tagged := ReferAll(posts, "tags", names,
			func(p post) []Key { return tags(user{Tags: p.Tags}) },
			func(p *post, gone Key) {
				p.Tags = slices.DeleteFunc(p.Tags, func(tag string) bool { return K(tag) == gone })
				also(p)
			})
		must(t, errors.Join(names.Prepare(t.Context(), n), posts.Prepare(t.Context(), n)))
		must(t, put(t, n, names, "go", "c"))
		is(t, put(t, n, posts, post{"a", "a", []string{"go", "zig"}}), ErrDangling)
		must(t, put(t, n, posts, post{"a", "a", []string{"go", "c"}}, post{"b", "b", []string{"go"}},
			post{"c", "c", nil}))
		inLast := func(change func(*post)) func(*post) {
			return func(p *post) {
				if p.ID == "b" {
					change(p)
				}
			}
		}
		for _, c := range []struct {
			also func(*post)
			want error
			left int
		}{
			{inLast(func(p *post) { p.Tags = []string{"go"} }), kv.ErrInvalid, 2},
			{inLast(func(p *post) { p.ID = "x" }), kv.ErrInvalid, 2},
			{inLast(func(p *post) { p.Tags = []string{"zig"} }), ErrDangling, 2},
			{inLast(func(p *post) { p.Slug = "c" }), ErrTaken, 2},
			{func(p *post) { p.Slug = "same" }, ErrTaken, 2},
			{func(*post) {}, nil, 0},
		} {
			also = c.also
			must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
				is(t, names.Delete(tx, K("go")), c.want)
				return nil
			}))
			left, err := tagged.Count(n.Reader(t.Context()), Query{Prefix: K("go")})
			if must(t, err); left != c.left {
				t.Fatalf("after %v, %d posts have the tag, want %d", c.want, left, c.left)
			}
		}
		if p, err := posts.Get(n.Reader(t.Context()), K("a")); !slices.Equal(p.Tags, []string{"c"}) {
			t.Errorf("got %+v, %v; want the other tag to stay", p, err)
		}
	})
}

func TestDeleteAllDetachesInSteps(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		d := plainDesk(t, n, true)
		assigned := ReferAll(d.tickets, "agent", d.agents,
			func(r deskRow) []Key { return []Key{r.parent()} },
			func(r *deskRow, _ Key) { r.Parent = nil })
		d.prepared().fill("red", 1, 4000, 0)
		is(t, d.delete(d.agents, K("red", 0)), kv.ErrTooLarge)
		must(t, second(d.agents.DeleteAll(t.Context(), n, Query{Prefix: K("red")})))
		d.has("red", 1, 0, 4000, 0, 0)
		if left, err := assigned.Count(n.Reader(t.Context()), Query{}); left != 0 || err != nil {
			t.Errorf("got %d assigned tickets, %v; want none", left, err)
		}
	})
}

func TestDeleteAllOfAChain(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		d := plainDesk(t, n, true)
		Refer(d.comments, "parent", d.comments, deskRow.parent, Cascade)
		d.prepared().load(d.comments, 1600, func(no int64) deskRow {
			return deskRow{Org: "red", No: no, Parent: new(max(no-1, 0))} // the first is its own
		})
		from := func(no int) (int, error) {
			return d.comments.DeleteAll(t.Context(), n, Query{Prefix: K("red", no)})
		}
		is(t, second(from(0)), cascade.ErrTooDeep)
		d.has("red", 0, 0, 0, 1600, 0)
		for _, no := range []int{600, 0} {
			if count, err := from(no); count != 1 || err != nil {
				t.Fatalf("got %d, %v; want 1", count, err)
			}
			d.has("red", 0, 0, 0, no, 0)
		}
	})
}

// A tenant refers to its owner, who is one of its many agents.
func TestDeleteAllOfRings(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		d := plainDesk(t, n, true)
		Refer(d.agents, "org", d.orgs, deskRow.org, Cascade)
		ReferAll(d.orgs, "owners", d.agents, func(r deskRow) (ids []Key) {
			for no := range r.No {
				ids = append(ids, K(r.Org, no))
			}
			return ids
		}, nil)
		d.prepared()
		for org, owners := range map[string]int64{"small": 3, "large": 255} {
			d.fill(org, 300, 0, 0)
			must(t, put(t, n, d.orgs, deskRow{Org: org, No: owners}))
		}
		must(t, second(d.orgs.DeleteAll(t.Context(), n, Query{Prefix: K("small")})))
		d.has("small", 0, 0, 0, 0, 0)
		must(t, second(d.orgs.DeleteAll(t.Context(), n, Query{Prefix: K("large")})))
		d.has("large", 0, 0, 0, 0, 0)
		d.isSound()
	})
}

func TestTheCallsOfDeleteAllGrowLinearly(t *testing.T) {
	testkit.Slow(t)
	watched(t, func(t *testing.T, n *kv.Node) {
		d := newDesk(t, n, true).prepared()
		calls := func(org string, tickets int) int64 {
			var count atomic.Int64 // scans run side by side
			d.fill(org, tickets/50, tickets, 2*tickets)
			ctx := context.WithValue(t.Context(), watcher{}, func(string) { count.Add(1) })
			must(t, second(d.orgs.DeleteAll(ctx, n, Query{Prefix: K(org)})))
			d.has(org, 0, 0, 0, 0, 0)
			return count.Load()
		}
		if few, many := calls("a", 500), calls("b", 2000); many > 5*few {
			t.Errorf("four times the records take %d calls in place of %d", many, few)
		}
	})
}

func TestDeleteAllReturnsForChildrenThatComeBehindIt(t *testing.T) {
	testkit.Slow(t)
	watched(t, func(t *testing.T, n *kv.Node) {
		d := newDesk(t, n, true).prepared()
		d.fill("red", 1, 300, 0)
		added := false
		ctx := stopAfter(t, "Transact", func() bool {
			if !added && d.counts("red")[2] == 0 {
				added = true
				d.load(d.tickets, 300, func(no int64) deskRow { return deskRow{Org: "red", No: no} })
			}
			return false
		})
		must(t, second(d.orgs.DeleteAll(ctx, n, Query{Prefix: K("red")})))
		if d.has("red", 0, 0, 0, 0, 0); !added {
			t.Error("the tenant has gone with its last tickets")
		}
	})
}

func TestFullStoreDetachesAndKeepsTheLastNumber(t *testing.T) {
	n, err := kv.Open(t.Context(), kv.Options{MaxMemory: 1 << 20})
	must(t, err)
	defer n.Close()
	d := plainDesk(t, n, true)
	ReferAll(d.comments, "ticket", d.tickets, func(r deskRow) []Key { return []Key{r.parent()} },
		func(r *deskRow, _ Key) { r.Parent = nil })
	NewSequence("numbers", d.tickets)
	d.prepared().fill("red", 1, 2, 2)
	fillUp(t, n)
	must(t, d.delete(d.tickets, K("red", 1)))
	d.has("red", 1, 1, 1, 2, 0)
	if last := countKeys(t, n, "kvtable/numbers/r/"); last != 1 {
		t.Errorf("got %d last numbers, want 1", last)
	}
}

// An earlier release still has Options.Expires for the parents.
func TestARecordWithChildrenGetsNoExpiry(t *testing.T) {
	testkit.Slow(t)
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		d, ctx := newDesk(t, n, partitioned).prepared(), t.Context()
		d.fill("red", 1, 3, 2)
		end := time.Now().Add(time.Hour)
		old := New("tickets", deskRow.id, Options[deskRow]{Partitioned: partitioned,
			Expires: func(r deskRow) time.Time {
				if r.Parent != nil {
					return time.Time{}
				}
				return end
			}})
		ticket := func(no int64) deskRow { return deskRow{Org: "red", No: no} }
		is(t, put(t, n, old, ticket(0)), ErrSchema)
		is(t, second(old.Load(ctx, n, numberedRows(1, ticket), Replace())), ErrSchema)
		must(t, put(t, n, old, ticket(2), ticket(3))) // nothing refers to these
		must(t, d.comments.DropReference(ctx, n, "ticket"))
		must(t, put(t, n, old, ticket(1)))
		time.Sleep(time.Hour + time.Minute)
		d.has("red", 1, 1, 1, 2, 0)
	})
}

func TestDeleteAllDeletesNothingThatItHasDetached(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		d := plainDesk(t, n, true)
		ReferAll(d.comments, "parent", d.comments, func(r deskRow) []Key { return []Key{r.parent()} },
			func(r *deskRow, _ Key) { r.Parent = nil })
		tops := d.comments.Index("top", func(r deskRow) Key { return K(r.Org, r.Parent == nil) })
		d.prepared().load(d.comments, 300, func(no int64) deskRow { return deskRow{Org: "red", No: no} })
		must(t, put(t, n, d.comments, deskRow{Org: "red", No: 300, Parent: new(int64(0))}))
		is(t, second(tops.DeleteAll(t.Context(), n, Query{Prefix: K("red", true)})), kv.ErrInvalid)
		d.has("red", 0, 0, 0, 301, 0)

		// This query has selected the child before it is detached.
		must(t, second(tops.DeleteAll(t.Context(), n, Query{Prefix: K("red"), Reverse: true})))
	})
}

func TestTheCountOfOrphansKeepsNoValuesOfParents(t *testing.T) {
	testkit.Slow(t)
	watched(t, func(t *testing.T, n *kv.Node) {
		const count, size = 6 * table.ReadAtOnce, 64 << 10
		d, text := plainDesk(t, n, true), strings.Repeat("x", size)
		Refer(d.comments, "ticket", d.tickets, deskRow.parent, Restrict)
		d.prepared().load(d.tickets, count, func(no int64) deskRow {
			return deskRow{Org: "red", No: no, Text: text}
		})
		d.load(d.comments, count, func(no int64) deskRow {
			return deskRow{Org: "red", No: no, Parent: &no}
		})
		var heaps []uint64
		ctx := stopAfter(t, "GetMany", func() bool {
			var m runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&m)
			heaps = append(heaps, m.HeapAlloc)
			return false
		})
		found, err := cascade.FindOrphans(ctx, n, d.comments.core, steps.FullSpeed)
		if must(t, err); found.Count != 0 || len(heaps) < 6 {
			t.Fatalf("got %d orphans with %d requests", found.Count, len(heaps))
		} else if last := heaps[len(heaps)-1]; last > heaps[0]+count*size/2 {
			t.Errorf("the heap has grown with each request: %v", heaps)
		}
	})
}
