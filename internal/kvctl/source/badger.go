package source

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/scratch"
	own "github.com/hessonite/kv/internal/storage/badger"
)

// Badger reads the newest version of each key in a directory that no process has open. If it is
// encrypted, one of keys must be its key.
func Badger(ctx context.Context, dir string, keys [][]byte, to Sink) error {
	if err := foreignFile(dir); err != nil {
		return err
	}
	if len(keys) == 0 {
		keys = [][]byte{nil}
	}
	for _, key := range keys {
		if err := badgerWith(ctx, dir, key, to); !errors.Is(err, badger.ErrEncryptionKeyMismatch) {
			return err
		}
	}
	return fmt.Errorf("%s needs another key; give its own with -encryption-key-file, or none", dir)
}

// badgerWith reads a directory with one key, which is nil for none.
func badgerWith(ctx context.Context, dir string, key []byte, to Sink) (err error) {
	defer func() {
		if r := recover(); r != nil { // Badger trusts its files
			err = fmt.Errorf("%s is damaged: %.200v", dir, r)
		}
	}()
	full, _ := filepath.Abs(dir)
	if own.Exists(dir) || own.Exists(filepath.Dir(full)) {
		return fmt.Errorf("%s belongs to a node of this store; read it with `kvctl export -dir`",
			dir)
	}
	if _, err := os.Stat(filepath.Join(dir, badger.ManifestFilename)); err != nil {
		return fmt.Errorf("%s is no directory of Badger: %w", dir, err)
	}
	o := badger.DefaultOptions(dir).WithLogger(nil).WithMetricsEnabled(false).WithNumCompactors(0).
		WithBlockCacheSize(16 << 20).WithIndexCacheSize(16 << 20).WithEncryptionKey(key).
		WithVerifyValueChecksum(true).WithChecksumVerificationMode(options.OnBlockRead)
	db, err := badger.OpenManaged(o.WithReadOnly(true))
	// After a crash, Badger must change its logs to read them. It does not wrap that error.
	if err != nil && strings.Contains(err.Error(), badger.ErrTruncateNeeded.Error()) {
		o.Dir, err = scratch.Copy(ctx, dir)
		if err != nil {
			return err
		}
		defer os.RemoveAll(o.Dir)
		db, err = badger.OpenManaged(o.WithValueDir(o.Dir))
	}
	if errors.Is(err, badger.ErrEncryptionKeyMismatch) {
		return err
	}
	if err != nil {
		return fmt.Errorf("open %s with Badger v4: %.300v", dir, err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	return copyBadger(db, to)
}

func copyBadger(db *badger.DB, to Sink) error {
	txn := db.NewTransactionAt(math.MaxUint64, false)
	defer txn.Discard()
	it := txn.NewIterator(badger.IteratorOptions{})
	defer it.Close()
	withMeta := 0
	for it.Rewind(); it.Valid(); it.Next() {
		item := it.Item()
		if item.ValueSize() > kv.MaxValueSize+1<<10 { // it is an estimate
			to.LeaveOut(item.Key(), TooLong)
			continue
		}
		if unmerged(txn, item) {
			to.LeaveOut(item.Key(), "the value is in parts that only the program's MergeOperator "+
				"can merge; let the program call Stop on that before it closes the database")
			continue
		}
		value, err := item.ValueCopy(nil)
		if err != nil {
			return err
		}
		if len(value) == 0 && item.ValueSize() > 0 { // Badger only logs that
			return fmt.Errorf("the value of %.200q cannot be read from the value log", item.Key())
		}
		expires := int64(min(item.ExpiresAt(), lastTime/1000)) * 1000
		err = to.Put(admin.Entry{Key: item.KeyCopy(nil), Value: value, Expires: expires})
		if err != nil {
			return err
		}
		if item.UserMeta() != 0 {
			withMeta++
		}
	}
	if withMeta > 0 {
		to.Lacks(fmt.Sprintf("the byte UserMeta, which is set in entries: %d", withMeta))
	}
	return nil
}

// unmerged reports whether MergeOperator.Add has written an item on top of an earlier value.
func unmerged(txn *badger.Txn, item *badger.Item) bool {
	const mergeEntry = 1 << 3 // a flag that Badger shows only in this text
	text := item.String()
	flags, _ := strconv.ParseUint(text[strings.LastIndexByte(text, '=')+1:], 16, 8)
	if flags&mergeEntry == 0 {
		return false
	}
	versions := txn.NewKeyIterator(item.Key(), badger.IteratorOptions{})
	defer versions.Close()
	versions.Rewind()
	versions.Next()
	return versions.Valid() && !versions.Item().IsDeletedOrExpired()
}
