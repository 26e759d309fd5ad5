//go:build heavy

package badger

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// A write-ahead log that ends anywhere before the safe position, even in the middle of a
// transaction, is read up to there: the store then holds the first transactions, each of them
// whole. It knows that the others are missing.
func TestWriteAheadLogIsCutShort(t *testing.T) {
	seed := testseed.For(t)
	t.Log("seed", seed)
	rnd := rand.New(rand.NewPCG(seed, 0))
	same := Hooks{FileID: func(string) string { return "f" }, BootID: func() string { return "b" }}
	o := Options{Dir: t.TempDir(), MinFree: -1, Hooks: same}
	e := openAt(t, o)
	defer e.Close()
	const entries, pair = 100, 2
	key := func(lsn cluster.LSN, i int) []byte { return fmt.Appendf(nil, "{k}%d-%d", lsn, i) }
	slot := cluster.KeySlot(key(1, 0))
	logs, err := filepath.Glob(filepath.Join(o.Dir, "store-*", "*.mem"))
	check(t, err)
	made, err := os.ReadFile(logs[0]) // what made the store was flushed
	check(t, err)
	least := len(bytes.TrimRight(made, "\x00"))
	for lsn := cluster.LSN(1); lsn <= entries; lsn++ {
		var recs []record.Record
		for i := range pair {
			recs = append(recs, record.Record{
				Slot: slot, Key: key(lsn, i), Value: make([]byte, 100),
			})
		}
		check(t, applyEntry(e, lsn, recs))
		check(t, e.Flush(t.Context()))
	}
	check(t, e.secure(e.cur.Load()))
	id := e.StoreID()
	reached := map[cluster.LSN]bool{}
	for range 8 {
		died := filepath.Join(t.TempDir(), "died")
		check(t, dircopy.Copy(o.Dir, died))
		logs, err := filepath.Glob(filepath.Join(died, "store-*", "*.mem"))
		check(t, err)
		if len(logs) != 1 {
			t.Fatalf("the write-ahead logs are %v", logs)
		}
		check(t, os.Truncate(logs[0], int64(least+rnd.IntN(entries*400))))
		check(t, os.Truncate(logs[0], int64(len(made)))) // Badger makes it longer than its content
		e, err := openCheap(t.Context(),
			Options{Dir: died, MinFree: -1, Member: true, Hooks: same})
		check(t, err)
		last := e.Base().LSN
		reached[last] = true
		if kept := e.StoreID() == id; kept != (last == entries) || kept != (e.Damage() == nil) {
			t.Errorf("the store ends at %d; it keeps its ID: %v; damage: %v",
				last, kept, e.Damage())
		}
		for lsn := cluster.LSN(1); lsn <= entries; lsn++ {
			for i := range pair {
				if _, ok, err := e.Get(slot, key(lsn, i), nil); err != nil || ok != (lsn <= last) {
					t.Errorf("record %d of entry %d is there: %v (%v), and the store ends at %d",
						i, lsn, ok, err, last)
				}
			}
		}
		check(t, e.Close())
	}
	if len(reached) < 4 {
		t.Errorf("the log was cut at %d places only", len(reached))
	}
}
