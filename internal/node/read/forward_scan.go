package read

import (
	"context"
	"math"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/forward"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/wire"
)

// forwardScan asks the primary for a page.
func (srv *Server) forwardScan(ctx context.Context, asked *pageQuery) (pageResult, error) {
	q := *asked
	t, err := srv.peers.Target(cluster.Slot(q.slot), q.read.Hops, q.read.LocalOnly)
	if err != nil {
		return pageResult{}, err
	}
	q.read.Hops++
	kind := forward.Select
	if q.sorted {
		kind = forward.Sorted
	} else if !q.count && !q.reverse && !q.keysOnly && len(q.from) == 0 && q.to == nil {
		kind = forward.Scan
	}
	e := forward.NewRequest(len(q.prefix) + len(q.after) + len(q.from) + len(q.to))
	putPageQuery(e, kind, &q)
	d, err := srv.peers.Call(ctx, t, kind, e) // not released: the items are parts of its frame
	if err != nil {
		return pageResult{}, err
	}
	p := readPage(&d.Decoder, &q)
	srv.noteLag(&d.Decoder)
	if err := d.End(); err != nil {
		return pageResult{}, err
	}
	return p, nil
}

func (srv *Server) answerScan(
	ctx context.Context, kind forward.Kind, d *codec.Decoder, e *codec.Encoder,
) error {
	q := readPageQuery(d, kind)
	if err := d.End(); err != nil {
		return err
	}
	forward.NoteSlot(ctx, cluster.Slot(q.slot))
	if p, err := srv.scanPage(ctx, &q); forward.PutOutcome(e, err) {
		putPage(e, &q, &p)
	}
	return nil
}

func putPageQuery(e *codec.Encoder, kind forward.Kind, q *pageQuery) {
	request.PutReadOptions(e, q.read)
	e.Bytes(q.prefix)
	e.U16(uint16(q.slot))
	e.U16(uint16(q.last))
	e.Bytes(q.after)
	if kind == forward.Scan {
		e.U16(uint16(q.limit))
		return
	}
	e.Uvarint(uint64(q.limit))
	e.Bool(q.reverse)
	e.Bool(q.keysOnly)
	e.Bool(q.count)
	e.Bytes(q.from)
	e.Bool(q.to != nil)
	if q.to != nil {
		e.Bytes(q.to)
	}
	if kind == forward.Sorted {
		e.Text(q.slots.String())
	}
}

func readPageQuery(d *codec.Decoder, kind forward.Kind) pageQuery {
	q := pageQuery{read: request.ReadReadOptions(d), prefix: d.Bytes(),
		slot: int(d.U16()), last: int(d.U16()), after: d.Bytes()}
	if kind == forward.Scan {
		q.limit = int(d.U16())
	} else {
		q.limit = int(min(d.Uvarint(), math.MaxInt))
		q.reverse = d.Bool()
		q.keysOnly = d.Bool()
		q.count = d.Bool()
		q.from = d.Bytes()
		if d.Bool() {
			q.to = d.Bytes()
		}
	}
	if kind == forward.Sorted {
		q.sorted = true
		q.anyGroup = true
		q.slots = wire.ReadSlots(d)
		if q.count || q.slot != routing.FirstSlot(q.slots) {
			d.Fail("a query that does not fit its slots")
		}
	}
	if max(q.slot, q.last) >= cluster.NumSlots || q.limit > q.maxLimit() || q.limit == 0 {
		d.Fail("slot or limit out of range")
	}
	return q
}

func putPage(e *codec.Encoder, q *pageQuery, p *pageResult) {
	if q.sorted {
		e.Text(p.Slots.String())
	} else {
		e.U16(uint16(p.Next)) // -1 at the end of a scan that goes backwards
	}
	e.Bytes(p.After)
	if q.count {
		e.Uvarint(uint64(p.Count))
	} else {
		request.PutItems(e, p.Items)
	}
}

// readPage decodes the answer to a query.
func readPage(d *codec.Decoder, q *pageQuery) (p pageResult) {
	if q.sorted {
		p.Slots = wire.ReadSlots(d)
	} else {
		p.Next = int(int16(d.U16()))
	}
	p.After = append([]byte(nil), d.Bytes()...)
	if q.count {
		p.Count = int(min(d.Uvarint(), uint64(q.limit)))
	} else {
		p.Items = request.ReadItems(d, q.limit)
	}
	if !q.isAdvancedBy(&p) {
		d.Fail("a page that makes no progress")
	}
	return p
}

// isAdvancedBy reports whether a scan gets further with a page.
func (q *pageQuery) isAdvancedBy(p *pageResult) bool {
	if q.sorted {
		keys := q.keys()
		return !p.Slots.IsEmpty() && p.Slots.Minus(q.slots).IsEmpty() &&
			(p.After == nil || keys.Has(p.After))
	}
	return (p.Next-q.slot)*q.step() > 0 || p.Next == q.slot && len(p.After) > 0
}
