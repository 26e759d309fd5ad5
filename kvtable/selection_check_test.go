//go:build heavy

package kvtable

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
)

func TestChainMeansWhatItSays(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		d, r := newDirectory(partitioned).prepare(t, n).fillRed(t, n, 10), n.Reader(t.Context())
		blue, always := K("blue"), func(contact) bool { return true }
		must(t, put(t, n, d.contacts, contact{Org: "blue", Name: "n00001", Status: "on"}))
		anyone, reds, both := d.contacts.Where(always), d.contacts.In(red), d.contacts.In(red, blue)
		byNo, since := func(c contact) Key { return K(c.No) }, Query{Since: K("n00004")}
		for what, c := range map[string]struct {
			sel     Selection[contact]
			q       Query
			want    int
			refusal string // names the call that the user has wanted
		}{
			"no filter":           {sel: anyone.OrderBy(d.byName, red), refusal: " In "},
			"another tenant":      {sel: d.contacts.In(blue).OrderBy(d.byName, red), refusal: " In "},
			"two tenants":         {sel: both.OrderBy(d.byName, red), refusal: " In "},
			"an order overridden": {sel: anyone.OrderBy(d.byName, red).SortBy(byNo), refusal: " In "},
			"an order in And": {sel: anyone.And(both.OrderBy(d.byName, red)),
				refusal: " In "},
			"an order in AndAny": {sel: anyone.AndAny(reds.OrderBy(d.byName, red), d.contacts.In(blue)),
				refusal: " In "},
			"an order in Via": {sel: Via(d.contacts.In(blue).OrderBy(d.byName, red), d.contacts, red),
				refusal: " In "},
			"the tenant in And":    {sel: anyone.OrderBy(d.byName, red).And(d.with("on")), want: 9},
			"the tenant as Prefix": {sel: anyone.OrderBy(d.byName, red), q: Query{Prefix: red}, want: 10},
			"the tenant in AndAny": {sel: anyone.AndAny(d.with("on"), d.with("off")).
				OrderBy(d.byName, red), want: 10},
			"the tenant in bounds": {sel: d.contacts.Range(Key{}, K(red, 2), K(red, 5)).
				OrderBy(d.byName, red), want: 3},
			"no tenant": {sel: anyone.OrderBy(d.byName, Key{}), want: 11},

			"bounds with OrderBy": {sel: d.byNames(), q: Query{Since: K(5)}, refusal: "Range"},
			"bounds with SortBy":  {sel: reds.SortBy(byNo), q: Query{Until: K(5)}, refusal: "Range"},
			"bounds with Range":   {sel: d.byName.Range(red, Key{}, Key{}), q: since, refusal: "Range"},
			"bounds of the order": {sel: d.byName.In(red).OrderBy(d.byName, red), q: since, want: 6},
			"a range with OrderBy": {sel: d.byNames().And(d.contacts.Range(red, K(5), Key{})).
				And(d.byName.Range(red, Key{}, K("n00005"))), want: 4},
			"a range of a wrong type": {sel: reds.And(d.byName.Range(red, K(5), Key{})), refusal: "type"},
			"AndAny of nothing":       {sel: reds.AndAny()},
			"AndAny of all records":   {sel: reds.AndAny(anyone), refusal: "AndAny"},
			"AndAny of another table": {sel: reds.AndAny(d.old.In(red)), refusal: "AndAny"},
			"AndAny of other tenants": {sel: reds.AndAny(d.contacts.In(blue), d.with("off")), want: 1},
		} {
			page, total, listErr := c.sel.ListWithTotal(r, c.q)
			count, countErr := c.sel.Count(r, c.q)
			all, loopErr := kv.Collect(c.sel.All(r, c.q))
			for _, err := range []error{listErr, countErr, loopErr} {
				isRefused := errors.Is(err, kv.ErrInvalid) && strings.Contains(err.Error(), c.refusal)
				if (c.refusal == "" && err != nil) || (c.refusal != "" && !isRefused) {
					t.Errorf("%s got %v, want the refusal %q", what, err, c.refusal)
				}
			}
			if got := [...]int{len(page.Items), total, count, len(all)}; got != [...]int{c.want,
				c.want, c.want, c.want} {
				t.Errorf("%s got %v records, want %d", what, got, c.want)
			}
		}
	})
}

func TestOrderByRefusesAnIndexWithoutTheTenant(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		users, r := tenants(partitioned), n.Reader(t.Context())
		byName := users.Index("name", userID)
		byTag := users.Index("tag", func(user) Key { return Key{} })
		must(t, users.Prepare(t.Context(), n))
		must(t, put(t, n, users, user{ID: "bob", Email: "red"}, user{ID: "ann", Email: "red"}))
		is(t, second(users.In(red).OrderBy(byName, red).List(r, Query{})), kv.ErrInvalid)
		is(t, second(users.In(red).OrderBy(byName, red).Count(r, Query{})), kv.ErrInvalid)

		// An index that merely has no key of the tenant is no mistake.
		if count, err := users.In(red).OrderBy(byTag, red).Count(r, Query{}); count != 2 {
			t.Errorf("got the count %d, %v; want 2", count, err)
		}
		selects(t, r, users.In(red).OrderBy(byName, Key{}), Query{Limit: 1}, "ann", "bob")
	})
}

