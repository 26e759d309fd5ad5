//go:build heavy

package badger

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
)

const goldenTxnArchive = "testdata/format3/closed.tar.gz"

// goldenTxnRecords are an entry, an intent, a resolved one, one in the value log, and a decision.
// The engine does not look into their values.
func goldenTxnRecords() []record.Record {
	key := []byte("key")
	slot := cluster.KeySlot(key)
	of := func(kind record.TxnKind, n uint16, value []byte) record.Record {
		return record.Record{Slot: slot, Key: record.TxnKey(slot, kind, n), Value: value,
			Tombstone: value == nil}
	}
	return []record.Record{
		{Slot: slot, Key: key, Value: []byte("value")},
		of(record.Intent, 0, []byte("intent")),
		of(record.Intent, 1, nil),
		of(record.Intent, 258, bytes.Repeat([]byte("long"), layout.ValueThreshold)),
		of(record.Decision, 0, []byte("decision")),
	}
}

func writeGoldenTxnDirectory(t *testing.T) {
	o := goldenOptions(t.TempDir())
	e := openTest(t, o)
	check(t, e.SetStoreID(cluster.StoreID{3}))
	script{seed: 1, keys: 3}.fill(t, e, stepsHistory(t, 1), 3)
	recs := goldenTxnRecords()
	e.Lock(recs[0].Slot.Shard())
	check(t, e.Apply(4, recs))
	e.Unlock(recs[0].Slot.Shard())
	check(t, e.Flush(t.Context()))
	check(t, e.Close())
	// This file of statistics would be nearly all of the archive. Badger makes a new one.
	check(t, os.Remove(filepath.Join(o.Dir, "store-1", "DISCARD")))
	check(t, os.MkdirAll(filepath.Dir(goldenTxnArchive), 0o755))
	check(t, os.WriteFile(goldenTxnArchive, pack(t, o.Dir), 0o644))
}

// A directory that was closed with open transactions still has them.
func TestGoldenDirectoryWithTransactions(t *testing.T) {
	if *update {
		writeGoldenTxnDirectory(t)
	}
	archive, err := os.ReadFile(goldenTxnArchive)
	check(t, err)
	e := openTest(t, goldenOptions(unpack(t, archive)))
	wantFormat(t, e, txnFormat)
	listed := map[string]bool{}
	for _, k := range e.TxnKeys() {
		listed[string(k.Key)] = true
	}
	for i, r := range goldenTxnRecords() {
		got, ok := e.Current(r.Slot, r.Key)
		if !ok || got.Tombstone != r.Tombstone || !bytes.Equal(got.Value, r.Value) ||
			listed[string(r.Key)] != (i > 0 && !r.Tombstone) {
			t.Errorf("%q is %.40q, listed: %v", r.Key, got.Value, listed[string(r.Key)])
		}
	}
}
