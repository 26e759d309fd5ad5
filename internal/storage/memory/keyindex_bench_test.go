//go:build unix

package memory

import (
	"fmt"
	"math"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// userKey writes a key of 15 bytes. Each user has ten, which share the first 13.
func userKey(buf []byte, i int) []byte {
	buf = append(buf[:0], "user/0000000/00"...)
	buf[14] += byte(i % 10)
	for at, user := 11, i/10; user > 0; at, user = at-1, user/10 {
		buf[at] += byte(user % 10)
	}
	return buf
}

// BenchmarkKeyIndex measures what the index costs and gives. The long size adds ten million keys.
// Give it a count, such as -benchtime 50000x, because the inserts add to the engine.
func BenchmarkKeyIndex(b *testing.B) {
	for _, keys := range []int{100_000, 1_000_000, 10_000_000}[:testkit.BySize(2, 2, 3)] {
		b.Run(fmt.Sprint(keys), func(b *testing.B) {
			x := &indexBench{keys: keys, buf: make([]byte, 15)}
			x.setter = setter{e: New(Options{}), lsn: new(atomic.Uint64)}
			defer x.e.Close()
			for i := range keys {
				x.write(b, userKey(x.buf, i))
			}
			x.writes(b, "without", 'a')
			b.Run("build", x.build)
			indexed := x.e.Keys(b.Context(), storage.Range{}, false, func([]byte) bool {
				return false
			})
			noError(b, indexed)
			x.run(b, "ten", func(b *testing.B, key []byte) { x.scan(b, key[:13], false, 10) })
			x.run(b, "ten reverse", func(b *testing.B, key []byte) {
				x.scan(b, key[:13], true, 10)
			})
			x.run(b, "none", func(b *testing.B, key []byte) {
				x.scan(b, append(key[:13], 'x'), false, 0)
			})
			x.writes(b, "with", 'b')
		})
	}
}

type indexBench struct {
	setter
	keys       int
	buf, arena []byte
	found      []storage.Key
}

// run measures f with random keys of the engine, which f may change.
func (x *indexBench) run(b *testing.B, name string, f func(b *testing.B, key []byte)) {
	b.Run(name, func(b *testing.B) {
		b.ReportAllocs()
		began := cpuTime()
		for b.Loop() {
			f(b, userKey(x.buf, rand.IntN(x.keys)))
		}
		b.ReportMetric(float64(cpuTime()-began)/float64(b.N), "cpu-ns/op")
	})
}

func (x *indexBench) write(b *testing.B, key []byte) {
	if err := x.set(cluster.KeySlot(key), key, key[:8]); err != nil {
		b.Fatal(err)
	}
}

func (x *indexBench) writes(b *testing.B, name string, mark byte) {
	x.run(b, "overwrite "+name, x.write)
	x.run(b, "insert "+name, func(b *testing.B, key []byte) {
		key[12], key[13] = mark, byte(rand.Uint32())
		x.write(b, key)
	})
}

// build builds the index once, whatever b.N is.
func (x *indexBench) build(b *testing.B) {
	x.e.dropIdle(math.MaxInt64)
	before, began := x.e.Stats(), cpuTime()
	x.e.KeepIndex()
	x.e.keys.builder.Wait()
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(cpuTime()-began)/float64(before.Entries), "cpu-ns/key")
	b.ReportMetric(float64(x.e.Held()-before.Bytes)/float64(before.Entries), "B/key")
}

func (x *indexBench) scan(b *testing.B, prefix []byte, reverse bool, want int) {
	x.arena, x.found = x.arena[:0], x.found[:0]
	err := x.e.Keys(b.Context(), storage.PrefixRange(prefix), reverse, func(key []byte) bool {
		x.arena = append(x.arena, key...)
		key = x.arena[len(x.arena)-len(key):]
		x.found = append(x.found, storage.Key{Slot: cluster.KeySlot(key), Key: key})
		return true
	})
	if got, _, _ := x.e.Lookup(x.found, false, 1<<20); err != nil || len(got) != want {
		b.Fatal(len(got), err)
	}
}
