//go:build heavy

package badger

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/cache"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// awaitIndex waits for the end of a build.
func awaitIndex(t testing.TB, e *Engine) {
	t.Helper()
	select {
	case <-e.cur.Load().index.built:
	case <-time.After(time.Minute):
		t.Fatalf("the index is not built: %+v", e.Index())
	}
}

// indexed returns up to limit keys of the index.
func indexed(t testing.TB, e *Engine, r storage.Range, reverse bool, limit int) (keys []string) {
	t.Helper()
	check(t, e.Keys(t.Context(), r, reverse, func(key []byte) bool {
		keys = append(keys, string(key))
		return len(keys) != limit
	}))
	return keys
}

// checkIndexed waits for the index, and checks that it has just the keys that users see.
func checkIndexed(t testing.TB, e *Engine) {
	t.Helper()
	awaitIndex(t, e)
	var want []string
	c := e.cur.Load()
	for s, size := range e.ShardBytes() {
		if size == 0 {
			continue
		}
		check(t, c.eachState(cluster.Shard(s), c.readSeq.Load(), func(key []byte, st layout.State) {
			if st.Kind == layout.KindEntry && !layout.IsHidden(key) {
				want = append(want, string(key[layout.SlotSize:]))
			}
		}))
	}
	slices.Sort(want)
	for _, reverse := range []bool{false, true} {
		if got := indexed(t, e, storage.Range{}, reverse, -1); !slices.Equal(got, want) {
			i := 0
			for i < min(len(got), len(want)) && got[i] == want[i] {
				i++
			}
			t.Fatalf("the index has %d keys, the data %d; they part at %.40q and %.40q", len(got),
				len(want), got[i:min(i+1, len(got))], want[i:min(i+1, len(want))])
		}
		slices.Reverse(want)
	}
	if sound, err := e.checkIndex(c); !sound {
		t.Fatalf("the count finds the index wrong: %v", err)
	}
}

// commitKeys sets or deletes keys in one log entry, as a primary does.
func commitKeys(t testing.TB, e *Engine, tombstone bool, keys ...string) {
	t.Helper()
	var recs []record.Record
	for _, k := range keys {
		key := []byte(k)
		recs = append(recs, record.Record{
			Slot: cluster.KeySlot(key), Key: key, Tombstone: tombstone,
		})
	}
	commitRecords(t, e, recs...)
}

func commitRecords(t testing.TB, e *Engine, recs ...record.Record) {
	t.Helper()
	shards := shardsOf(recs)
	for _, s := range shards {
		e.Lock(s)
	}
	for i := range recs {
		e.Sight(recs[i].Slot, recs[i].Key)
	}
	err := e.Apply(e.Base().LSN+1, recs)
	for _, s := range shards {
		e.Unlock(s)
	}
	check(t, err)
	check(t, e.Flush(t.Context()))
}

func numbered(format string, from, to int) (keys []string) {
	for i := from; i < to; i++ {
		keys = append(keys, fmt.Sprintf(format, i))
	}
	return keys
}

// At rest the index equals the live keys, whatever has made and removed them.
func TestIndexFollowsTheData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seed := testseed.For(t)
		t.Logf("seed %d", seed)
		rnd := rand.New(rand.NewPCG(seed, 0))
		e := openTest(t, Options{MinFree: -1})
		for range testkit.BySize(1000, 3000, 30000) {
			key := fmt.Sprintf("{%c}%d", "abx"[rnd.IntN(3)], rnd.IntN(30))
			slot := cluster.KeySlot([]byte(key))
			switch n := rnd.IntN(200); {
			case n < 4:
				commitRecords(t, e, record.NewClear(slot.Shard()))
			case n < 8:
				commitRecords(t, e, record.NewCutoff(slot, 1))
			case n < 12:
				check(t, e.Purge(e.Base().LSN, 0))
			case n < 14:
				check(t, e.DropSlots(cluster.Slots(slot, slot)))
			case n < 20:
				time.Sleep(100 * time.Millisecond) // for the remover
				checkIndexed(t, e)
			default:
				commitKeys(t, e, n%3 == 0, key)
			}
		}
		check(t, e.Reset())
		commitKeys(t, e, false, "new")
		if e.Index().State != storage.IndexReady {
			t.Errorf("a new store has the index %+v", e.Index())
		}
		checkIndexed(t, e)
	})
}

// The remover does not see a leftover under a tombstone, so the tombstone has to remove its key.
func TestTombstoneOverALeftoverLeavesTheIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeaving(t, beforePowerLoss(t), 3, 10)
		l.write(record.NewClear(l.slot.Shard()))
		check(t, l.Flush(t.Context()))
		commitKeys(t, l.Engine, true, string(l.entry(0, 0).Key))
		commitKeys(t, l.Engine, false, string(l.entry(1, 0).Key))
		l.crash()
		if l.Index().State != storage.IndexReady {
			t.Error("the keys of leftovers count as damage")
		}
		l.steps.Store(100)
		time.Sleep(2 * removeRetry)
		checkIndexed(t, l.Engine)
	})
}

