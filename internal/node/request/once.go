package request

import (
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/storage/record"
)

// IDSource tells where the ID of a write comes from.
type IDSource uint8

// The sources of IDs.
const (
	NoID    IDSource = iota // the write leaves no receipt
	DrawnID                 // the call draws it, so it knows of all tries
	GivenID                 // the caller gives it, and may have used it before
)

const (
	// KeptDrawn and KeptGiven are how long receipts are kept, from the time in their IDs.
	KeptDrawn = time.Minute
	KeptGiven = 10 * time.Minute
	// MaxIDAge is how far the time in an unknown ID may be from the primary's clock.
	MaxIDAge = 5 * time.Minute
)

// Request holds the ID of a write, and the results besides its version.
type Request struct {
	Source IDSource
	ID     [16]byte // for GivenID; see NewID

	Sum     int64 // result of the last OpAdd
	Refused int   // after a refusal: the index of the operation

	// The primary gets these.
	Name  record.ReceiptID // of the receipt; zero: this try leaves none
	Hash  uint64           // of what is written; for DrawnID the number of the write
	Sent  bool             // an earlier try under this name has an unknown outcome
	Tried cluster.Version  // of an earlier try that left no receipt

	Wanted   int64 // from the primary: it has not taken the name, and wants one with this time
	Shift    int64 // by how many ms the primary's clock is ahead, as far as it has said so
	TriedSum int64 // result of the try at Tried
	Unsure   bool  // an earlier try of this call has an unknown outcome
}

// NewID returns an ID that begins with a time in Unix ms. The other 80 bits are random.
func NewID(ms int64) [16]byte {
	var id record.ReceiptID
	_, _ = rand.Read(id[:]) // it never fails
	return id.At(ms)
}

// HasID reports whether the write has an ID. q may be nil.
func (q *Request) HasID() bool { return q != nil && q.Source != NoID }

// LeavesReceipt reports whether the present try leaves a receipt. q may be nil.
func (q *Request) LeavesReceipt() bool { return q != nil && q.Name != record.ReceiptID{} }

// MayHaveDuplicate reports whether another try of the write may exist. Then even a try that changes
// nothing leaves a receipt, so that the other one cannot take effect after the caller got an
// answer.
func (q *Request) MayHaveDuplicate() bool {
	return q.Source == GivenID || q.Sent || !q.Tried.IsZero()
}

// ReceiptSize returns how many bytes a log entry needs for the receipt.
func (q *Request) ReceiptSize() int {
	if q.HasID() {
		return MaxReceipt
	}
	return 0
}

// Failed returns the error for the caller. An earlier try may have happened although the last one
// has failed.
func (q *Request) Failed(err error) error {
	if q == nil || q.Source != GivenID && !q.Unsure || errors.Is(err, kverr.ErrUnconfirmed) {
		return err
	}
	return kverr.Both(kverr.ErrUnconfirmed, err)
}

// CheckID returns ErrInvalid unless the ID can be used for the operations. A receipt lies in one
// slot, and a split could separate it from keys of another one.
func (q *Request) CheckID(ops []Op) error {
	if q.Source == GivenID && q.ID == [16]byte{} {
		return fmt.Errorf("%w: the request ID is zero; draw one with NewRequestID",
			kverr.ErrInvalid)
	}
	for i := range ops {
		if ops[i].Slot != ops[0].Slot {
			return fmt.Errorf("%w: Once and Update need keys of one slot, not of %d and %d; "+
				"use Transact, or give the keys one {tag}",
				kverr.ErrInvalid, ops[0].Slot, ops[i].Slot)
		}
	}
	return nil
}
