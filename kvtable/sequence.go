package kvtable

import (
	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
)

// Sequence numbers the records of a table without gaps, separately in each scope, such as a tenant.
// It is safe for concurrent use.
type Sequence struct{ core *table.Sequence }

// NewSequence declares an auto-increment sequence for a table whose IDs are K(scope, number). It
// keeps its last numbers in a table with the given name, which Prepare of the other one prepares
// too. Declare it before that call. It panics if the name is invalid, or that of the table or its
// other sequences.
//
// When you move the table, Load moves the last numbers with the records. A move that changes
// Options.Partitioned needs a new name for the sequence too.
//
// No rewind or import lowers the last numbers. They also stay when you delete the tenant, so a new
// tenant with the same ID continues from them. This command deletes them; leave out the braces if
// the table is not partitioned:
//
//	kvctl delete -prefix 'kvtable/NAME/r/{acme#}'
func NewSequence[T any](name string, of *Table[T]) *Sequence {
	return &Sequence{of.core.AddSequence(name)}
}

// Next returns the next number of a scope, from 1 on. That is one more than both its last number
// and the highest one in the table. So it gives no number twice, even if its record was deleted,
// and skips those that came in another way, such as by Load. A scope may have several parts, such
// as K(org, ticket) for comments, or none. It fails with kv.ErrInvalid unless the number is the only
// part that follows the scope in an ID.
//
// A transaction that fails uses no number. One that goes on after Insert or Put has refused the
// record gives the number back, unless it has taken a higher one since. Any other number stays
// taken, so its record may follow in a later transaction.
//
// Transactions that take numbers of one scope take turns. The first call for a scope takes one of
// the transaction's 64 scans, and further calls read nothing.
func (s *Sequence) Next(tx *kv.Tx, scope Key) (int64, error) {
	return s.core.Next(tx, scope.core())
}

// Raise makes Next give only numbers above n in a scope. It never lowers the last number, so it is
// safe to repeat. Call it to start at another number than 1, or to continue the numbering of another
// system, whose newest records may have been deleted. It takes none of the transaction's scans.
func (s *Sequence) Raise(tx *kv.Tx, scope Key, n int64) error {
	return s.core.Raise(tx, scope.core(), n)
}
