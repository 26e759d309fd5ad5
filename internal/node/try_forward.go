package node

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/replica"
)

// A try that is forwarded names a position in the primary's log, and can only be appended after it.
// A later primary can tell that the try has not happened only if its log reaches back to there. So
// the position should be recent. Safety does not depend on that: the primary checks the position.

// errMovesOn is the error of a try whose position was outdated again and again.
var errMovesOn = kverr.Both(kverr.ErrNoOwner, kverr.ErrNoPrimary)

// positionFor returns the tip of a slot's group, and a recent position in its log, or zero. A
// replica of the group takes that from its own log.
func positionFor(n *Node, slot cluster.Slot, now time.Time) (*routing.Tip, cluster.Version) {
	r := n.state.Routes.Load()
	i := int(r.Owner[slot]) - 1
	if i < 0 {
		return new(routing.Tip), cluster.Version{}
	}
	known := &r.Tips[i]
	at := known.Recent(now)
	if !at.IsZero() {
		return known, at
	}
	if m := &n.state.Load().Machine; m.State == replica.Following && m.Group == r.Targets[i].Group {
		at = cluster.NewVersion(m.Group, m.Epoch, n.ring.Last())
		known.Set(at)
	}
	return known, at
}

// tryThere forwards a try. A primary that refuses its position answers with a better one.
func tryThere(
	ctx context.Context, p *requestRetry, ops []Op, o WriteOptions,
) (cluster.Version, error) {
	n, now := p.n, time.Now()
	if p.since.IsZero() { // as p.away does, with one look at the clock for both
		p.since = now
	}
	o.try.lookInOwnLog(n)
	known, at := positionFor(n, ops[0].slot, now)
	for range 3 {
		var v cluster.Version
		var err error
		if o.try.begin(&n.writeIDs, at); at.IsZero() {
			v, err = askPosition(ctx, n, ops, o)
		} else {
			v, err = n.forwardWrite(ctx, ops, o)
		}
		if !errors.Is(err, replog.ErrMisplaced) {
			known.Advance(v, now)
			return v, err
		}
		at = v
		known.Set(at)
	}
	return cluster.Version{}, errMovesOn
}

// askPosition sends a try without a position, which every primary refuses with ErrMisplaced. It
// sends only the keys. So the question takes the same way as the write, and can have no effect.
func askPosition(ctx context.Context, n *Node, ops []Op, o WriteOptions) (cluster.Version, error) {
	keys := make([]Op, len(ops))
	for i := range ops {
		keys[i] = Op{Kind: OpRequire, Key: ops[i].Key, slot: ops[i].slot}
	}
	v, err := n.forwardWrite(ctx, keys, o)
	if err == nil || errors.Is(err, kverr.ErrUnconfirmed) {
		return cluster.Version{}, cmp.Or(ctx.Err(), kverr.Both(errMovesOn, kverr.Without(err, kverr.ErrUnconfirmed)))
	}
	return v, err
}

// tryMark begins a try in a request. A Request, which may follow, begins with its IDSource.
const tryMark = 0x80

// putTry encodes what a primary needs to know of a try. It follows the operations.
func putTry(e *codec.Encoder, t *try) {
	e.U8(tryMark)
	e.U64(t.id.Sender)
	e.Uvarint(t.id.Number)
	e.Uvarint(t.number - t.id.Number)
	e.ID(t.after.Group())
	e.Uvarint(uint64(t.after.Epoch()))
	e.Uvarint(uint64(t.after.LSN()))
	if e.Bool(t.repeated()); t.repeated() {
		wire.PutVersion(e, t.own)
		e.U64(t.lastLost)
		e.Uvarint(uint64(len(t.lost)))
		for _, v := range t.lost {
			wire.PutVersion(e, v)
		}
	}
}

// readTry decodes a try into t and adds it to o, if one comes next.
func readTry(d *codec.Decoder, t *try, o *WriteOptions) {
	if len(d.B) == 0 || d.B[0] != tryMark {
		return
	}
	d.U8()
	*t = try{id: replog.WriteID{d.U64(), d.Uvarint()}}
	t.number = t.id.Number + d.Uvarint()
	t.after = cluster.NewVersion(d.ID(), cluster.Epoch(d.Uvarint()), cluster.LSN(d.Uvarint()))
	o.try, o.repeats = t, true
	if !t.hasID() || o.hops == 0 {
		d.Fail("a try without a sender")
	}
	if !d.Bool() {
		return
	}
	t.own, t.lastLost = wire.ReadVersion(d), d.U64()
	lost := d.Uvarint()
	if lost > maxLost || lost == 0 && t.own.IsZero() {
		d.Fail("wrong number of earlier tries")
		return
	}
	for ; lost > 0 && d.Err == nil; lost-- {
		t.lost = append(t.lost, wire.ReadVersion(d))
	}
}
