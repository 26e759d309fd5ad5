package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/record"
)

// This file is the caller's side of a write that happens once: it repeats the write until a primary
// tells the outcome. receipt.go is the primary's side.

// IDSource tells where the ID of a write comes from.
type IDSource uint8

const (
	NoID    IDSource = iota // the write leaves no receipt
	DrawnID                 // the call draws it, so it knows of all tries
	GivenID                 // the caller gives it, and may have used it before
)

const (
	// keptDrawn and keptGiven are how long receipts are kept, from the time in their IDs.
	keptDrawn = time.Minute
	keptGiven = 10 * time.Minute
	// maxIDAge is how far the time in an unknown ID may be from the primary's clock.
	maxIDAge = 5 * time.Minute
)

// Request holds the ID of a write, and the results besides its version.
type Request struct {
	Source IDSource
	ID     [16]byte // for GivenID; see NewID

	Sum     int64 // result of the last OpAdd
	Refused int   // after a refusal: the index of the operation

	// The primary gets these.
	name  record.ReceiptID // of the receipt; zero: this try leaves none
	hash  uint64           // of what is written; for DrawnID the number of the write
	sent  bool             // an earlier try under this name has an unknown outcome
	tried cluster.Version  // of an earlier try that left no receipt

	wanted   int64 // from the primary: it has not taken the name, and wants one with this time
	shift    int64 // by how many ms the primary's clock is ahead, as far as it has said so
	triedSum int64 // result of the try at tried
	unsure   bool  // an earlier try of this call has an unknown outcome
}

// NewID returns an ID that begins with a time in Unix ms. The other 80 bits are random.
func NewID(ms int64) [16]byte {
	var id record.ReceiptID
	_, _ = rand.Read(id[:]) // it never fails
	return id.At(ms)
}

func (q *Request) hasID() bool         { return q != nil && q.Source != NoID }
func (q *Request) leavesReceipt() bool { return q != nil && q.name != record.ReceiptID{} }

// mayHaveTwin reports whether another try of the write may exist. Then even a try that changes
// nothing leaves a receipt, so that the other one cannot take effect after the caller got an answer.
func (q *Request) mayHaveTwin() bool { return q.Source == GivenID || q.sent || !q.tried.IsZero() }

// room returns how many bytes a log entry needs for the receipt.
func (q *Request) room() int {
	if q.hasID() {
		return receiptRoom
	}
	return 0
}

// failed returns the error for the caller. That one try has failed says nothing of earlier ones.
func (q *Request) failed(err error) error {
	if q == nil || q.Source != GivenID && !q.unsure || errors.Is(err, kverr.ErrUnconfirmed) {
		return err
	}
	return kverr.Both(kverr.ErrUnconfirmed, err)
}

// prepareTry names the receipt of the next try. A first try on this node needs none: if its outcome
// is unknown, its version tells the next primary what to look for.
func (n *Node) prepareTry(q *Request, ops []Op, forwarded bool) {
	q.wanted = 0
	switch {
	case q.Source == GivenID:
		id := record.ReceiptID(q.ID)
		q.name = id.At(id.Time() + keptGiven.Milliseconds())
	case q.sent:
	case !forwarded && !q.unsure:
		q.name = record.ReceiptID{}
		return
	case q.shift != 0 || n.state.Routes.Load().Level < cluster.ServiceLevel:
		q.name = NewID(n.cfg.Wall() + q.shift + keptDrawn.Milliseconds())
	default:
		n.writeIDs.names.give(ops[0].slot, q)
		q.name = n.writeIDs.names.take(ops[0].slot, n.cfg.Wall())
	}
	switch {
	case q.hash != 0:
	case q.Source == GivenID:
		q.hash = hashOps(ops)
	default:
		q.hash = n.writeIDs.last.Add(1)
	}
}

// writeExactlyOnce repeats a write with an ID until its outcome is known. Tries may have different
// versions, so it returns none with an error.
func (n *Node) writeExactlyOnce(
	ctx context.Context, ops []Op, o WriteOptions,
) (cluster.Version, error) {
	q := o.Request
	defer n.writeIDs.names.give(ops[0].slot, q)
	var began time.Time
	for pause := time.Duration(0); ; {
		v, err := n.deliver(ctx, ops, o)
		switch {
		case err == nil:
			if !v.IsZero() && v == q.tried {
				q.Sum = q.triedSum
			}
			return v, nil
		case isRefusal(err):
			return cluster.Version{}, err
		case errors.Is(err, kverr.ErrUnconfirmed):
			q.unsure, q.sent = true, q.leavesReceipt()
		case q.wanted != 0:
			q.shift += q.wanted - q.name.Time()
		case q.Source == DrawnID && !q.unsure:
			return cluster.Version{}, err
		}
		if began.IsZero() {
			began = time.Now()
		} else if time.Since(began) > keptGiven {
			err = kverr.Both(errTooOld, err)
		}
		if n.isLasting(err) {
			return cluster.Version{}, q.failed(err)
		}
		if why := n.tasks.Sleep(ctx, pause); why != nil {
			return cluster.Version{}, q.failed(also(err, why))
		}
		pause = nextRepeatPause(pause)
	}
}

// maxRepeatPause is the longest pause between two tries. Most of the wait for a new primary is
// within a try.
const maxRepeatPause = 250 * time.Millisecond

func nextRepeatPause(last time.Duration) time.Duration {
	return min(max(2*last, time.Millisecond), maxRepeatPause)
}

// checkID returns ErrInvalid unless the ID can be used for the operations. A receipt lies in one
// slot, and could be parted from keys of another one.
func (q *Request) checkID(ops []Op) error {
	if q.Source == GivenID && q.ID == [16]byte{} {
		return fmt.Errorf("%w: the request ID is zero; draw one with NewRequestID", kverr.ErrInvalid)
	}
	for i := range ops {
		if ops[i].slot != ops[0].slot {
			return fmt.Errorf("%w: Once and Update need keys of one slot, not of %d and %d; "+
				"give the keys one {tag}", kverr.ErrInvalid, ops[0].slot, ops[i].slot)
		}
	}
	return nil
}

// isLasting reports whether it is of no use to repeat a write after an error.
func (n *Node) isLasting(err error) bool {
	var moved *kverr.MovedError
	return errors.Is(err, kverr.ErrVersionGone) || errors.Is(err, kverr.ErrFull) ||
		errors.Is(err, kverr.ErrTooLarge) || errors.Is(err, kverr.ErrCrossGroup) ||
		errors.Is(err, kverr.ErrStorage) && n.cfg.Standalone ||
		errors.As(err, &moved) && moved.NodeID != ""
}
