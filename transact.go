package kv

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/txn"
)

// Transact runs f as a transaction over any keys, on any node. Its writes happen all or not at all,
// and only if nothing that f has read was changed meanwhile. Transactions are strictly serializable
// with each other, with default writes and with Linearizable reads. Even a run of f that fails sees
// only a state that has existed.
//
// After a conflict or a failover, f runs again. So it must have no effect except on tx, and on
// variables that it sets anew each time. After two lost runs its reads take locks, so every call
// gets its turn. Writers wait a second for such locks. A call whose f is too slow for that twice
// fails with ErrConflict.
//
// If Transact returns nil, the writes have happened once, in every group. After ErrUnconfirmed they
// have happened wholly or not at all. After any other error they have not. An error of f is
// returned as it is. A read that fails with another error than ErrNotFound spoils the run, even if
// f ignores that.
//
// Readers other than transactions, snapshots and Linearizable ones may see one group's part a
// moment before another's.
//
// A transaction writes at most what one Batch holds, and 32 MiB if it spans groups. It reads at
// most 65,536 keys of 8 MiB in all, and has at most 64 scans. Beyond that it fails with
// ErrTooLarge.
//
// Transact accepts WriteVersion. Writes in several groups get the zero version, for which AtLeast
// reads at the primary. It needs feature level 5, and fails with ErrInvalid below it.
func (n *Node) Transact(ctx context.Context, f func(*Tx) error, opts ...WriteOption) error {
	c := n.newCall()
	defer c.recycle()
	if err := errors.Join(c.config.apply(opts, aVersion), needFunction(f == nil)); err != nil {
		_, err = c.ends(Version{}, err)
		return err
	}
	var own ownError
	v, err := n.n.Transactions.Transact(ctx, false, func(t *txn.Tx) error {
		return own.note(f(&Tx{ReadTx{t}}))
	})
	return own.or(err, func(err error) error {
		_, err = c.ends(v, err)
		return err
	})
}

// ReadTransact is Transact for a function that only reads. All its reads are of one moment. It
// suits a few keys. For many, or for a slow f, use Snapshot.
func (n *Node) ReadTransact(ctx context.Context, f func(*ReadTx) error) error {
	return n.readWith(aRead, f, func(f func(*txn.Tx) error) error {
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
	return n.readWith(aScan, f, func(f func(*txn.Tx) error) error {
		return n.n.Transactions.Snapshot(ctx, prefix, f)
	})
}

func (n *Node) readWith(
	as requestSort, f func(*ReadTx) error, run func(func(*txn.Tx) error) error,
) error {
	r := n.meter.Load().begin(as)
	var own ownError
	err := needFunction(f == nil)
	if err == nil {
		err = run(func(t *txn.Tx) error { return own.note(f(&ReadTx{t})) })
	}
	return own.or(err, func(err error) error {
		r.end(err)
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
	if o.err = err; err != nil {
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
	return end(err)
}

// ReadTx reads for a transaction or a snapshot. It is for one goroutine, and until the function
// that has got it returns. The caller owns what it returns.
type ReadTx struct{ t *txn.Tx }

// Tx is a ReadTx that can write. Its writes wait at the caller until the function returns. Its
// reads show them, with a version that no entry has.
//
// A write copies its key and value. A key or an option that does not fit spoils the run, and
// Transact returns the error. A write after the function has returned panics.
type Tx struct{ ReadTx }

// Get returns the value of a key, or ErrNotFound, as Node.Get does.
func (tx *ReadTx) Get(key []byte) ([]byte, error) {
	it, err := tx.Lookup(key)
	return it.Value, err
}

// Lookup returns the value of a key with its version and expiry, or ErrNotFound.
func (tx *ReadTx) Lookup(key []byte) (Item, error) {
	found, err := tx.t.Get([][]byte{key})
	switch {
	case err != nil:
		return Item{}, exported(err)
	case found[0].Version.IsZero():
		return Item{}, ErrNotFound
	}
	found[0].Key = key
	return item(found[0]), nil
}

// GetMany reads up to 8,192 keys at a time, as Node.GetMany does. It asks their groups in parallel.
func (tx *ReadTx) GetMany(keys [][]byte) ([]Item, error) {
	found, err := tx.t.Get(keys)
	if err != nil {
		return nil, exported(err)
	}
	return itemsFor(keys, found), nil
}

// Scan yields the entries whose keys have the prefix, always in key order. It accepts Between,
// After, Reverse, Limit, KeysOnly and InSlot. It shows the transaction's earlier writes, and not
// those made during the scan.
//
// A transaction conflicts with every write into the part of the range that it has read, new keys
// included. It reads whole pages of up to 256 entries, so pass Limit if it needs fewer.
func (tx *ReadTx) Scan(prefix []byte, opts ...ScanOption) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		o := scanOptions(opts)
		err := tx.t.Scan(prefix, o, func(it request.Item) bool {
			out := item(it)
			if o.KeysOnly {
				out.Value = nil
			}
			return yield(out, nil)
		})
		if err != nil {
			yield(Item{}, exported(err))
		}
	}
}

// Set sets a key. It accepts an expiry and Evictable. For a condition, read the key.
func (tx *Tx) Set(key, value []byte, opts ...WriteOption) {
	tx.write(request.Op{Kind: request.OpSet, Key: key, Value: value}, opts)
}

// Add adds delta to the integer that a key holds, as Node.Add does, with the options of Set. It
// does not read the key, so transactions that only add to a counter do not conflict. If the key
// holds no integer, Transact fails with ErrNotInteger.
func (tx *Tx) Add(key []byte, delta int64, opts ...WriteOption) {
	tx.write(request.Op{Kind: request.OpAdd, Key: key, Delta: delta}, opts)
}

// Delete deletes a key. It is not an error if the key holds nothing.
func (tx *Tx) Delete(key []byte) { tx.write(request.Op{Kind: request.OpDelete, Key: key}, nil) }

func (tx *Tx) write(op request.Op, opts []WriteOption) {
	if len(opts) > 0 {
		w := writeConfig{op: op}
		if err := w.apply(opts, ofValues); err != nil {
			_ = tx.t.Spoil(err)
		}
		op = w.op
	}
	tx.t.Write(op)
}
