package node

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/routing"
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

// try is one try of a write, with what is known of the earlier ones.
type try struct {
	// id is zero in a first try on this node. If its outcome is unknown, its version is known.
	id     replog.WriteID
	number uint64
	// after confines the try: only that reign may carry it out, and only above that LSN.
	after cluster.Version

	// These describe the earlier tries whose outcome is unknown.
	own      cluster.Version   // of one whose version is known
	lost     []cluster.Version // for each reign that may have got one: the lowest after
	lastLost uint64            // number of the last one

	waiting time.Time // since when Options.Patience counts; zero: anew for each try
}

// maxLost is in how many reigns a write may be lost before its sender gives up.
const maxLost = 64

var tryPool = sync.Pool{New: func() any { return new(try) }}

func (t *try) release() {
	*t = try{}
	tryPool.Put(t)
}

func (t *try) hasID() bool    { return t != nil && t.id.Sender != 0 }
func (t *try) repeated() bool { return t != nil && (len(t.lost) > 0 || !t.own.IsZero()) }

// tag returns what the log needs to know of a try, which may be nil.
func (t *try) tag() replog.Tag {
	if !t.hasID() {
		return replog.Tag{}
	}
	return replog.Tag{ID: t.id, After: t.after.LSN()}
}

// begin makes t the next try with an ID.
func (t *try) begin(ids *writeIDs, after cluster.Version) {
	t.number, t.after = ids.last.Add(1), after
	if !t.hasID() {
		t.id = replog.WriteID{Sender: ids.sender, Number: t.number}
	}
}

// lose notes that the outcome of the try is unknown.
func (t *try) lose() {
	if !t.hasID() {
		return
	}
	t.lastLost = t.number
	i := slices.IndexFunc(t.lost, func(v cluster.Version) bool { return routing.SameTerm(v, t.after) })
	if i < 0 {
		t.lost = append(t.lost, t.after)
	} else if t.after.LSN() < t.lost[i].LSN() {
		t.lost[i] = t.after
	}
}

// lookInOwnLog learns the version of a lost try if this node has got its entry as a replica. That
// is enough for a primary that has restarted, and has no log. The entry does not name its reign, so
// only one may be in question.
func (t *try) lookInOwnLog(n *Node) {
	if len(t.lost) != 1 || !t.own.IsZero() {
		return
	}
	at := t.lost[0]
	if lsn, _ := n.ring.Find(t.id, at.LSN()); lsn > 0 {
		t.own = cluster.NewVersion(at.Group(), at.Epoch(), lsn)
	}
}

// writeThroughFailovers carries out a write, and repeats it while its outcome is unknown.
func writeThroughFailovers(
	ctx context.Context, n *Node, ops []Op, o WriteOptions,
) (cluster.Version, error) {
	o.repeats = true
	v, appended, err := writeShort(ctx, n, ops, o)
	if appended && err == nil {
		return v, nil
	}
	o.try = tryPool.Get().(*try)
	defer o.try.release()
	if appended {
		o.try.own = v
	} else {
		v, err = n.deliver(ctx, ops, o)
	}
	if !errors.Is(err, kverr.ErrUnconfirmed) {
		return v, err
	}
	return repeatWrite(ctx, n, ops, o, v, err)
}

// repeatWrite follows a first try that has returned v and first, which matches ErrUnconfirmed.
func repeatWrite(
	ctx context.Context, n *Node, ops []Op, o WriteOptions, v cluster.Version, first error,
) (cluster.Version, error) {
	t, retry := o.try, n.newRequestRetry(0)
	t.waiting = time.Now()
	t.lose()
	err := first
	for pause := time.Duration(0); ; pause = nextRepeatPause(pause) {
		if n.isLasting(err) || time.Since(t.waiting) >= retry.limit() || len(t.lost) >= maxLost {
			break
		}
		if why := n.tasks.Sleep(ctx, pause); why != nil {
			return v, also(also(first, err), why)
		}
		var got cluster.Version
		if got, err = n.deliver(ctx, ops, o); err == nil || isRefusal(err) {
			return got, err
		}
		if !errors.Is(err, kverr.ErrUnconfirmed) {
			break // the try has waited for as long as that was of use
		}
		if t.lose(); got != v && !errors.Is(err, kverr.ErrVersionGone) {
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
	ctx context.Context, n *Node, r *insync.Term, ops []Op, o WriteOptions,
) (cluster.Version, error) {
	if o.try.repeated() {
		o.try.begin(&n.writeIDs, r.Version(n.ring.Last()))
	} else {
		o.try.id = replog.WriteID{}
	}
	v, err := n.writeHere(ctx, r, ops, o)
	if errors.Is(err, replog.ErrMisplaced) {
		return cluster.Version{}, errMovesOn
	}
	return v, err
}
