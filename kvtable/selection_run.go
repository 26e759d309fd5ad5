package kvtable

import (
	"cmp"
	"fmt"
	"reflect"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/bulkread"
)

// This file turns List, All and Count into runs of a plan.

// list stores the values of a page in a *[]T, and returns its Next. total may be nil.
func (sel *selection) list(r kv.Reader, q *Query, into any, total *int) (next string, err error) {
	r, call := bulkread.Begin(r)
	defer func() { call.End(err) }()
	items, query, counted := reflect.ValueOf(into).Elem(), *q, 0
	countsApart := total != nil && sel.isOneRange()
	read := func(r kv.Reader) (next string, err error) {
		next, counted, err = sel.readPage(r, call, query, items, total != nil && !countsApart)
		return next, err
	}
	// The primary repeats all reads of a copy, and any write among them makes them void. That pays
	// for a page, but not for whole ranges.
	readsAll := total != nil && !countsApart || sel.order.key != nil || sel.hasVia()
	isOneRequest := sel == &sel.table.whole && q.Limit < scanPage && q.Skip == 0
	if readsAll || isOneRequest {
		next, err = read(r)
	} else {
		next, err = inOneRequest(r, read)
	}
	if err == nil && countsApart {
		counted = q.Skip + items.Len()
		if isLast := next == "" && q.After == "" && (q.Skip == 0 || items.Len() > 0); !isLast {
			query.After, query.Skip, query.Limit = "", 0, 0
			counted, err = sel.sorted(sortOrder{}).countIn(r, call, query)
		}
	}
	if err != nil {
		items.SetZero()
		return "", err
	} else if total != nil {
		*total = counted
	}
	return next, nil
}

// isOneRange reports whether the keys of the selection's own table or index say all about its
// total. They are then counted without holding any, and those of a table where they are stored.
func (sel *selection) isOneRange() bool {
	return sel.from != nil && sel.others == nil && sel.filters == nil &&
		(sel.order.isOwn() || sel.order.index != nil && sel.from == source(sel.table))
}

func (sel *selection) readPage(
	r kv.Reader, call bulkread.Call, q Query, items reflect.Value, counts bool,
) (next string, total int, _ error) {
	p := newPlan(sel, r, call, sel.table.newValue())
	defer p.close()
	if err := p.prepare(q); err != nil {
		return "", 0, err
	} else if q.Limit > MaxLimit {
		return "", 0, fmt.Errorf("%w: Query.Limit is above %d", kv.ErrTooLarge, MaxLimit)
	}
	p.left, p.looksAhead, p.counts = cmp.Or(q.Limit, defaultLimit), true, counts
	items.SetZero()
	items.Grow(min(p.left, firstItems))
	value, last := reflect.ValueOf(p.value).Elem(), ""
	p.give = func() bool {
		items.Grow(1)
		items.SetLen(items.Len() + 1)
		items.Index(items.Len() - 1).Set(value)
		last = p.position
		return true
	}
	if err := p.run(); err != nil {
		return "", 0, err
	} else if p.hasMore {
		next = encodeCursor(last)
	}
	return next, p.total, nil
}

// all calls yield when it has decoded a value into v, or has failed.
func (sel *selection) all(r kv.Reader, q *Query, v any, yield func(error) bool) {
	if err := sel.each(r, *q, v, func() bool { return yield(nil) }); err != nil {
		setZero(v)
		yield(err)
	}
}

// each decodes one value after the other into v, as long as more returns true.
func (sel *selection) each(r kv.Reader, q Query, v any, more func() bool) (err error) {
	r, call := bulkread.Begin(r)
	defer func() { call.End(err) }()
	p := newPlan(sel, r, call, v)
	defer p.close()
	if err := p.prepare(q); err != nil {
		return err
	}
	// The caller may write records ahead of the loop. A transaction's scan does not show those.
	_, inTx := r.(transaction)
	p.order.span.ends = !inTx
	p.expectWrites()
	p.left, p.give = min(cmp.Or(q.Limit, maxSkip), maxSkip), more
	return p.run()
}

func (sel *selection) count(r kv.Reader, q *Query) (count int, err error) {
	r, call := bulkread.Begin(r)
	defer func() { call.End(err) }()
	if q.After == "" && !sel.repeats { // the order makes no difference
		sel = sel.sorted(sortOrder{})
	}
	return sel.countIn(r, call, *q)
}

func (sel *selection) countIn(r kv.Reader, call bulkread.Call, q Query) (int, error) {
	p := newPlan(sel, r, call, sel.table.newValue())
	defer p.close()
	if err := p.prepare(q); err != nil {
		return 0, err
	}
	skip, most := p.skip, p.skip+min(cmp.Or(q.Limit, maxSkip), maxSkip)
	if p.counts = q.After == "" && (p.races || sel.search != nil); p.counts { // that needs no order
		p.skip = 0
	} else {
		p.skip = most // it skips what it counts
	}
	if err := p.run(); err != nil {
		return 0, err
	} else if !p.counts {
		p.total = most - p.skip
	}
	return max(min(p.total, most)-skip, 0), nil
}
