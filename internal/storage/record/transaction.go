package record

import (
	"encoding/binary"

	"github.com/hessonite/kv/cluster"
)

// A transaction that spans groups leaves hidden records until it is resolved. Their key is that of
// the slot's cutoff, a TxnKind, and a uint16 number. Package txn defines their values. It uses the
// lowest free number, because a new key for each transaction would leave a tombstone each time.

// TxnKind tells what a record of a transaction is.
type TxnKind byte

// The kinds of records of a transaction.
const (
	Intent   TxnKind = 'i' // what a transaction will write to one slot if it commits
	Decision TxnKind = 'd' // the transaction has committed, and some intents may be left
)

const txnKeySize = cutoffKeySize + 1 + 2

// TxnKey returns the key of an intent or a decision.
func TxnKey(slot cluster.Slot, kind TxnKind, n uint16) []byte {
	return binary.BigEndian.AppendUint16(append(CutoffKey(slot), byte(kind)), n)
}

// ParseTxnKey is the reverse of TxnKey. It returns false for any other key of the slot.
func ParseTxnKey(slot cluster.Slot, key []byte) (kind TxnKind, n uint16, ok bool) {
	if len(key) != txnKeySize || !Hidden(slot, key) {
		return 0, 0, false
	}
	kind = TxnKind(key[cutoffKeySize])
	return kind, binary.BigEndian.Uint16(key[cutoffKeySize+1:]), kind == Intent || kind == Decision
}

// IsTxnKey reports whether a key that is stored in a slot is that of an intent or a decision.
func IsTxnKey(slot cluster.Slot, key []byte) bool {
	_, _, ok := ParseTxnKey(slot, key)
	return ok
}
