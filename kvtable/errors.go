package kvtable

import (
	"fmt"
	"strings"

	"github.com/hessonite/kv/internal/kverr"
)

// Errors of this package. Match them with errors.Is. A call that fails has written nothing to its
// transaction, so the transaction may go on. Only an error of the store ends that, as always:
// a failed read, or more than a transaction may hold (kv.Tx.Room).
//
// A record that does not exist is kv.ErrNotFound. A value or a query that can never be right is
// kv.ErrInvalid, and one above the limits is kv.ErrTooLarge.
var (
	// ErrExists means that Insert has found a record with the same ID.
	ErrExists = kverr.ErrRecordExists
	// ErrTaken means that another record has the same key in a unique index. errors.As finds a
	// *TakenError.
	ErrTaken = kverr.ErrKeyTaken
	// ErrSchema means that this program does not fit what is stored. It lacks a unique index, would
	// erase a part of a record that it does not know, cannot decode a record, has changed the
	// function of an index or Options.Partitioned, or gives a record an expiry in a table with a
	// sum. Run a program that fits.
	ErrSchema = kverr.ErrTableSchema
	// ErrBuilding means that an index or a sum cannot answer yet. Prepare has not built it, or
	// programs that lack it have just written many records. Retry after a pause; kv.Retryable does
	// not know this error. A write gets it if Prepare was never called, and the table is
	// partitioned or has a unique index.
	ErrBuilding = kverr.ErrBuilding
)

// Duplicate is a key of an index that several records have, or would have.
type Duplicate struct {
	Key Key
	IDs []Key
}

// TakenError names the keys that keep an index from being unique. From a write it has one
// duplicate, and the record that has the key comes first. From Prepare it has up to 100. It matches
// ErrTaken.
type TakenError struct {
	Table, Index string
	Duplicates   []Duplicate
}

func (e *TakenError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v: index %q of table %q", ErrTaken, e.Index, e.Table)
	for _, d := range e.Duplicates {
		fmt.Fprintf(&b, "; key %s of the records", d.Key.quoted())
		for _, id := range d.IDs {
			b.WriteString(" " + id.quoted())
		}
	}
	return b.String()
}

// Is makes a TakenError match ErrTaken.
func (e *TakenError) Is(target error) bool { return target == ErrTaken }
