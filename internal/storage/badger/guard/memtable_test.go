package guard

import (
	"bytes"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dgraph-io/badger/v4"
)

// resized is a database whose transaction n writes the keys of n. A reader runs beside each commit.
type resized struct {
	*Memtable
	t   *testing.T
	db  *badger.DB
	seq atomic.Uint64
}

func openResized(t *testing.T) *resized {
	db, err := badger.OpenManaged(badger.DefaultOptions(t.TempDir()).WithLogger(nil).
		WithMemTableSize(18 << 20).WithCompression(0).WithBlockCacheSize(0).
		WithValueLogFileSize(1 << 20).WithDetectConflicts(false))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	r := &resized{Memtable: NewMemtable(db), t: t, db: db}
	if r.Memtable == nil {
		t.Fatal("Badger has changed: check Memtable against its source, and adapt knownBadger")
	}
	return r
}

func resizedKey(seq uint64, i int) []byte { return fmt.Appendf(nil, "%d/%d", seq, i) }

func (r *resized) commit(entries, size int) {
	seq, value, total := r.seq.Load()+1, bytes.Repeat([]byte("v"), size), 0
	txn := r.db.NewTransactionAt(seq, true)
	defer txn.Discard()
	for i := range entries {
		key := resizedKey(seq, i)
		total += len(key) + size
		if err := txn.Set(key, value); err != nil {
			r.t.Fatal(err)
		}
	}
	var reader sync.WaitGroup
	defer reader.Wait()
	reader.Go(r.verify)
	r.MakeRoom(int64(entries), int64(total))
	if err := txn.CommitAt(seq, nil); err != nil {
		r.t.Fatal(err)
	}
	r.seq.Store(seq)
}

// verify looks for the first key of each transaction.
func (r *resized) verify() {
	seq := r.seq.Load()
	txn := r.db.NewTransactionAt(seq, false)
	defer txn.Discard()
	for n := range seq {
		if x, err := txn.Get(resizedKey(n+1, 0)); err != nil || x.Version() != n+1 {
			r.t.Errorf("transaction %d of %d: %v", n+1, seq, err)
		}
	}
}

// Whatever the shape of the transactions, a small memtable grows in time, and readers miss nothing.
func TestMemtableChangesSize(t *testing.T) {
	for _, shape := range []struct{ commits, entries, size int }{
		{2, 28_000, 20}, {40, 100, 1000}, {2, 3, 800_000},
	} {
		r := openResized(t)
		r.commit(1, 1)
		txn := r.db.NewTransactionAt(1, false)
		early := txn.NewIterator(badger.IteratorOptions{})
		for range shape.commits {
			r.commit(shape.entries, shape.size)
		}
		if r.Calm() || r.Shrink() || !r.Calm() {
			t.Errorf("%+v: a busy database counts as calm, or stays busy", shape)
		}
		r.Retire()
		r.commit(1, 1)
		if !r.Shrink() || r.list() != r.small {
			t.Errorf("%+v: the memtable stays large", shape)
		}
		if early.Rewind(); !early.Valid() || !bytes.Equal(early.Item().Key(), resizedKey(1, 0)) {
			t.Errorf("%+v: an early reader has lost its key", shape)
		}
		early.Close()
		txn.Discard()
		r.verify()
		err := r.db.Close()
		if logs, _ := filepath.Glob(filepath.Join(r.db.Opts().Dir, "*.mem")); len(logs) > 0 ||
			err != nil {
			t.Errorf("%+v: Close returns %v and leaves %v", shape, err, logs)
		}
	}
}
