package serve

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

// writeThroughFailovers carries out a write, and repeats it while its outcome is unknown.
func writeThroughFailovers(
	ctx context.Context, srv *Server, ops []request.Op, o request.WriteOptions,
) (cluster.Version, error) {
	o.Repeats = true
	v, appended, err := writeShort(ctx, srv, ops, o)
	if appended && err == nil {
		return v, nil
	}
	o.Try = request.NewTry()
	defer o.Try.Release()
	if appended {
		o.Try.Own = v
	} else {
		v, err = srv.deliver(ctx, ops, o)
	}
	if !errors.Is(err, kverr.ErrUnconfirmed) {
		return v, err
	}
	return repeatWrite(ctx, srv, ops, o, v, err)
}

// repeatWrite follows a first try that has returned v and first, which matches ErrUnconfirmed.
func repeatWrite(
	ctx context.Context, srv *Server, ops []request.Op, o request.WriteOptions, v cluster.Version,
	first error,
) (cluster.Version, error) {
	t, retry := o.Try, srv.newRequestRetry(0)
	t.Waiting = time.Now()
	t.Lose()
	err := first
	for pause := time.Duration(0); ; pause = nextRepeatPause(pause) {
		if srv.isLasting(err) || time.Since(t.Waiting) >= retry.limit() ||
			len(t.Lost) >= request.MaxLost {
			break
		}
		if why := srv.tasks.Sleep(ctx, pause); why != nil {
			return v, also(also(first, err), why)
		}
		var got cluster.Version
		if got, err = srv.deliver(ctx, ops, o); err == nil || request.IsRefusal(err) {
			return got, err
		}
		if !errors.Is(err, kverr.ErrUnconfirmed) {
			break // the try has waited for as long as that was of use
		}
		if t.Lose(); got != v && !errors.Is(err, kverr.ErrVersionGone) {
			v = cluster.Version{} // either try may be the one that has happened
		}
	}
	return v, also(first, err)
}

// also returns an error that matches err and more.
func also(err, more error) error {
	if errors.Is(err, more) {
		return err
	}
	return kverr.Both(err, more)
}

// tryHere makes a try on this node as primary.
func tryHere(
	ctx context.Context, srv *Server, r *insync.Term, ops []request.Op, o request.WriteOptions,
) (cluster.Version, error) {
	if o.Try.Repeated() {
		o.Try.Begin(srv.writeIDs.sender, srv.writeIDs.last.Add(1), r.Version(srv.ring.Last()))
	} else {
		o.Try.ID = replog.WriteID{}
	}
	v, err := srv.writeHere(ctx, r, ops, o)
	if errors.Is(err, replog.ErrMisplaced) {
		return cluster.Version{}, errMovesOn
	}
	return v, err
}
