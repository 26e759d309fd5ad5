package keytree

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// model is a counted tree beside a sorted list of its keys.
type model struct {
	t     *testing.T
	tree  *Tree
	keys  []string
	bytes int64
}

func (m *model) change(key []byte, add bool) {
	i, there := slices.BinarySearch(m.keys, string(key))
	if add {
		if m.bytes += m.tree.Add(key); !there {
			m.keys = slices.Insert(m.keys, i, string(key))
		}
	} else if m.bytes += m.tree.Remove(key); there {
		m.keys = slices.Delete(m.keys, i, i+1)
	}
}

func collect(
	walk func(from, to []byte, f func([]byte) bool), from, to []byte, n int,
) (out []string) {
	walk(from, to, func(key []byte) bool {
		out = append(out, string(key))
		return len(out) < n
	})
	return out
}

// compare reads up to limit keys of a range in both directions.
func (m *model) compare(from, to []byte, limit int) {
	m.t.Helper()
	first, _ := slices.BinarySearch(m.keys, string(from))
	if got := m.tree.Rank(from); got != first {
		m.t.Fatalf("the rank of %.40q is %d, want %d", from, got, first)
	}
	end := len(m.keys)
	if to != nil {
		end, _ = slices.BinarySearch(m.keys, string(to))
	}
	want := m.keys[first:max(first, end)]
	n := min(limit, len(want))
	if got := collect(m.tree.Ascend, from, to, limit); !slices.Equal(got, want[:n]) {
		m.t.Fatalf("up from %.40q to %.40q: %d keys, want %d others", from, to, len(got), n)
	}
	got := collect(m.tree.Descend, from, to, limit)
	if slices.Reverse(got); !slices.Equal(got, want[len(want)-n:]) {
		m.t.Fatalf("down to %.40q from %.40q: %d keys, want %d others", from, to, len(got), n)
	}
}

// checkShape verifies the sizes of the nodes, and the bytes that the tree counts.
func checkShape(t *testing.T, tree *Tree) (depth int) {
	t.Helper()
	held := int64(-leafOverhead)
	var visit func(n *node, level int)
	visit = func(n *node, level int) {
		if len(n.children) > maxChildren || level > 1 && len(n.children) < minChildren {
			t.Fatalf("a node of level %d has %d children", level, len(n.children))
		}
		if depth = level; n.children[0].leaf != nil {
			held += weight(n.children)
			return
		}
		for _, c := range n.children {
			visit(c.node, level+1)
		}
	}
	if visit(tree.root.Load(), 1); held != tree.Bytes() {
		t.Fatalf("the tree counts %d bytes, and has %d", tree.Bytes(), held)
	}
	return depth
}

func (m *model) check() {
	m.t.Helper()
	m.compare(nil, nil, len(m.keys)+1)
	if checkShape(m.t, m.tree); m.bytes != m.tree.Bytes() {
		m.t.Fatalf("the changes add up to %d bytes, not %d", m.bytes, m.tree.Bytes())
	}
}

