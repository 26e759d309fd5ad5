//go:build heavy

package badger

import (
	"errors"
	"fmt"
	"runtime"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// expiring writes so many entries with one tag that expire at 1000, and returns the LSN of the
// last.
func expiring(t testing.TB, e *Engine, n int) cluster.LSN {
	t.Helper()
	lsn := cluster.LSN(0)
	for i := 0; i < n; i += 500 {
		var recs []record.Record
		for j := range 500 {
			key := fmt.Appendf(nil, "{tag}%07d", i+j)
			recs = append(recs, record.Record{
				Slot: cluster.KeySlot(key), Key: key, Value: []byte("v"), ExpiresAt: 1000,
			})
		}
		lsn++
		check(t, e.Pace(t.Context()))
		check(t, applyEntry(e, lsn, recs))
	}
	check(t, e.Flush(t.Context()))
	return lsn
}

// Entries of one tag that expire together, and the marks that they leave, cost what they are: a
// shard is not read again for each few thousand of them.
func TestManyExpire(t *testing.T) {
	t.Parallel()
	for _, n := range testkit.BySize([]int{10_000}, []int{10_000}, []int{10_000, 100_000}) {
		e := openAt(t, Options{Dir: t.TempDir(), MinFree: -1})
		lsn, gone := expiring(t, e, n), 0
		for {
			keys, overdue := e.Due(2000, 1000)
			if len(keys) == 0 {
				break
			}
			if overdue != 1000 {
				t.Fatalf("it is %d ms overdue", overdue)
			}
			var recs []record.Record
			for _, k := range keys {
				recs = append(recs, record.Record{Slot: k.Slot, Key: k.Key, Tombstone: true})
			}
			lsn++
			check(t, applyEntry(e, lsn, recs))
			check(t, e.Flush(t.Context()))
			gone += len(keys)
		}
		if s := e.Stats(); gone != n || s.Entries != 0 || s.Tombstones != int64(n) {
			t.Errorf("%d of %d have expired, %d are left", gone, n, s.Entries)
		}
		c := e.cur.Load()
		if v := c.visited.Load(); v > int64(4*n) {
			t.Errorf("%d keys were looked at to find %d", v, n)
		}
		c.visited.Store(0)
		check(t, e.Purge(lsn, 0))
		if s := e.Stats(); s.Tombstones != 0 {
			t.Errorf("%d marks are left", s.Tombstones)
		}
		if v := c.visited.Load(); v > int64((indexShare+2)*n) {
			t.Errorf("%d keys were looked at to purge %d", v, n)
		}
		recounted(t, e)
		check(t, e.Close())
	}
}

// Who looks for what has expired does not wait for the writer, nor the writer for that; and
// what is committed meanwhile is not forgotten.
func TestDueWhileTheCommitterIsBusy(t *testing.T) {
	e := openAt(t, Options{Dir: t.TempDir(), MinFree: -1})
	defer e.Close()
	lsn := expiring(t, e, 10_000)
	c := e.cur.Load()
	c.mu.Lock()
	shard := cluster.KeySlot([]byte("{tag}")).Shard()
	c.stats.Shards[shard].DueIndex.Forget()
	c.mu.Unlock()
	busy, done := make(chan struct{}), make(chan error)
	go func() {
		done <- e.do(func(*content) error {
			<-busy
			return nil
		})
	}()
	if keys, _ := e.Due(2000, 100); len(keys) != 100 {
		t.Errorf("%d keys are due", len(keys))
	}
	close(busy)
	check(t, <-done)
	key := []byte("{tag}new")
	written := false
	_, err := c.refill(shard, nil, func([]byte, layout.State) bool { // in the middle of a pass
		if !written {
			written = true
			check(t, applyEntry(e, lsn+1, []record.Record{
				{Slot: cluster.KeySlot(key), Key: key, Value: []byte("v"), ExpiresAt: 1},
			}))
			check(t, e.Flush(t.Context()))
		}
		return true
	})
	check(t, err)
	if keys, _ := e.Due(500, 100); len(keys) != 1 || string(keys[0].Key) != string(key) {
		t.Errorf("%d keys are due, want the one that was written while the index was filled",
			len(keys))
	}
}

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

// A slot with more entries than go in one transaction is dropped as a whole.
func TestDropManyEntries(t *testing.T) {
	e := openAt(t, Options{Dir: t.TempDir(), MinFree: -1})
	defer e.Close()
	expiring(t, e, 10_000)
	tag := cluster.KeySlot([]byte("{tag}"))
	slots := cluster.Slots(tag, tag)
	err := e.DropSlots(slots)
	t.Logf("drop: %v; %d entries left", err, e.Stats().Entries)
	if err != nil || e.Stats().Entries != 0 {
		t.Error("not all is gone")
	}
	recounted(t, e)
}

// A capture that begins while its store is replaced is none of the new one's faults.
func TestCaptureWhileReset(t *testing.T) {
	e := openAt(t, Options{Dir: t.TempDir(), MinFree: -1})
	defer e.Close()
	lsn := cluster.LSN(0)
	put(t, e, &lsn, "k", 100)
	c, err := e.use() // Capture begins
	check(t, err)
	check(t, e.Reset())
	c.mu.Lock() // Capture goes on
	_, err = c.capture(cluster.KeySlot([]byte("k")).Shard(), storage.CaptureRequest{})
	c.mu.Unlock()
	if !errors.Is(err, storage.ErrClosed) {
		t.Errorf("it begins: %v", err)
	}
	for c.release(); !c.db.IsClosed(); runtime.Gosched() { // Capture returns
	}
	if _, _, err := c.get(layout.Key(nil, 1, []byte("k")), nil); err == nil {
		t.Error("a closed database was read")
	}
	if f := e.queue.Err(); f != nil {
		t.Errorf("the new store is failed: %v", f)
	}
}

// The tombstones of long keys do not all fit one transaction.
func TestPurgeLongKeys(t *testing.T) {
	e := openTest(t, Options{})
	for i := range 24 {
		commitKeys(t, e, true, fmt.Sprintf("%-*d", record.MaxKey, i))
	}
	check(t, e.Purge(e.Base().LSN, 0))
	if n := e.Stats().Tombstones; n != 0 {
		t.Errorf("%d tombstones are left", n)
	}
}
