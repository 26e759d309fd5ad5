//go:build heavy

package badger

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/progress"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/dircopy"
)

// allKinds returns a store that counts as large, with records of every kind that the stats tell
// apart.
func allKinds(t *testing.T) (Options, *Engine, cluster.LSN) {
	o := beforePowerLoss(t)
	o.Hooks.QuickKeys = 1
	e, lsn := openAt(t, o), cluster.LSN(0)
	for i := range 60 {
		k := fmt.Append(nil, "k", i)
		r := record.Record{Slot: cluster.KeySlot(k), Key: k, Value: k}
		switch i % 6 {
		case 1:
			r.Value, r.Tombstone = nil, true
		case 2:
			r.ExpiresAt = 1000
		case 3:
			r.Evictable = true
		case 4:
			r.Key = record.TxnKey(r.Slot, record.Intent, 1)
		case 5:
			r.Key = record.ReceiptKey(r.Slot, record.ReceiptID{15: 1}.At(5000))
		}
		lsn++
		check(t, applyEntry(e, lsn, []record.Record{r}))
	}
	check(t, e.Flush(t.Context()))
	return o, e, lsn
}

func TestOpenTakesTheSavedCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, e, lsn := allKinds(t)
		check(t, e.secure(e.cur.Load()))
		put(t, e, &lsn, "not yet safe", 10)
		killed := o
		killed.Dir = filepath.Join(t.TempDir(), "killed")
		check(t, dircopy.Copy(o.Dir, killed.Dir))
		check(t, e.Close())
		for _, o := range []Options{o, o, killed} {
			e := openAt(t, o)
			if !e.cur.Load().uncounted {
				t.Errorf("Open has counted the keys of %s", o.Dir)
			}
			recounted(t, e)
			if due, _ := e.Due(1000, 100); len(due) != 10 {
				t.Errorf("%d entries are due, want 10", len(due))
			}
			if time.Sleep(time.Minute); e.Fault() != nil {
				t.Errorf("the scrub of a sound store: %v", e.Fault())
			}
			check(t, e.Close())
		}
		e = openTest(t, o)
		if check(t, e.Purge(lsn, 0)); e.Stats().Tombstones != 0 {
			t.Errorf("%d tombstones are left", e.Stats().Tombstones)
		}
	})
}

func TestOpenCountsIfTheSavedCountsDoNotFit(t *testing.T) {
	o, e, lsn := allKinds(t)
	check(t, e.secure(e.cur.Load()))
	path := filepath.Join(storeDir(e), progress.CountsName)
	older, err := os.ReadFile(path)
	check(t, err)
	put(t, e, &lsn, "k0", 500) // the ring would not notice this
	check(t, e.Close())
	for name, change := range map[string]func([]byte) []byte{
		"older":   func([]byte) []byte { return older },
		"cut":     func(b []byte) []byte { return b[:len(b)/2] },
		"changed": func(b []byte) []byte { b[len(b)-100]++; return b },
	} {
		edit(t, path, change)
		if e = openAt(t, o); e.cur.Load().uncounted {
			t.Errorf("%s counts were taken", name)
		}
		recounted(t, e)
		check(t, e.Close())
	}
}

// Badger loses a key of data, or of the index, and the stats do not know.
func TestScrubFindsWhatOpenHasNotCounted(t *testing.T) {
	k := []byte("k0")
	for refuses, key := range map[bool][]byte{
		true: layout.Key(nil, cluster.KeySlot(k), k), false: layout.IndexKey(k),
	} {
		synctest.Test(t, func(t *testing.T) {
			o, e, _ := allKinds(t)
			check(t, e.do(func(c *content) error {
				b := c.begin()
				defer b.discard()
				return errors.Join(b.erase(key), b.commitBase(c.base.LSN))
			}))
			check(t, e.Close())
			e = openAt(t, o)
			if time.Sleep(time.Minute); !errors.Is(e.Fault(), storage.ErrDamaged) {
				t.Errorf("after the scrub: %v", e.Fault())
			}
			_ = e.Close()
			e, err := openCheap(t.Context(), o)
			if errors.Is(err, storage.ErrDamaged) != refuses {
				t.Errorf("the next Open: %v", err)
			}
			if err == nil {
				checkIndexed(t, e)
				check(t, e.Close())
			}
		})
	}
}
