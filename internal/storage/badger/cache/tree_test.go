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

// Keys that come in order do not make their leaf grow again after each split.
func TestAscendingKeysAreCopiedOnce(t *testing.T) {
	tr := newTree()
	grown := 0
	for i := range 10_000 {
		key := fmt.Appendf(nil, "%0300d", i)
		p, found := tr.find(key, nil)
		m := appendMark(nil, key, nil, Nothing, false)
		if len(p.data)+len(m) > cap(p.data) {
			grown++
		}
		tr.put(p, found, m)
	}
	if grown > 20 {
		t.Errorf("a leaf has grown %d times", grown)
	}
	if limit := int64(10_000 * 450); tr.bytes > limit {
		t.Errorf("the tree takes %d bytes, which is more than %d", tr.bytes, limit)
	}
}
