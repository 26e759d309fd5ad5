package stagefile

import (
	"testing"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/storage/record"
)

// A Finish that fails discards the build, and then its caller does. Badger panics if it flushes an
// unfinished table twice.
func TestDiscardTwice(t *testing.T) {
	o := badger.DefaultOptions("").WithInMemory(true).WithLogger(nil).WithMemTableSize(8 << 20)
	db, err := badger.OpenManaged(o.WithBaseTableSize(1 << 10).WithNumCompactors(0))
	if err != nil {
		t.Fatal(err)
	}
	b, err := NewBuilder(db, func() error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Add(0, record.Append(nil, &record.Record{LSN: 1, Key: []byte("k")})); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := b.Discard(true); err != nil {
			t.Error(err)
		}
	}
}
