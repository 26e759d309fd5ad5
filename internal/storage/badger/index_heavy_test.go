//go:build heavy

package badger

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/cache"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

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
