package cache

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"weak"

	"github.com/hessonite/kv/internal/testing/testseed"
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

// Marks move, and leaves split, go and pass their numbers on. A hint never changes an answer, and
// mostly leads straight to a key that was just found.
func TestHintsChangeNoAnswer(t *testing.T) {
	rnd := rand.New(rand.NewPCG(testseed.For(t), 0))
	tr, straight := newTree(), 0
	const steps = 40_000
	for i := range steps {
		key := fmt.Appendf(nil, "%0200d", rnd.IntN(600))
		if p := tr.hints.place(tr.hints.of(key)); p.leaf != nil && p.covers(key) {
			straight++
		}
		p, found := tr.find(key, nil)
		if want, has := tr.search(key, nil); p != want || found != has {
			t.Fatalf("step %d: got %v, %t, want %v, %t", i, p, found, want, has)
		}
		switch grows := i/5000%2 == 0; {
		case grows:
			tr.put(p, found, appendMark(nil, key, nil, Nothing, false))
		case found:
			tr.remove(p)
		}
	}
	if straight < steps/4 {
		t.Errorf("only %d of %d hints have led to their leaf", straight, steps)
	}
}