func TestAgainstModel(t *testing.T) {
	seed := testseed.For(t)
	t.Log("seed", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	word := func(n int) (w []byte) {
		for range n {
			w = append(w, "\x00\x01a\xff"[rng.IntN(4)])
		}
		return w
	}
	filler := make([]byte, 32<<10)
	kinds := []struct {
		keys int
		key  func() []byte
	}{
		{testkit.BySize(3000, 3000, 50_000), func() []byte { return word(1 + rng.IntN(14)) }},
		{500, func() []byte { return slices.Concat(word(2), filler[:120+rng.IntN(16)], word(5)) }},
		{500, func() []byte { return slices.Concat(word(rng.IntN(8)), filler[:1+rng.IntN(400)]) }},
		{40, func() []byte { return slices.Concat(word(1), filler[:rng.IntN(32760)], word(3)) }},
	}
	for _, kind := range kinds {
		m := &model{t: t, tree: NewCounted()}
		for _, adds := range []int{9, 1} { // of ten changes: the tree grows, then it shrinks
			for i := 0; adds == 9 && len(m.keys) < kind.keys || adds == 1 && len(m.keys) > 0; i++ {
				key, add := kind.key(), rng.IntN(10) < adds
				if !add && len(m.keys) > 0 && rng.IntN(8) > 0 {
					key = []byte(m.keys[rng.IntN(len(m.keys))])
				}
				if m.change(key, add); i%100 == 0 {
					m.compare(key[:rng.IntN(len(key)+1)], kind.key(), 1+rng.IntN(200))
					m.compare(nil, key[:rng.IntN(len(key)+1)], 3)
				}
			}
			m.check()
		}
	}
}

// key returns a key of which a leaf holds few.
func key(i int) []byte {
	k := make([]byte, 100)
	binary.BigEndian.PutUint16(k, uint16(i))
	return k
}

// A tree of three levels gives its memory back, also if a key of each leaf stays.
func TestShrinks(t *testing.T) {
	const keys, stays = 7000, 20
	for _, order := range []func(int) int{
		func(i int) int { return i }, func(i int) int { return keys - 1 - i },
	} {
		tree := NewCounted()
		for i := range keys {
			tree.Add(key(i))
		}
		full := tree.Bytes()
		if depth := checkShape(t, tree); depth < 3 || tree.Rank(key(keys-7)) != keys-7 {
			t.Fatalf("%d levels, rank %d", depth, tree.Rank(key(keys-7)))
		}
		for i := range keys {
			if order(i)%stays != 0 {
				tree.Remove(key(order(i)))
			}
		}
		if checkShape(t, tree); tree.Bytes() > 2*full/stays {
			t.Errorf("%d bytes of %d are left", tree.Bytes(), full)
		}
		for i := 0; i < keys; i += stays {
			tree.Remove(key(i))
		}
		if depth := checkShape(t, tree); depth != 1 || tree.Bytes() != 0 {
			t.Errorf("an empty tree has %d levels and %d bytes", depth, tree.Bytes())
		}
	}
}

// Walks meet each key that stays once, while writers split and merge the leaves.
func TestWalksBesideWriters(t *testing.T) {
	const keys, writers, stays = 1280, 3, 64
	tree := New()
	var want []string
	for i := 0; i < keys; i += stays {
		tree.Add(key(i))
		want = append(want, string(key(i)))
	}
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			for round := range 2 * testkit.BySize(2, 2, 50) {
				for i := w; i < keys; i += writers {
					if i%stays != 0 {
						tree.change(key(i), 1-round%2*2)
					}
				}
			}
		})
	}
	done := make(chan struct{})
	go func() { wg.Wait(); close(done) }()
	for last := false; !last; {
		select {
		case <-done:
			last = true
		default:
		}
		up, down := collect(tree.Ascend, nil, nil, keys), collect(tree.Descend, nil, nil, keys)
		slices.Reverse(down)
		for _, got := range [][]string{up, down} {
			sorted := slices.IsSorted(got)
			got = slices.DeleteFunc(got, func(k string) bool { return !last && k[1]%stays != 0 })
			if !sorted || !slices.Equal(got, want) {
				<-done
				t.Fatalf("%d keys of %d, sorted: %v", len(got), len(want), sorted)
			}
		}
	}
	checkShape(t, tree)
}

// A writer that has waited for a leaf while it was split goes to the new one.
func TestWriterFollowsASplit(t *testing.T) {
	tree := New()
	old := tree.lockLeaf(nil)
	const writers = 4 * fewKeys
	var wg sync.WaitGroup
	var started atomic.Int32
	for i := range writers {
		wg.Go(func() {
			started.Add(1)
			tree.Add(key(i))
		})
	}
	for started.Load() < writers {
		runtime.Gosched()
	}
	for i := writers; !old.full(); i++ {
		tree.bytes.Add(-int64(cap(old.data)))
		old.add(key(i))
		tree.bytes.Add(int64(cap(old.data)))
	}
	old.mu.Unlock()
	tree.bytes.Add(tree.reshape(nil))
	wg.Wait()
	if got := collect(tree.Ascend, nil, key(writers), writers); len(got) != writers {
		t.Errorf("%d keys of %d", len(got), writers)
	}
	checkShape(t, tree)
}

// FuzzTree reads lines. The first byte of each tells what to do with the rest, which is a key.
func FuzzTree(f *testing.F) {
	f.Add([]byte("\x00a\n\x00ab\n\xfeabc\n\x7fabc\n\x01a\n\xfe\xff\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		m := &model{t: t, tree: NewCounted()}
		var last []byte
		for line := range bytes.SplitSeq(data[:min(len(data), 2000)], []byte("\n")) {
			if len(line) < 2 {
				continue
			}
			key, add := line[1:], line[0]&1 == 0
			m.change(key, add)
			for i := range line[0] >> 1 { // enough keys for splits and merges
				m.change(append(slices.Clip(key), i*37), add)
			}
			m.compare(key, last, 200)
			last = key
		}
		m.check()
	})
}
