package memory

import (
	"fmt"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// A queue that is written far more often than scanned costs no walk over its large neighbours.
func TestScanOfATinySlot(t *testing.T) {
	big, queue := cluster.KeySlot([]byte("{big}")), ""
	for i := 0; queue == ""; i++ {
		tag := fmt.Sprintf("{q%d}", i)
		if s := cluster.KeySlot([]byte(tag)); s.Shard() == big.Shard() && s != big {
			queue = tag
		}
	}
	e := New(Options{})
	w := &writer{t: t, e: e}
	for i := range 20_000 {
		w.set(fmt.Sprint("{big}", i), 1)
	}
	w.set(queue+"stays", 1)
	scan := func() {
		if got, _, err := e.Scan(cluster.KeySlot([]byte(queue)), nil, nil, 9, 999); len(got) != 1 {
			t.Fatal(got, err)
		}
	}
	scan()
	before := e.shard(big).bySlot
	for i := range 3000 {
		w.set(fmt.Sprint(queue, i), 1)
		w.del(fmt.Sprint(queue, i))
	}
	if scan(); e.shard(big).bySlot != before {
		t.Error("the shard was sorted anew")
	}
}

// The order answers the count of a range in a large slot, so no record is read.
func TestCountOfARangeInALargeSlot(t *testing.T) {
	e := New(Options{})
	w := &writer{t: t, e: e}
	for i := range 5000 {
		w.set(fmt.Sprintf("{big}%04d", i), 1)
	}
	slot := cluster.KeySlot([]byte("{big}"))
	q := storage.TallyQuery{
		Range: storage.Range{From: []byte("{big}1000"), To: []byte("{big}4000")},
		Shard: slot.Shard(), Mask: slotBit(slot), Limit: 1 << 30,
	}
	for range 2 {
		if got, err := e.Tally(q); got.Count != 3000 || err != nil {
			t.Fatal(got, err)
		}
		e.shard(slot).index = index{} // the second count must do without it
	}
}
