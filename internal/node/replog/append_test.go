package replog

import (
	"bytes"
	"fmt"
	"sync"
	"testing"
	"unsafe"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/logentry"
	"github.com/hessonite/kv/internal/storage/record"
)

func TestRingFillsLinesOfTheCache(t *testing.T) {
	var r Log
	size, second := unsafe.Sizeof(r), unsafe.Offsetof(r.chunks)
	if unsafe.Sizeof(uintptr(0)) == 8 && (size != 4*64 || second != 64) {
		t.Errorf("a Log has %d bytes, and what appends change ends at %d", size, second)
	}
}

// Readers get only whole entries, although writers copy large ones outside the lock.
func TestRingReadersWaitForLargeEntries(t *testing.T) {
	const writers, each = 4, 150
	r := openRing(1<<30, 0, 1)
	var all sync.WaitGroup
	defer all.Wait()
	for w := range writers {
		all.Go(func() {
			size := []int{100, largeEntry, 20 << 10, chunkSize}[w]
			for i := range each {
				recs := []record.Record{rec(fmt.Sprint(i), size)}
				if _, err := r.Append(testEpoch, recs); err != nil {
					t.Error(err)
				}
			}
		})
	}
	for at := cluster.LSN(0); at < writers*each; {
		b, _, err := r.Read(at, 1<<20, nil)
		for err == nil && len(b) > 0 {
			var recs []record.Record
			var size int
			if at, recs, size, err = logentry.Decode(b, nil); err != nil {
				break
			}
			got := recs[0]
			if !bytes.Equal(got.Value, rec(string(got.Key), len(got.Value)).Value) {
				t.Fatalf("entry %d is not complete", at)
			}
			b = b[size:]
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// A writer that is held up while it copies stops no other writer, and overwrites none of theirs.
func TestRingGoesOnBesideASlowCopy(t *testing.T) {
	r := openRing(8*chunkSize, 0, 1)
	large := rec("k", 10<<10)
	for r.Size() < 7*chunkSize {
		mustAppend(t, r, large)
	}
	slow := []record.Record{rec("s", 10<<10)}
	p, err := r.place(testEpoch, slow, logentry.HeaderSize+slow[0].Size(), Tag{})
	if err != nil {
		t.Fatal(err)
	}
	own := r.chunks[len(r.chunks)-1]
	for range 1000 {
		mustAppend(t, r, large)
		if own.prev >= p.lsn || len(own.buf) == 0 {
			t.Fatal("the chunk is used again while a writer copies into it")
		}
	}
	if floor, _ := r.Bounds(); floor < p.lsn {
		t.Fatal("the entry has not left the log")
	}
}

// BenchmarkLogLock measures for how long one write holds the log's lock, and the whole append.
func BenchmarkLogLock(b *testing.B) {
	for _, size := range []int{100, 900, 4 << 10, 64 << 10} {
		recs := []record.Record{rec("key-0000000000001", size)}
		b.Run(fmt.Sprintf("%d/locked", size), func(b *testing.B) {
			r := openRing(16<<20, 0, 1)
			for b.Loop() {
				if p, _ := r.place(testEpoch, recs, logentry.HeaderSize+recs[0].Size(),
					Tag{}); p.fill != nil {
					p.fill.mu.Unlock()
				}
			}
		})
		b.Run(fmt.Sprintf("%d/append", size), func(b *testing.B) {
			r := openRing(16<<20, 0, 1)
			for b.Loop() {
				_, _ = r.Append(testEpoch, recs)
			}
		})
	}
}
