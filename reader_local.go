package kv

import "github.com/hessonite/kv/internal/node/txn"

// ReadLocally lets kvtable read a page with one request. It calls f at most once, with a Reader of
// this host's copy, and then has the primary confirm what f has read. If it returns false, the
// caller drops all that f has found, and reads through r. It is found by a type assertion, because
// the interface Reader cannot grow.
func (r *nodeReader) ReadLocally(f func(Reader)) (done bool, err error) {
	n := r.n
	if !r.plain || !n.n.Transactions.MayReadLocally() {
		return false, nil
	}
	ctx, t := n.traced(r.ctx, "Scan", nil)
	done, err = n.n.Transactions.ReadLocally(ctx, func(tx *txn.Tx) error {
		f(&ReadTx{t: tx, trace: t})
		return nil
	})
	if !done {
		return false, nil
	}
	n.meter.Load().begin(aScan).end(err)
	t.end(err)
	return true, n.failed(err)
}
