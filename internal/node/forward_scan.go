package node

import (
	"context"
	"math"
	"slices"

	"github.com/hessonite/kv/cluster"
)

// itemWire is the size of an encoded item with an empty key and value. Their lengths take at most
// itemLengths more bytes.
const (
	itemWire    = 1 + 1 + 32 + 8
	itemLengths = 2 + 3
)

// forwardScan asks the primary for a page. It sends reqScan where that is enough, and for KeysOnly
// while some node may know nothing else.
func (n *Node) forwardScan(ctx context.Context, asked *pageQuery) (Page, error) {
	q := *asked
	t, err := n.forwardTo(cluster.Slot(q.slot), q.read.hops, q.read.LocalOnly)
	if err != nil {
		return Page{}, err
	}
	q.read.hops++
	kind := reqSelect
	if q.sorted {
		kind = reqSorted
	} else if q.newFeature() == "" && !(q.keysOnly && n.hasLevel()) {
		kind, q.limit = reqScan, min(q.limit, pageItems)
	}
	e := newRequest(len(q.prefix) + len(q.after) + len(q.from) + len(q.to))
	e.pageQuery(kind, &q)
	d, err := n.call(ctx, t, kind, e) // not released: the items are parts of its frame
	if err != nil {
		return Page{}, err
	}
	p := d.page(&q)
	if err := d.end(); err != nil {
		return Page{}, err
	}
	return p, nil
}

func (n *Node) answerScan(ctx context.Context, kind requestKind, d *decoder, e *encoder) error {
	q := d.pageQuery(kind)
	if err := d.end(); err != nil {
		return err
	}
	if p, err := n.scanPage(ctx, &q); e.outcome(err) {
		e.page(&q, &p)
	}
	return nil
}

func (e *encoder) pageQuery(kind requestKind, q *pageQuery) {
	e.readOptions(q.read)
	e.bytes(q.prefix)
	e.u16(uint16(q.slot))
	e.u16(uint16(q.last))
	e.bytes(q.after)
	if kind == reqScan {
		e.u16(uint16(q.limit))
		return
	}
	e.uvar(uint64(q.limit))
	e.bool(q.reverse)
	e.bool(q.keysOnly)
	e.bool(q.count)
	e.bytes(q.from)
	if e.bool(q.to != nil); q.to != nil {
		e.bytes(q.to)
	}
	if kind == reqSorted {
		e.str(q.slots.String())
	}
}

func (d *decoder) pageQuery(kind requestKind) pageQuery {
	q := pageQuery{read: d.readOptions(), prefix: d.bytes(), slot: int(d.u16()), last: int(d.u16()),
		after: d.bytes()}
	if kind == reqScan {
		q.limit = int(d.u16())
	} else {
		q.limit = int(min(d.uvar(), math.MaxInt))
		q.reverse, q.keysOnly, q.count, q.from = d.bool(), d.bool(), d.bool(), d.bytes()
		if d.bool() {
			q.to = d.bytes()
		}
		q.between = len(q.from) > 0 || q.to != nil
	}
	if kind == reqSorted {
		q.sorted, q.anyGroup, q.slots = true, true, d.slots()
		if q.count || q.slot != firstSlot(q.slots) {
			d.fail("a query that does not fit its slots")
		}
	}
	if max(q.slot, q.last) >= cluster.NumSlots || q.limit > q.maxLimit() || q.limit == 0 {
		d.fail("slot or limit out of range")
	}
	return q
}

func (d *decoder) slots() (s cluster.SlotSet) {
	if text := d.bytes(); len(text) > maxSlotsText || s.UnmarshalText(text) != nil {
		d.fail("a set of slots")
	}
	return s
}

func (e *encoder) page(q *pageQuery, p *Page) {
	if q.sorted {
		e.str(p.Slots.String())
	} else {
		e.u16(uint16(p.Next)) // -1 at the end of a scan that goes backwards
	}
	e.bytes(p.After)
	if q.count {
		e.uvar(uint64(p.Count))
	} else {
		e.items(p.Items)
	}
}

// page decodes the answer to a query.
func (d *decoder) page(q *pageQuery) (p Page) {
	if q.sorted {
		p.Slots = d.slots()
	} else {
		p.Next = int(int16(d.u16()))
	}
	p.After = append([]byte(nil), d.bytes()...)
	if q.count {
		p.Count = int(min(d.uvar(), uint64(q.limit)))
	} else {
		p.Items = d.items(q.limit)
	}
	for i := 0; q.keysOnly && i < len(p.Items); i++ {
		p.Items[i].Value = nil // reqScan brings them all the same
	}
	if !q.isAdvancedBy(&p) {
		d.fail("a page that makes no progress")
	}
	return p
}

// isAdvancedBy reports whether a scan gets further with a page.
func (q *pageQuery) isAdvancedBy(p *Page) bool {
	if q.sorted {
		keys := q.keys()
		return !p.Slots.IsEmpty() && p.Slots.Minus(q.slots).IsEmpty() &&
			(p.After == nil || keys.Has(p.After))
	}
	return (p.Next-q.slot)*q.step() > 0 || p.Next == q.slot && len(p.After) > 0
}

func (e *encoder) items(items []Item) {
	e.uvar(uint64(len(items)))
	size := 0
	for i := range items {
		size += itemWire + itemLengths + len(items[i].Key) + len(items[i].Value)
	}
	e.b = slices.Grow(e.b, size)
	for i := range items {
		e.item(&items[i])
	}
}

// items decodes up to most items. Their keys and values are parts of the message.
func (d *decoder) items(most int) []Item {
	n := d.uvar()
	if n > uint64(min(most, len(d.b)/itemWire)) {
		d.fail("more items than fit")
		return nil
	}
	items := make([]Item, n)
	for i := range items {
		items[i] = d.item()
	}
	return items
}
