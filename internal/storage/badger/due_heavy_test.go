//go:build heavy

package badger

import (
	"fmt"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// Expired entries in slots that are not served do not keep others from being found.
func TestDueBesideUnservedSlots(t *testing.T) {
	testkit.Slow(t)
	e := openAt(t, Options{Dir: t.TempDir(), MinFree: -1})
	defer e.Close()
	lsn := cluster.LSN(0)
	write := func(slot cluster.Slot, from, n int, at int64) {
		for i := 0; i < n; i += 500 {
			var recs []record.Record
			for j := range min(500, n) {
				recs = append(recs, record.Record{
					Slot: slot, Key: fmt.Appendf(nil, "%07d", from+i+j), Value: []byte("v"),
					ExpiresAt: at,
				})
			}
			lsn++
			check(t, e.Pace(t.Context()))
			check(t, applyEntry(e, lsn, recs))
		}
		check(t, e.Flush(t.Context()))
	}
	served := cluster.Slot(0)
	foreign := cluster.Slot(1) // the same shard
	other := cluster.Slot(cluster.SlotsPerShard * 5)
	write(served, 0, 5000, 1000)
	write(foreign, 0, 10_000, 1500)
	write(other, 0, 1, 3000)
	passed := 0
	round := func(now int64) { // node.expireDue
		for {
			want := 256 + passed
			keys, _ := e.Due(now, want)
			passed = 0
			var recs []record.Record
			for _, k := range keys {
				if k.Slot == foreign {
					passed++
					continue
				}
				recs = append(recs, record.Record{Slot: k.Slot, Key: k.Key, Tombstone: true})
			}
			if len(recs) > 0 {
				lsn++
				check(t, applyEntry(e, lsn, recs))
				check(t, e.Flush(t.Context()))
			}
			if len(keys) < want {
				return
			}
			if passed == want {
				passed *= 2
			}
		}
	}
	for range 100 {
		round(2000)
	}
	for range 100 {
		round(4000)
	}
	t.Logf("left: served %d, foreign %d, other shard %d; passed %d",
		e.Count(served), e.Count(foreign), e.Count(other), passed)
	if e.Count(served) != 0 || e.Count(other) != 0 {
		t.Error("served entries that have expired stay")
	}
}
