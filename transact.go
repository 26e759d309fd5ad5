package kv

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/internal/node/txn"
)

// Transact runs f as a transaction over any keys, on any node. Its writes happen all or not at all,
// and only if nothing that f has read was changed meanwhile. Transactions are strictly serializable
// with each other, with default writes and with Linearizable reads. Even a run of f that fails sees
// only a state that has existed.
//
// After a conflict or a failover, f runs again. So it must have no effect except on tx, and on
// variables that it sets anew each time. Above all, it must not write through the node. After two
// lost runs its reads take locks, so every call gets its turn. A plain write breaks such locks
// after a second. Another transaction does so only if f takes time of its own, besides that of its
// reads. A call whose locks are broken in this way twice fails with ErrConflict.
//
// On a host with a copy of the data, f reads that copy, and the whole call takes one round trip to
// the primary. A run may then see a state from before the call. If it has, f runs again, even if it
// has returned an error or panicked. If the primary cannot be asked, the call returns that error.
//
// When ctx ends, the call returns at once, and the node frees its keys within a few round trips.
//
// If Transact returns nil, the writes have happened once, in every group. After ErrUnconfirmed they
// have happened wholly or not at all. After any other error they have not. An error of f is
// returned as it is. A read that fails with another error than ErrNotFound spoils the run, even if
// f ignores that.
//
// Reads other than those of transactions, snapshots, Node.Reader and Linearizable may see one
// group's part a moment before another's.
//
// A transaction writes at most what one Batch holds, and 32 MiB if it spans groups. It reads at
// most 65,536 keys of 8 MiB in all, and has at most 64 scans. Beyond that it fails with
// ErrTooLarge. Tx.Room tells what is left.
//
// Transact accepts WriteVersion. Writes in several groups get the zero version, for which AtLeast
// reads at the primary.
func (n *Node) Transact(ctx context.Context, f func(*Tx) error, opts ...WriteOption) error {
	callers := ctx // other calls with it must not add to this one's waits
	ctx, c := n.newCall(ctx, "Transact", nil)
	defer c.recycle()
	if err := errors.Join(c.config.apply(opts, aVersion), needFunction(f == nil)); err != nil {
		_, err = c.ends(Version{}, err)
		return err
	}
	var own ownError
	v, err := n.n.Transactions.Transact(ctx, false, func(t *txn.Tx) error {
		c.trace.runs()
		tx := &Tx{ctx: callers}
		tx.bind(n, t, c.trace)
		return own.note(f(tx))
	})
	return own.or(err, func(err error) error {
		_, err = c.ends(v, err)
		return err
	})
}

// ReadTransact is Transact for a function that only reads. All its reads are of one moment. It
// suits a few keys. For many, or for a slow f, use Snapshot.
func (n *Node) ReadTransact(ctx context.Context, f func(*ReadTx) error) error {
	ctx, t := n.traced(ctx, "ReadTransact", nil)
	return n.readWith(aRead, t, f, func(f func(*txn.Tx) error) error {
		_, err := n.n.Transactions.Transact(ctx, true, f)
		return err
	})
}

// Snapshot calls f once, with the keys of a prefix as they were at one moment of the call, in all
// groups. f may take as long as it needs, and read any amount. Writers go on meanwhile: they wait
// only for about a round trip at the start. Nothing expires in a snapshot. A read outside the
// prefix fails with ErrInvalid.
//
// Each primary keeps what is overwritten, up to Options.SnapshotBytes. Beyond that, or if a primary
// or its slots change, reads fail with ErrVersionGone: call Snapshot again. It fails with ErrBusy
// if it finds no moment at which all groups hold their writes. Errors of f and of its reads are
// returned as Transact does.
func (n *Node) Snapshot(ctx context.Context, prefix []byte, f func(*ReadTx) error) error {
	ctx, t := n.traced(ctx, "Snapshot", prefix)
	return n.readWith(aScan, t, f, func(f func(*txn.Tx) error) error {
		return n.n.Transactions.Snapshot(ctx, prefix, f)
	})
}

func (n *Node) readWith(
	as requestSort, trace *tracing, f func(*ReadTx) error, run func(func(*txn.Tx) error) error,
) error {
	r := n.meter.Load().begin(as)
	var own ownError
	err := needFunction(f == nil)
	if err == nil {
		err = run(func(t *txn.Tx) error {
			trace.runs()
			return own.note(f(new(ReadTx).bind(n, t, trace)))
		})
	}
	return own.or(err, func(err error) error {
		r.end(err)
		trace.end(err)
		return n.failed(err)
	})
}

func needFunction(missing bool) error {
	if missing {
		return fmt.Errorf("%w: a transaction without a function", ErrInvalid)
	}
	return nil
}

// ownError keeps the error of the user's function apart from those of the store.
type ownError struct{ err error }

var errOfFunction = errors.New("the function has failed")

func (o *ownError) note(err error) error {
	o.err = err
	if err != nil {
		return errOfFunction
	}
	return nil
}

// or ends a call that has returned err. The function's error does not count as a failed request.
func (o *ownError) or(err error, end func(error) error) error {
	if err == errOfFunction { //nolint:errorlint // it is never wrapped
		_ = end(nil)
		return o.err
	}
	failed := end(err)
	if err == nil || !errors.Is(o.err, err) {
		return failed
	}
	return o.err // it passes on a failed read, and may say more
}
