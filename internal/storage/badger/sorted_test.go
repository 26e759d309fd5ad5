//go:build heavy

package badger

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
)

// A large load goes into the write-ahead log in key order. Badger takes it for one transaction:
// without the end of that, it keeps none of the keys.
func TestSortedLoadIsOneTransaction(t *testing.T) {
	e := openTest(t, Options{})
	recs := make([]record.Record, sortFrom)
	for i := range recs {
		recs[i] = record.Record{Slot: gapSlot, Key: fmt.Appendf(nil, "{q}%04d", len(recs)-i)}
	}
	commitRecords(t, e, recs...)
	recounted(t, e)
	var log []byte
	check(t, e.do(func(c *content) (err error) {
		log, err = os.ReadFile(filepath.Join(c.dir, "00001.mem"))
		return err
	}))
	last := len(log)
	for _, r := range recs {
		last = bytes.LastIndex(log[:last], layout.Key(nil, r.Slot, r.Key))
		if last < 0 {
			t.Fatalf("%s is not in its place in the log", r.Key)
		}
	}

	keysIn := func(log []byte) (keys int) {
		dir := t.TempDir()
		check(t, os.WriteFile(filepath.Join(dir, "00001.mem"), log, 0o600))
		db, err := badger.OpenManaged(databaseOptions(dir, nil))
		check(t, err)
		defer db.Close()
		txn := db.NewTransactionAt(latest, false)
		defer txn.Discard()
		for _, r := range recs {
			if _, err := txn.Get(layout.Key(nil, r.Slot, r.Key)); err == nil {
				keys++
			}
		}
		return keys
	}
	if got := keysIn(log); got != len(recs) {
		t.Errorf("the whole log has %d of %d keys", got, len(recs))
	}
	clear(log[last+bytes.Index(log[last:], []byte(badgerTxnKey)):])
	if got := keysIn(log); got != 0 {
		t.Errorf("a log without the end of the transaction has %d of its keys", got)
	}
}
