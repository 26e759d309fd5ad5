//go:build heavy

package badger

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// Some changes are stored, and some are only committed. Scans show both kinds, from the database
// and from the cache that they fill, and leave the writer alone.
func TestScansDoNotWaitForTheDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rnd := rand.New(rand.NewPCG(testseed.For(t), 0))
		e := openTest(t, Options{MinFree: -1})
		key := func() string { return fmt.Sprintf("{%c}%02d", "ab"[rnd.IntN(2)], rnd.IntN(30)) }
		model, began := map[string]string{}, time.Now()
		for lsn := cluster.LSN(1); lsn < 300; lsn++ {
			r := valueAt(key(), lsn)
			if model[string(r.Key)] = string(r.Value); rnd.IntN(3) == 0 {
				r.Value, r.Tombstone = nil, true
				delete(model, string(r.Key))
			}
			check(t, applyEntry(e, lsn, []record.Record{r}))
			synctest.Wait()
			if rnd.IntN(30) == 0 {
				check(t, e.catchUp())
			}
			if rnd.IntN(3) == 0 {
				e.entries.Clear()
			}
			stored := e.cur.Load().storedLSN.Load()
			q := storage.Query{Reverse: rnd.IntN(2) == 0, Limit: 1 + rnd.IntN(30), Bytes: 1 << 20}
			q.Range = storage.Range{}.Between([]byte(key()), []byte(key()))
			want := func() []string {
				keys := slices.DeleteFunc(slices.Sorted(maps.Keys(model)),
					func(k string) bool { return !q.Has([]byte(k)) })
				if q.Reverse {
					slices.Reverse(keys)
				}
				return keys[:min(len(keys), q.Limit)]
			}
			if got := indexed(t, e, q.Range, q.Reverse, q.Limit); !slices.Equal(got, want()) {
				t.Fatalf("at %d the index has %q, want %q", lsn, got, want())
			}
			q.Range = storage.PrefixRange(r.Key[:3]).Between(q.From, q.To)
			got, _, err := e.Select(r.Slot, q)
			if err != nil || !slices.EqualFunc(got, want(), func(en storage.Entry, k string) bool {
				return string(en.Key) == k && string(en.Value) == model[k]
			}) {
				t.Fatalf("at %d the slot has %v, want %q: %v", lsn, got, want(), err)
			}
			if e.cur.Load().storedLSN.Load() != stored || time.Since(began) > 0 {
				t.Fatalf("at %d a scan has waited for the database", lsn)
			}
		}
	})
}

// An entry that empties a shard is not among the changes of its keys.
func TestScanBehindAnEmptiedShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := openTest(t, Options{MinFree: -1})
		commitKeys(t, e, false, "{a}1")
		slot := cluster.KeySlot([]byte("a"))
		check(t, applyEntry(e, 2, []record.Record{record.NewClear(slot.Shard())}))
		synctest.Wait()
		if got, _, err := e.Scan(slot, nil, nil, 10, 100); len(got) > 0 || err != nil {
			t.Errorf("the scan has %v: %v", got, err)
		}
	})
}

// A scan has taken its overlay. Before it reads the database, a later entry is stored.
func TestScanIsOvertaken(t *testing.T) {
	e, release := heldWriter(t)
	defer e.Close()
	committed := make(chan struct{}, 1)
	e.OnCommit(func(cluster.LSN, error) { signal(committed) })
	first := valueAt("{a}1", 1)
	check(t, applyEntry(e, 1, []record.Record{first}))
	<-committed
	c := e.cur.Load()
	p := page{q: storage.ScanQuery(nil, nil, 10, 100)}
	v := e.view(c)
	v.Close()
	o, _ := e.overlay(c, first.Slot, &p.q.Range, false)
	check(t, applyEntry(e, 2, []record.Record{valueAt("{a}1", 2), valueAt("{a}2", 2)}))
	release()
	check(t, e.Flush(t.Context()))
	if err := p.read(c, first.Slot, o, o.fits(c, v.Stamp)); !errors.Is(err, errUnfit) {
		t.Errorf("the scan has %v: %v", p.entries, err)
	}
}
