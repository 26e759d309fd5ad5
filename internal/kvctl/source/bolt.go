package source

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/disk/boltcheck"
)

// Bolt reads a bbolt file that no process has open for writing. Each key begins with the names of
// its buckets, each followed by the separator.
func Bolt(path, separator string, to Sink) (err error) {
	// bbolt trusts its pages. boltcheck.Pages would read the whole file into memory.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%s is damaged: %.200v", path, r)
		}
	}()
	if err := foreignFile(path); errors.Is(err, errRedisDump) {
		return err
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	if err := errors.Join(boltcheck.Metas(f), f.Close()); err != nil {
		return fmt.Errorf("%s is no whole file of bbolt: %w", path, err)
	}
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if errors.Is(err, bolterrors.ErrTimeout) {
		return fmt.Errorf("%s is in use; stop its process, or import a copy", path)
	}
	if err != nil {
		return fmt.Errorf("open %s with bbolt: %w", path, err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	w := boltWalk{separator: []byte(separator), to: to}
	err = db.View(func(tx *bbolt.Tx) error {
		if ofEtcd(tx) {
			return errEtcdSnapshot
		}
		return tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
			return w.bucket(nil, name, b)
		})
	})
	if w.sequences > 0 {
		to.Lacks(fmt.Sprintf("the counter of NextSequence, which is set in buckets: %d",
			w.sequences))
	}
	return err
}

// ofEtcd reports whether a file has the buckets of etcd. Their keys are revisions, and not the keys
// that etcd's users know.
func ofEtcd(tx *bbolt.Tx) bool {
	return !slices.ContainsFunc([]string{"key", "meta", "lease", "members_removed"},
		func(name string) bool { return tx.Bucket([]byte(name)) == nil })
}

// boltWalk passes the entries of buckets to a sink.
type boltWalk struct {
	separator []byte
	to        Sink
	sequences int
}

// bucket walks a bucket, and those in it. above is the prefix of its parent.
func (w *boltWalk) bucket(above, name []byte, b *bbolt.Bucket) error {
	prefix := slices.Concat(above, name, w.separator)
	if len(prefix) > kv.MaxKeySize {
		w.to.LeaveOut(prefix, "the names of the bucket have more than 32 KiB")
		return nil
	}
	if b.Sequence() > 0 {
		w.sequences++
	}
	return b.ForEach(func(key, value []byte) error {
		if value == nil {
			if inner := b.Bucket(key); inner != nil {
				return w.bucket(prefix, key, inner)
			}
		}
		if len(value) > kv.MaxValueSize {
			w.to.LeaveOut(slices.Concat(prefix, key), TooLong)
			return nil
		}
		return w.to.Put(admin.Entry{Key: slices.Concat(prefix, key), Value: bytes.Clone(value)})
	})
}
