package write

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/forward"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/replica"
)

// A try that is forwarded names a position in the primary's log, and can only be appended after it.
// A later primary can tell that the try has not happened only if its log reaches back to there. So
// the position should be recent. Safety does not depend on that: the primary checks the position.

// errMovesOn is the error of a try whose position was outdated again and again.
var errMovesOn = kverr.Both(kverr.ErrNoOwner, kverr.ErrNoPrimary)

// positionFor returns the tip of a slot's group, and a recent position in its log, or zero. A
// replica of the group takes that from its own log.
func positionFor(srv *Server, slot cluster.Slot, now time.Time) (*routing.Tip, cluster.Version) {
	r := srv.state.Routes.Load()
	i := int(r.Owner[slot]) - 1
	if i < 0 {
		return new(routing.Tip), cluster.Version{}
	}
	known := &r.Tips[i]
	at := known.Recent(now)
	if !at.IsZero() {
		return known, at
	}
	if m := &srv.state.Load().Machine; m.State == replica.Following &&
		m.Group == r.Targets[i].Group {
		at = cluster.NewVersion(m.Group, m.Epoch, srv.ring.Last())
		known.Set(at)
	}
	return known, at
}

// tryThere forwards a try. A primary that refuses its position answers with a better one.
func (srv *Server) tryThere(
	ctx context.Context, p *forward.Retry, ops []request.Op, o request.WriteOptions,
) (cluster.Version, error) {
	now := time.Now()
	p.AwaySince(now)
	lookInOwnLog(o.Try, srv)
	known, at := positionFor(srv, ops[0].Slot, now)
	for range 3 {
		var v cluster.Version
		var err error
		o.Try.Begin(srv.writeIDs.sender, srv.writeIDs.last.Add(1), at)
		if at.IsZero() {
			v, err = askPosition(ctx, srv, ops, o)
		} else {
			v, err = srv.forwardWrite(ctx, ops, o)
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
func askPosition(
	ctx context.Context, srv *Server, ops []request.Op, o request.WriteOptions,
) (cluster.Version, error) {
	keys := make([]request.Op, len(ops))
	for i := range ops {
		keys[i] = request.Op{Kind: request.OpRequire, Key: ops[i].Key, Slot: ops[i].Slot}
	}
	v, err := srv.forwardWrite(ctx, keys, o)
	if err == nil || errors.Is(err, kverr.ErrUnconfirmed) {
		return cluster.Version{}, cmp.Or(ctx.Err(),
			kverr.Both(errMovesOn, kverr.Without(err, kverr.ErrUnconfirmed)))
	}
	return v, err
}