// What is hidden in one slot is a user's key in another.
func TestIndexHasKeysThatLookHidden(t *testing.T) {
	e := openTest(t, Options{})
	keys := []string{"x{a}", "{a}", "{a}1", "{b}1"}
	commitKeys(t, e, false, keys...)
	for _, key := range keys {
		commitRecords(t, e, record.NewCutoff(cluster.KeySlot([]byte(key)), 1))
	}
	for range 2 {
		awaitIndex(t, e)
		if got := indexed(t, e, storage.Range{}, false, -1); !slices.Equal(got, keys) {
			t.Fatalf("the index has %q, want %q", got, keys)
		}
		asEarlierRelease(t, e)
		e = restarted(t, e, false)
	}
}

// The largest log entry fits a transaction with its keys of the index. So do the steps that remove
// its keys.
func TestLargestBatchFitsWithItsIndex(t *testing.T) {
	testkit.Slow(t)
	for _, size := range []int{128, record.MaxKey} {
		e := openTest(t, Options{Hooks: realSizes})
		var recs []record.Record
		for i := range 1 << 20 / size {
			key := fmt.Appendf(nil, "{x}a%-*d", size-4, i)
			recs = append(recs, record.Record{Slot: cluster.KeySlot(key), Key: key, ExpiresAt: 1})
		}
		check(t, applyEntry(e, 1, recs))
		for i := range recs {
			recs[i].Key[3] = 'b'
		}
		check(t, applyEntry(e, 2, recs))
		check(t, e.Flush(t.Context()))
		check(t, e.DropSlots(cluster.Slots(recs[0].Slot, recs[0].Slot)))
		checkIndexed(t, e)
	}
}

// The writer trusts a look that has found nothing, but only for the first change after it.
func TestSightCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := openTest(t, Options{MinFree: -1})
		r := record.Record{Slot: cluster.KeySlot([]byte("k")), Key: []byte("k")}
		e.Lock(r.Slot.Shard())
		defer e.Unlock(r.Slot.Shard())
		e.Sight(r.Slot, r.Key)
		for lsn := range cluster.LSN(2) {
			r.Tombstone = lsn == 1
			check(t, e.Apply(lsn+1, []record.Record{r}))
			synctest.Wait()
		}
		recounted(t, e)
		checkIndexed(t, e)
	})
}

// Both ends of many queues are found without passing the keys that were there before.
func TestIndexOfQueuesHasGaps(t *testing.T) {
	testkit.Slow(t)
	const queues, dead = cache.MaxGaps + 2, gapKeys / 2
	e := openTest(t, Options{})
	name := func(q int) string { return fmt.Sprintf("q%d/", q) }
	for q := range queues {
		keys := numbered(name(q)+"%04d", 0, 2*dead+1)
		commitKeys(t, e, false, keys...)
		commitKeys(t, e, true, slices.Delete(keys, dead, dead+1)...)
	}
	long := numbered(name(2)+"1%04d", 0, gapPiece*2/3) // each leaves two versions
	commitKeys(t, e, false, long...)
	commitKeys(t, e, true, long...)
	list := func(q int, reverse bool) string {
		keys := indexed(t, e, storage.PrefixRange([]byte(name(q))), reverse, 10)
		return strings.ReplaceAll(strings.Join(keys, " "), name(q), "")
	}
	visited := &e.cur.Load().visited
	for turn := range 4 { // the first two find the gaps
		visited.Store(0)
		for q := range queues {
			if got := list(q, (q+turn)%2 == 0); got != fmt.Sprintf("%04d", dead) {
				t.Fatalf("queue %d has %q", q, got)
			}
		}
		if n := visited.Load(); turn >= 2 && n > 10*queues {
			t.Errorf("scans of %d queues have passed %d dead keys", queues, n)
		}
	}
	commitKeys(t, e, false, name(0)+"0000", name(0)+"0007", name(0)+"0200", name(0)+"0256")
	if got := list(0, false); got != "0000 0007 0128 0200 0256" {
		t.Errorf("with keys in its gaps, the queue has %q", got)
	}
	checkIndexed(t, e)
	check(t, e.do(func(c *content) error { // a run that began before the index was watched
		b := c.begin()
		defer b.discard()
		b.d.CollectsBorn = false
		key := []byte(name(1) + "0007")
		ch := layout.NewChange(c.base.LSN, &record.Record{Slot: cluster.KeySlot(key), Key: key})
		check(t, b.put(&ch, false))
		return b.commitBase(c.base.LSN)
	}))
	checkIndexed(t, e)
}
