package kv

import (
	"context"
	"iter"

	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/txn"
)

// ReadTx reads for a transaction or a snapshot. It is for one goroutine at a time, and until the
// function that has got it returns. If two goroutines use it at once, the call fails with
// ErrInvalid. The caller owns what it returns.
//
// A run of a transaction keeps the values that it has read, up to 8 MiB. Reading such a key again
// costs no request, and shows the same.
type ReadTx struct {
	entrance
	n     *Node
	t     *txn.Tx
	peek  bool
	trace *tracing
	notes *map[string]any // see hook.Door
}

// Tx is a ReadTx that can write. Its writes wait at the caller until the function returns. Its
// reads show them, with a version that no entry has.
//
// A write copies its key and value. A key or an option that does not fit spoils the run, and
// Transact returns the error. A write after the function has returned panics.
type Tx struct {
	ReadTx
	ctx context.Context
}

// Context returns the context of the call of Transact, with its values, such as a trace.
func (tx *Tx) Context() context.Context { return tx.ctx }

// Get returns the value of a key, or ErrNotFound, as Node.Get does.
func (tx *ReadTx) Get(key []byte) ([]byte, error) {
	it, err := tx.Lookup(key)
	return it.Value, err
}

// Lookup returns the value of a key with its version and expiry, or ErrNotFound.
func (tx *ReadTx) Lookup(key []byte) (Item, error) {
	tx.trace.uses(key)
	found, err := tx.t.Get([][]byte{key}, tx.peek)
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
	tx.trace.usesAll(keys)
	found, err := tx.t.Get(keys, tx.peek)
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
		tx.trace.uses(prefix)
		o := scanOptions(opts)
		err := tx.t.Scan(prefix, o, tx.peek, func(it request.Item) bool {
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

// Peek returns a Reader whose reads cause no conflict, and count against no limit of the
// transaction. They show its own writes. Otherwise they promise only what those of the node do:
// they need not fit the other reads, and the keys may change before the commit. Use them to choose
// what to do, and then read what the writes depend on.
//
// In a snapshot, which has no conflicts, they are reads like any other.
func (tx *ReadTx) Peek() Reader { return (&ReadTx{peek: true}).bind(tx.n, tx.t, tx.trace) }

// Room is how much more a transaction may do before it fails with ErrTooLarge. The limits of a
// single key, value or GetMany still apply. More may fit than it says, because it must allow
// for long keys, and for keys in several groups.
type Room struct {
	Writes     int // calls of Set, Add, Delete and Guard
	WriteBytes int // of their keys and values together; the value of an Add counts as 20
	Keys       int // further keys to read; one that was read before does not count again
	KeyBytes   int // of these keys together
	Scans      int
}

// Room returns what is left, so that bulk work can stop in time, and go on in another transaction.
// It is zero once the run is spoiled.
func (tx *Tx) Room() Room { return Room(tx.t.Room()) }

// Guard lets the transaction commit only while a key exists and holds exactly value. Otherwise the
// call fails with a *ConflictError for that key. The transaction's own writes do not count for it.
// For a lock of package kvlock, use Lock.GuardTx.
//
// Unlike a read, it keeps the key from changing until every group shows the transaction's writes.
// So whoever replaces the value, and then reads with Get, sees them all. Only renewals pass
// meanwhile: a CompareAndSet to the same value, of up to 4 KiB, with an expiry.
func (tx *Tx) Guard(key, value []byte) {
	tx.write(request.Op{Kind: request.OpRequire, Cond: request.CondValue, Key: key, Old: value},
		nil)
}

// Set sets a key. It accepts an expiry, Evictable and Reserved. For a condition, read the key.
func (tx *Tx) Set(key, value []byte, opts ...WriteOption) {
	tx.write(request.Op{Kind: request.OpSet, Key: key, Value: value}, opts)
}

// Add adds delta to the integer that a key holds, as Node.Add does, with the options of Set. It
// does not read the key, so transactions that only add to a counter do not conflict. If the key
// holds no integer, Transact fails with ErrNotInteger.
//
// They do not wait for each other either. They still take turns on a counter that is beyond ±2⁶²
// or has expired, and so does one that has read the counter, changes it by more than 2⁴⁵,
// or makes it with an expiry or as evictable.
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
	tx.trace.uses(op.Key)
	tx.t.Write(op)
}
