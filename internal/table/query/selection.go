package query

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
)

// Selection is a kvtable.Selection without its type. It never changes.
type Selection struct {
	table *table.Table

	// Its own records come from a table or an index, from a search, from another selection, or from
	// the arguments of AndAny.
	from         table.Source
	repeats      bool // that is an index in which a record may have several keys
	merges       bool // it has prefixes, from In or Range
	prefixes     []table.Key
	isRange      bool
	since, until table.Key // of Range
	search       *table.Search
	words        string
	viaFrom      *Selection
	scope        table.Key    // of the search, or of Via
	anyOf        []*Selection // not nil for AndAny, even without arguments

	others  []*Selection // the arguments of And; only their own records count here
	filters []func(any) bool
	order   sortOrder
	tenants []string // the first parts of the prefixes of all calls of OrderBy in the chain
	err     error    // why its queries fail
}

// sortOrder has an index and a prefix, or a function. The zero value is the selection's own order.
type sortOrder struct {
	index  *table.Index
	prefix table.Key
	key    func(any) table.Key
}

func (o sortOrder) isOwn() bool { return o.index == nil && o.key == nil }

// WholeTable selects all records of a table, in the order of their IDs.
func WholeTable(t *table.Table) *Selection { return &Selection{table: t, from: t} }

// WholeIndex selects all records in an index, in the order of their keys.
func WholeIndex(x *table.Index) *Selection {
	return &Selection{table: x.Table, from: x, repeats: x.Repeats}
}

// In selects the records whose keys begin with one of the prefixes. It keeps the slice.
func (sel *Selection) In(prefixes []table.Key) *Selection {
	next := *sel
	next.merges = true
	next.prefixes = prefixes
	return &next
}

// Range selects the records whose keys begin with prefix, and go on with a rest that is at least
// since and below until.
func (sel *Selection) Range(prefix, since, until table.Key) *Selection {
	next := *sel
	next.isRange = true
	next.since, next.until = since, until
	if prefix.IsZero() {
		return &next
	}
	return next.In([]table.Key{prefix})
}

// Via selects records of a table by their IDs. Each is the scope, and then what follows In's
// prefix in a key of the selection.
func (sel *Selection) Via(to *table.Table, scope table.Key) *Selection {
	next := &Selection{table: to, viaFrom: sel, scope: scope}
	if sel == nil || !sel.merges {
		return next.Refuse("the first argument of Via must begin with In, or Range with a prefix")
	}
	next.err = cmp.Or(sel.check(table.Query{}), checkScope("Via", scope))
	return next
}

// checkScope refuses a scope that no key can have. The error names the call that has got it.
func checkScope(call string, scope table.Key) error {
	if scope == table.AbsentKey {
		return fmt.Errorf("%w: the scope of %s has a nil pointer", kv.ErrInvalid, call)
	}
	if scope.IsTooLong() {
		return fmt.Errorf("%w: the scope of %s has more than %d bytes",
			kv.ErrTooLarge, call, table.MaxKeySize)
	}
	return nil
}

// Refuse returns a selection whose queries fail. Its reason may lie in a client's request, such as
// an unknown order, so it is no panic.
func (sel *Selection) Refuse(why string) *Selection {
	next := *sel
	next.err = cmp.Or(sel.err, fmt.Errorf("%w: %s", kv.ErrInvalid, why))
	return &next
}

// And keeps the records that other has too. Its filters count, and its order does not.
func (sel *Selection) And(other *Selection) *Selection {
	if why := sel.argumentFault("And", other); why != "" {
		return sel.Refuse(why)
	}
	next := *sel
	next.others = slices.Concat(sel.others, []*Selection{other}, other.others)
	next.filters = slices.Concat(sel.filters, other.filters)
	next.tenants = slices.Concat(sel.tenants, other.tenants)
	next.err = cmp.Or(sel.err, other.err)
	return &next
}

// argumentFault returns why a method cannot take an argument, or "".
func (sel *Selection) argumentFault(method string, other *Selection) string {
	if other == nil || (!other.isNarrowed() && other.others == nil) {
		return "an argument of " + method + " must be narrowed by In, Range, Match or Via"
	}
	if other.table != sel.table {
		return fmt.Sprintf("an argument of %s is of %s, and not of %s",
			method, other.table.Title(), sel.table.Title())
	}
	return ""
}

// AndAny keeps the records that at least one of the others has too.
func (sel *Selection) AndAny(others []*Selection) *Selection {
	union := &Selection{table: sel.table, anyOf: others}
	for _, other := range others {
		if why := sel.argumentFault("AndAny", other); why != "" {
			return sel.Refuse(why)
		}
		union.tenants = append(union.tenants, other.tenants...)
		union.err = cmp.Or(union.err, other.err)
	}
	return sel.And(union)
}

// isNarrowed reports whether the selection's own records come from In, Range, Match, Via or AndAny.
func (sel *Selection) isNarrowed() bool { return sel.merges || sel.isRange || sel.from == nil }

// isWhole reports whether the selection stands for the methods of a table or an index itself.
func (sel *Selection) isWhole() bool {
	return !sel.isNarrowed() && sel.others == nil && sel.filters == nil
}

// Where keeps the records for which keep returns true.
func (sel *Selection) Where(keep func(any) bool) *Selection {
	next := *sel
	next.filters = append(slices.Clip(sel.filters), keep)
	return &next
}

// OrderBy sorts by the keys that the records have under a prefix of an index.
func (sel *Selection) OrderBy(x *table.Index, prefix table.Key) *Selection {
	if x.Table != sel.table {
		return sel.Refuse(fmt.Sprintf("%s cannot sort %s", x.Title(), sel.table.Title()))
	}
	if x.Repeats {
		why := "OrderBy needs one key for each record, and " + x.Title() + " has several"
		return sel.Refuse(why)
	}
	if prefix == table.AbsentKey {
		return sel.Refuse("the prefix of OrderBy has a nil pointer")
	}
	next := sel.sorted(sortOrder{index: x, prefix: prefix})
	if !prefix.IsZero() {
		next.tenants = append(slices.Clip(sel.tenants), table.FirstPart(prefix))
	}
	return next
}

// SortBy sorts by the key that a function gives each value.
func (sel *Selection) SortBy(key func(any) table.Key) *Selection {
	return sel.sorted(sortOrder{key: key})
}

// sorted returns a copy of the selection with another order.
func (sel *Selection) sorted(by sortOrder) *Selection {
	next := *sel
	next.order = by
	return &next
}
