package hook

import (
	"sync/atomic"

	"github.com/hessonite/kv/internal/node/txn"
)

// Writer is embedded in kv.Tx. It has no exported member, so it adds nothing to the API.
type Writer struct {
	run      *txn.Tx
	replaced atomic.Bool
}

// NewWriter returns the Writer of a run of a transaction.
func NewWriter(run *txn.Tx) Writer { return Writer{run: run} }

// writer is a *kv.Tx.
type writer interface{ writes() *Writer }

func (w *Writer) writes() *Writer { return w }

// BeginWrite begins a write of a table or a queue in a *kv.Tx. If it returns nil, the caller defers
// EndWrite. See txn.Tx.BeginWrite.
func BeginWrite(tx writer) error { return tx.writes().run.BeginWrite() }

// EndWrite ends what BeginWrite has begun.
func EndWrite(tx writer) { tx.writes().run.EndWrite() }

// DryRun calls f, and takes back its writes to a *kv.Tx. See txn.Tx.DryRun.
func DryRun(tx writer, f func() error) (differs bool, _ error) { return tx.writes().run.DryRun(f) }

// MarkReplaced notes that a run was lost, and that a later run of the same call has succeeded.
func MarkReplaced(tx writer) { tx.writes().replaced.Store(true) }

// WasReplaced reports whether MarkReplaced was called. The run then counts for nothing.
func WasReplaced(tx writer) bool { return tx.writes().replaced.Load() }