func TestSelectionOfAMultiIndexIsASet(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users, r := New("users", userID), n.Reader(t.Context())
		byTag := users.Multi("tags", tags)
		must(t, users.Prepare(t.Context(), n))
		must(t, put(t, n, users, user{ID: "ann", Tags: []string{"b"}},
			user{ID: "bob", Tags: []string{"a", "c"}}))
		all := byTag.Where(func(user) bool { return true })
		selects(t, r, all, Query{Limit: 1}, "bob", "ann")
		selects(t, r, all, Query{Limit: 1, Reverse: true}, "bob", "ann")
		selects(t, r, byTag.Range(Key{}, K("b"), Key{}), Query{Limit: 1}, "ann", "bob")
		selects(t, r, byTag.In(K("a"), K("b"), K("c")), Query{Limit: 1, Skip: 1}, "bob")
		lists(t, n, byTag, Query{Limit: 1}, "bob", "ann", "bob")
		if count, err := byTag.Count(r, Query{}); count != 3 {
			t.Errorf("the index counts %d keys, %v; want 3", count, err)
		}
	})
}

func TestCursorOfAnotherOrderIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		d, r := newDirectory(true).prepare(t, n).fillRed(t, n, 10), n.Reader(t.Context())
		reds := d.contacts.In(red)
		orders := []Selection[contact]{reds, d.byNames(), reds.OrderBy(d.byStatus, red), d.with("on"),
			reds.SortBy(func(c contact) Key { return K(c.Name) })}
		for i, made := range orders {
			page, err := made.List(r, Query{Limit: 2})
			must(t, err)
			q := Query{After: page.Next}
			for j, used := range orders {
				for _, err := range []error{second(used.List(r, q)), second(used.Count(r, q))} {
					if errors.Is(err, kv.ErrInvalid) != (i != j) {
						t.Errorf("order %d got %v for a cursor of order %d", j, err, i)
					}
				}
			}
			is(t, second(d.byScore.DeleteAll(t.Context(), n, Query{Prefix: red, After: page.Next})),
				kv.ErrInvalid)
		}
		for _, text := range []string{"null", "undefined", "0", "~", "~1ay7-aGX"} {
			is(t, second(reds.List(r, Query{After: text})), kv.ErrInvalid)
		}
	})
}

// v0.9 gives a cursor no checksum below level 11, or through a Reader of the user's.
func TestCursorsWithAndWithoutAChecksum(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users := New("users", userID)
		must(t, put(t, n, users, user{ID: "ann"}, user{ID: "bob"}))
		const bare, withChecksum = "YW5uIw", "YW5uIw~7fa277ee"
		page, err := users.List(n.Reader(t.Context()), Query{Limit: 1})
		if page.Next != withChecksum {
			t.Errorf("got the cursor %q, %v; want %q", page.Next, err, withChecksum)
		}
		lists(t, n, users, Query{After: bare}, "bob")
		lists(t, n, users, Query{After: withChecksum}, "bob")
	})
}

func TestDeleteAllWithOnlyAnUpperBoundSparesTheZeroTime(t *testing.T) {
	type ticket struct {
		Org    string
		No     int
		Closed time.Time
	}
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		tickets := New("tickets", func(v ticket) Key { return K(v.Org, v.No) },
			Options[ticket]{Partitioned: partitioned})
		byClosed := tickets.Index("closed", func(v ticket) Key { return K(v.Org, v.Closed) })
		must(t, tickets.Prepare(t.Context(), n))
		now, none := time.Now(), time.Time{}
		old := now.AddDate(-1, 0, 0)
		for _, c := range []struct {
			q       Query
			want    int
			refusal string
		}{
			{q: Query{Prefix: red, Until: K(now)}, refusal: "Since: kvtable.K(time.Time{}.Add(1))"},
			{q: Query{Prefix: red, To: K(red, now), Reverse: true},
				refusal: "Since: kvtable.K(time.Time{})"},
			{q: Query{From: red, To: K(red, now)}, refusal: "From: "},
			{q: Query{Prefix: red, Since: K(none.Add(1)), Until: K(now)}, want: 1},
			{q: Query{Prefix: red, Since: K(none), Until: K(now)}, want: 2},
			{q: Query{From: K(red, none), To: K(red, now)}, want: 2},
			{q: Query{Prefix: K(red, none)}, want: 1},
			{q: Query{Prefix: K("blue"), Until: K(now)}, want: 1},
		} {
			must(t, put(t, n, tickets, ticket{"red", 1, none}, ticket{"red", 2, old},
				ticket{"red", 3, now}, ticket{"blue", 1, old}))
			deleted, err := byClosed.DeleteAll(t.Context(), n, c.q)
			if c.refusal == "" {
				must(t, err)
			} else if is(t, err, kv.ErrInvalid); !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("%+v got %v, want %q in it", c.q, err, c.refusal)
			}
			if left, _ := tickets.Count(n.Reader(t.Context()), Query{}); deleted != c.want ||
				left != 4-c.want {
				t.Errorf("%+v has deleted %d, and left %d; want %d deleted", c.q, deleted, left, c.want)
			}
		}
	})
}
