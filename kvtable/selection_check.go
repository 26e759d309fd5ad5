package kvtable

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
)

// This file refuses the chains that would mean something else than they say, and tells which
// partition a chain stays in.

// check comes before anything is read, and before Count drops the order.
func (sel *selection) check(q coreQuery) error {
	if sel.err != nil {
		return sel.err
	}
	if sel.isRange && (q.hasBounds() || !q.Prefix.IsZero()) {
		return fmt.Errorf("%w: after Range, a query takes no Prefix, bound or StartsWith; give the "+
			"prefix and the bounds to Range", kv.ErrInvalid)
	}
	sortsByOwnKey := sel.order.isOwn() ||
		(sel.order.index != nil && sel.from == source(sel.order.index))
	if q.hasBounds() && !sortsByOwnKey {
		return fmt.Errorf("%w: with OrderBy or SortBy, it is unclear which key the bounds or "+
			"StartsWith of a query are for; give the bounds to Range of that index or table, and "+
			"add it with And", kv.ErrInvalid)
	}
	for _, tenant := range sel.tenants {
		if !sel.isWithin(tenant, q) {
			return fmt.Errorf("%w: OrderBy only sorts, so the query would also list records outside "+
				"%.200s; begin the chain with In of that prefix, or give OrderBy the zero Key",
				kv.ErrInvalid, coreKey{tenant}.quoted())
		}
	}
	return nil
}

// checkOrderKeys lets Count, which drops the order, refuse an index of OrderBy whose keys lack the
// tenant. One entry of the tenant mostly settles that. Without any, it takes a selected record.
func (sel *selection) checkOrderKeys(r kv.Reader, q coreQuery) error {
	x, tenant := sel.order.index, firstPart(sel.order.prefix)
	if x == nil || tenant == "" {
		return nil
	}
	keys := sel.table.keys
	place, err := span{prefix: keys.Stored(tenant)}.first(peek(r), keys.Entries(x.name))
	if err != nil || place != "" {
		return err
	}
	q.Skip, q.Limit = 0, 1
	sel.all(r, &q, sel.table.newValue(), func(failed error) bool {
		err = failed
		return false
	})
	return err
}

// isWithin reports whether some filter of the chain selects only keys with a first part.
func (sel *selection) isWithin(tenant string, q coreQuery) bool {
	has := func(k coreKey) bool { return strings.HasPrefix(k.text, tenant) }
	isWithin := func(other *selection) bool { return other.isWithin(tenant, coreQuery{}) }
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

func every[E any](list []E, holds func(E) bool) bool {
	return !slices.ContainsFunc(list, func(e E) bool { return !holds(e) })
}

// firstPart returns the text of a key's first part, or "".
func firstPart(k coreKey) string { return k.text[:strings.IndexByte(k.text, '#')+1] }

// reach returns what a query may read. The caller says whether it wants only a page of the result.
func (sel *selection) reach(q coreQuery, wantsPage bool) reach {
	home := cmp.Or(q.Prefix, q.From, sel.scope, sel.since)
	if len(sel.prefixes) > 0 {
		home = sel.prefixes[0]
	}
	if sel.table.keys.Partitioned && !sel.isWithin(firstPart(home), q) {
		home = coreKey{}
	}
	in := sel.table.reachOf(home, wantsPage && sel.order.key == nil && !sel.gathersFirst())
	if sel.hasVia() {
		in.Prefix = format.Root
	}
	in.ReadsOnce = sel.isOneScan() && q.Skip == 0
	return in
}

// isOneScan reports whether the records of the chain are one range of the table, in its order.
func (sel *selection) isOneScan() bool {
	return sel.from == source(sel.table) && sel.order.isOwn() && sel.others == nil &&
		len(sel.prefixes) <= 1
}

// hasVia reports whether the chain may read another table.
func (sel *selection) hasVia() bool {
	return sel.via != nil || slices.ContainsFunc(sel.others, (*selection).hasVia) ||
		slices.ContainsFunc(sel.anyOf, (*selection).hasVia)
}

// gathersFirst reports whether the chain has a Via or an AndAny, whose IDs are all read before any
// record.
func (sel *selection) gathersFirst() bool {
	return sel.via != nil || sel.anyOf != nil ||
		slices.ContainsFunc(sel.others, (*selection).gathersFirst)
}
