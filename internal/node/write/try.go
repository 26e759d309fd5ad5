package write

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage/record"
)

// This file is the caller's side of a write that outlasts a failover. If the outcome of a try is
// unknown, the node sends the write again, and says where the earlier tries may be in the log. The
// primary looks there before it writes (try_recall.go). Nothing is stored for that, so only the
// call itself can repeat its write, and the primary cannot always tell. Once, Add and Update
// promise more than that, and have receipts (once.go).

// writeIDs is what a node keeps for the IDs of writes, as a sender and as a primary.
type writeIDs struct {
	sender uint64
	last   atomic.Uint64 // number of this node's last try
	names  receiptNames
}

func drawSender() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // it never fails
	return binary.LittleEndian.Uint64(b[:]) | 1
}

// lookInOwnLog learns the version of a lost try if this node has got its entry as a replica. That
// is enough for a primary that has restarted, and has no log. The entry does not name its term, so
// only one may be in question.
func lookInOwnLog(t *request.Try, srv *Server) {
	if len(t.Lost) != 1 || !t.Own.IsZero() {
		return
	}
	at := t.Lost[0]
	if lsn, _ := srv.ring.Find(t.ID, at.LSN()); lsn > 0 {
		t.Own = cluster.NewVersion(at.Group(), at.Epoch(), lsn)
	}
}

// repeatsByPosition notes a try that has failed, and reports whether the write is sent again.
func (c *call) repeatsByPosition(v cluster.Version, err error) bool {
	switch {
	case !errors.Is(err, kverr.ErrUnconfirmed):
		return false // the try has waited for as long as that was of use
	case c.unsure == nil:
		c.unsure = err
		c.version = v
		c.began = time.Now()
	case v != c.version && !errors.Is(err, kverr.ErrVersionGone):
		c.version = cluster.Version{} // either try may be the one that has happened
	}
	c.o.Try.Lose()
	return time.Since(c.began) < c.retry.Limit() && len(c.o.Try.Lost) < request.MaxLost
}

// tryHere makes a try on this node as primary.
func (srv *Server) tryHere(
	ctx context.Context, r *insync.Term, ops []request.Op, o request.WriteOptions,
) (cluster.Version, error) {
	if o.Try.Repeated() {
		o.Try.Begin(srv.writeIDs.sender, srv.writeIDs.last.Add(1), r.Version(srv.ring.Last()))
	} else {
		o.Try.ID = record.WriteID{}
	}
	v, err := srv.writeHere(ctx, r, ops, o)
	if errors.Is(err, replog.ErrMisplaced) {
		return cluster.Version{}, errMovesOn
	}
	return v, err
}
