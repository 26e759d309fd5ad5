package query

import (
	"cmp"
	"fmt"
	"reflect"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/bulkread"
)

// This file turns List and Count into runs of a plan.

const (
	DefaultLimit = 100 // records of a page, if the query has no Limit
	firstItems   = 25  // how many a page has room for at first
)

// List stores the values of a page in a *[]T, and returns its Next. total may be nil.
func (sel *Selection) List(
	r kv.Reader, q *table.Query, into any, total *int,
) (next string, err error) {
	r, call := bulkread.Begin(r)
	defer func() { call.End(err) }()
	if err := sel.check(*q); err != nil {
		return "", err
	}
	items := reflect.ValueOf(into).Elem()
	read := func(r kv.Reader) (err error) {
		if total == nil {
			next, _, err = sel.readPage(r, call, *q, items, false)
		} else {
			next, *total, err = sel.readPageWithTotal(r, call, *q, items)
		}
		return err
	}
	in := sel.reach(*q, total == nil)
	err = runGated(r, call, func() error { return in.AtOneMoment(r, read) })
	if err != nil {
		items.SetZero()
		if total != nil {
			*total = 0
		}
		return "", err
	}
	return next, nil
}

// readPageWithTotal reads a page, and counts the whole result. One range is counted by a plan of
// its own, unless the page shows where it ends.
func (sel *Selection) readPageWithTotal(
	r kv.Reader, call bulkread.Call, q table.Query, items reflect.Value,
) (next string, total int, _ error) {
	if !sel.isOneRange() {
		return sel.readPage(r, call, q, items, true)
	}
	next, _, err := sel.readPage(r, call, q, items, false)
	if err != nil {
		return "", 0, err
	}
	showsEnd := next == "" && q.After == "" && (q.Skip == 0 || items.Len() > 0)
	if showsEnd {
		return next, q.Skip + items.Len(), nil
	}
	q.After = ""
	q.Skip = 0
	q.Limit = 0
	total, err = sel.sorted(sortOrder{}).countIn(r, call, q)
	return next, total, err
}

// isOneRange reports whether the keys of the selection's own table or index say all about its
// total. They are then counted without holding any, mostly where they are stored.
func (sel *Selection) isOneRange() bool {
	if sel.from == nil || sel.others != nil || sel.filters != nil {
		return false
	}
	if sel.order.isOwn() {
		return true
	}
	by := sel.order.index
	return by != nil && (sel.from == table.Source(sel.table) || sel.from == table.Source(by))
}

// readPage runs one plan, and sets items to its page. The total is good only if counts is set.
func (sel *Selection) readPage(
	r kv.Reader, call bulkread.Call, q table.Query, items reflect.Value, counts bool,
) (next string, total int, _ error) {
	p := newPlan(sel, r, call, sel.table.NewValue())
	defer p.close()
	if err := p.prepare(q); err != nil {
		return "", 0, err
	}
	if q.Limit > table.MaxLimit {
		return "", 0, fmt.Errorf("%w: Query.Limit is above %d", kv.ErrTooLarge, table.MaxLimit)
	}
	p.left = cmp.Or(q.Limit, DefaultLimit)
	p.looksAhead = true
	p.counts = counts
	p.keepsRecords = true
	items.SetZero()
	items.Grow(min(p.left, firstItems))
	value := reflect.ValueOf(p.value).Elem()
	last := "" // the rank of the last item
	p.give = func() bool {
		appendValue(items, value)
		last = p.position
		return true
	}
	if err := p.run(); err != nil {
		items.SetZero() // the call may now wait for its turn
		return "", 0, err
	}
	if p.hasMore {
		next = table.NextCursor(last, p.orderName())
	}
	return next, p.total, nil
}

// appendValue appends to a slice that can be set. Unlike reflect.Append, it seldom allocates.
func appendValue(items, value reflect.Value) {
	items.Grow(1)
	items.SetLen(items.Len() + 1)
	items.Index(items.Len() - 1).Set(value)
}

// Count returns how many records All would yield.
func (sel *Selection) Count(r kv.Reader, q *table.Query) (count int, err error) {
	r, call := bulkread.Begin(r)
	defer func() { call.End(err) }()
	if err := sel.check(*q); err != nil {
		return 0, err
	}
	if q.After == "" { // the order makes no difference
		if err := sel.checkOrderKeys(r, *q); err != nil {
			return 0, err
		}
		sel = sel.sorted(sortOrder{})
	}
	read := func(r kv.Reader) (err error) {
		count, err = sel.countIn(r, call, *q)
		return err
	}
	in := sel.reach(*q, false)
	err = runGated(r, call, func() error { return in.AtOneMoment(r, read) })
	if err != nil {
		return 0, err
	}
	return count, nil
}

// countIn runs one plan, which counts the records of a query.
func (sel *Selection) countIn(r kv.Reader, call bulkread.Call, q table.Query) (int, error) {
	p := newPlan(sel, r, call, sel.table.NewValue())
	defer p.close()
	if err := p.prepare(q); err != nil {
		return 0, err
	}
	skip := p.skip
	most := skip + min(cmp.Or(q.Limit, table.MaxSkip), table.MaxSkip)
	p.counts = q.After == "" && (p.races || sel.search != nil || p.order.takesFirst)
	if p.counts { // that needs no order
		p.skip = 0
	} else {
		p.skip = most // it skips what it counts
	}
	if err := p.run(); err != nil {
		return 0, err
	}
	if !p.counts {
		p.total = most - p.skip
	}
	return max(min(p.total, most)-skip, 0), nil
}
