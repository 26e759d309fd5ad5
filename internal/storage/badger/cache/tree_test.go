package cache

import (
	"fmt"
	"runtime"
	"testing"
	"weak"
)

// A queue adds keys at one end of a range, and removes them at the other. The B-tree may keep a
// removed leaf alive, but that must hold on to nothing else.
func TestRemovedLeavesAreFreed(t *testing.T) {
	const backlog, passed = 2000, 20_000
	key := func(i int) []byte { return fmt.Appendf(nil, "%0500d", i) }
	tr, all := newTree(), []weak.Pointer[byte](nil)
	var kept *leaf
	for i := range backlog + passed {
		p, found := tr.find(key(i), nil)
		tr.put(p, found, appendMark(nil, key(i), nil, Nothing, false))
		if i < backlog {
			continue
		}
		if p, _ = tr.find(key(i-backlog), nil); len(p.ends) == 1 {
			if all = append(all, weak.Make(&p.data[0])); kept == nil {
				kept = p.leaf
			}
		}
		tr.remove(p)
	}
	runtime.GC()
	alive := 0
	for _, data := range all {
		if data.Value() != nil {
			alive++
		}
	}
	if alive > 0 || len(all) < 1000 {
		t.Errorf("the data of %d of %d removed leaves is still in memory", alive, len(all))
	}
	runtime.KeepAlive(kept)
	runtime.KeepAlive(tr)
}
