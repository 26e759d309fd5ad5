package hook

import "github.com/hessonite/kv/internal/node/txn"

// Writer is embedded in kv.Tx. It has no exported member, so it adds nothing to the API.
type Writer struct{ run *txn.Tx }

// NewWriter returns the Writer of a run of a transaction.
func NewWriter(run *txn.Tx) Writer { return Writer{run} }

func (w Writer) writes() *txn.Tx { return w.run }

// BeginWrite begins a write of a table or a queue in a *kv.Tx. If it returns nil, the caller defers
// EndWrite. See txn.Tx.BeginWrite.
func BeginWrite(tx interface{ writes() *txn.Tx }) error { return tx.writes().BeginWrite() }

// EndWrite ends what BeginWrite has begun.
func EndWrite(tx interface{ writes() *txn.Tx }) { tx.writes().EndWrite() }
