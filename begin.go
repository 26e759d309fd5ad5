package kv

import (
	"context"

	"github.com/hessonite/kv/internal/node/txn"
)

// OpenTx is a transaction that Begin has begun. It has the methods of Tx. Pass its field Tx to
// tables, queues and locks. It is for one goroutine at a time.
//
// After Commit or Rollback its reads fail with ErrInvalid, and its writes panic.
type OpenTx struct {
	*Tx
	run  *txn.Open
	call *call
}

// Begin begins one run of a transaction, which the caller ends with Commit or Rollback. It is for
// programs that put the store behind an interface of that shape. Otherwise use Transact, which
// runs again after a conflict or a failover, and gives every call its turn on a busy key.
//
//	tx, err := n.Begin(ctx)
//	if err != nil {
//		return err
//	}
//	defer tx.Rollback()
//	if err := users.Put(tx.Tx, ann); err != nil {
//		return err
//	}
//	return tx.Commit()
//
// The guarantees and limits are those of Transact. But where that would run its function again, a
// read or Commit fails with ErrConflict, and nothing is written: call Begin again. Every read goes
// to a primary, and takes no lock. So an open transaction holds up nobody, and a slow one may lose
// again and again on keys that others keep writing.
//
// The transaction ends with ctx, and when the node is closed. Its reads and Commit then fail with
// that error. Until then, a forgotten one keeps the memory for what it has read and written.
func (n *Node) Begin(ctx context.Context) (*OpenTx, error) {
	callers := ctx                         // other calls with it must not add to this one's waits
	ctx, c := n.newCall(ctx, "Begin", nil) // not recycled: the caller may keep the transaction
	run, err := n.n.Transactions.Begin(ctx)
	if err != nil {
		_, err = c.ends(Version{}, err)
		return nil, err
	}
	c.trace.runs()
	tx := &Tx{ctx: callers}
	tx.bind(n, run.Tx, c.trace)
	return &OpenTx{Tx: tx, run: run, call: c}, nil
}

// Commit ends the transaction. If it returns nil, the writes have happened once, in every group.
// After ErrUnconfirmed they have happened wholly or not at all. After any other error they have
// not.
//
// If a read has failed with another error than ErrNotFound, or a write was refused, Commit returns
// that error. It fails with ErrTimeUnknown if the transaction has needed the cluster's time while
// that was unknown, and with ErrInvalid after an earlier Commit or Rollback.
func (tx *OpenTx) Commit() error {
	v, err := tx.run.Commit()
	if err == txn.ErrEnded { //nolint:errorlint // it is never wrapped
		return err
	}
	_, err = tx.call.ends(v, err)
	return err
}

// Rollback ends the transaction, and drops its writes. It does not wait. After Commit or an earlier
// Rollback it does nothing, so it can be deferred.
func (tx *OpenTx) Rollback() {
	if tx.run.Rollback() {
		_, _ = tx.call.ends(Version{}, nil)
	}
}
