package query

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
)

// This file refuses the chains that would mean something else than they say, and tells which
// partition a chain stays in.

// check refuses a query that does not fit the chain. It comes before anything is read, and before
// Count drops the order.
func (sel *Selection) check(q table.Query) error {
	if sel.err != nil {
		return sel.err
	}
	if sel.isRange && (q.HasBounds() || !q.Prefix.IsZero()) {
		return fmt.Errorf("%w: after Range, a query takes no Prefix, bound or StartsWith; "+
			"give the prefix and the bounds to Range", kv.ErrInvalid)
	}
	sortsByOwnKey := sel.order.isOwn() ||
		(sel.order.index != nil && sel.from == table.Source(sel.order.index))
	if q.HasBounds() && !sortsByOwnKey {
		return fmt.Errorf("%w: with OrderBy or SortBy, it is unclear which key the bounds or "+
			"StartsWith of a query are for; give the bounds to Range of that index or table, and "+
			"add it with And", kv.ErrInvalid)
	}
	for _, tenant := range sel.tenants {
		if !sel.isWithin(tenant, q) {
			return fmt.Errorf(
				"%w: OrderBy only sorts, so the query would also list records outside %.200s; "+
					"begin the chain with In of that prefix, or give OrderBy the zero Key",
				kv.ErrInvalid, table.Key{Text: tenant}.Quoted())
		}
	}
	return nil
}

// checkOrderKeys lets Count, which drops the order, refuse an index of OrderBy whose keys lack the
// tenant. One entry of the tenant mostly settles that. Without any, it takes a selected record.
func (sel *Selection) checkOrderKeys(r kv.Reader, q table.Query) error {
	x := sel.order.index
	tenant := table.FirstPart(sel.order.prefix)
	if x == nil || tenant == "" {
		return nil
	}
	keys := sel.table.Keys
	entries := table.Span{Prefix: keys.Stored(tenant)}
	place, err := entries.First(table.Peek(r), keys.Entries(x.Name))
	if err != nil {
		return err
	}
	if place != "" {
		return nil
	}
	q.Skip = 0
	q.Limit = 1
	sel.All(r, &q, sel.table.NewValue(), func(failed error) bool {
		err = failed
		return false
	})
	return err
}

// isWithin reports whether some filter of the chain selects only keys with a first part.
func (sel *Selection) isWithin(tenant string, q table.Query) bool {
	has := func(k table.Key) bool { return strings.HasPrefix(k.Text, tenant) }
	isWithin := func(other *Selection) bool { return other.isWithin(tenant, table.Query{}) }
	switch {
	case has(q.Prefix), has(sel.scope), has(q.From) && has(q.To):
		return true
	case sel.merges && every(sel.prefixes, has):
		return true
	case !sel.merges && has(sel.since) && has(sel.until):
		return true
	case sel.anyOf != nil && every(sel.anyOf, isWithin):
		return true
	}
	return slices.ContainsFunc(sel.others, isWithin)
}

// every reports whether all elements of a list meet a condition.
func every[E any](list []E, holds func(E) bool) bool {
	return !slices.ContainsFunc(list, func(e E) bool { return !holds(e) })
}

// reach returns what a query may read. The caller says whether it wants only a page of the result.
func (sel *Selection) reach(q table.Query, wantsPage bool) table.Reach {
	home := cmp.Or(q.Prefix, q.From, sel.scope, sel.since)
	if len(sel.prefixes) > 0 {
		home = sel.prefixes[0]
	}
	if sel.table.Keys.Partitioned && !sel.isWithin(table.FirstPart(home), q) {
		home = table.Key{}
	}
	readsLittle := wantsPage && sel.order.key == nil && !sel.gathersFirst()
	in := sel.table.ReachOf(home, readsLittle)
	if sel.hasVia() {
		in.Prefix = format.Root
	}
	// A filter may pass over many records, and those are better read from the host's own copy.
	in.ReadsOnce = sel.isOneScan() && q.Skip == 0 && sel.filters == nil
	return in
}

// isOneScan reports whether the records of the chain are one range of the table, in its order.
func (sel *Selection) isOneScan() bool {
	return sel.from == table.Source(sel.table) && sel.order.isOwn() && sel.others == nil &&
		len(sel.prefixes) <= 1
}

// hasVia reports whether the chain may read another table.
func (sel *Selection) hasVia() bool {
	return sel.viaFrom != nil || slices.ContainsFunc(sel.others, (*Selection).hasVia) ||
		slices.ContainsFunc(sel.anyOf, (*Selection).hasVia)
}

// gathersFirst reports whether the chain has a Via or an AndAny, whose IDs are all read before any
// record.
func (sel *Selection) gathersFirst() bool {
	return sel.viaFrom != nil || sel.anyOf != nil ||
		slices.ContainsFunc(sel.others, (*Selection).gathersFirst)
}
