package memory

import (
	"fmt"
	"testing"

	"github.com/hessonite/kv/cluster"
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
	before := e.looked()
	for i := range 3000 {
		w.set(fmt.Sprint(queue, i), 1)
		w.del(fmt.Sprint(queue, i))
	}
	if scan(); e.looked()-before > 100 {
		t.Errorf("%d records were read for a scan of one", e.looked()-before)
	}
}
