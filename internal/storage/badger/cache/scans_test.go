package cache

import (
	"bytes"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

var (
	key   = []byte("key")
	entry = storage.Entry{Value: []byte("value"), LSN: 1 << 60, ExpiresAt: 1 << 41, Evictable: true}
)

func wantHit(t *testing.T, v ScanView, want bool) {
	t.Helper()
	if e, ok := v.Get(key); ok != want || ok && !reflect.DeepEqual(e, entry) {
		t.Fatalf("Get = %+v, %v; want a hit: %v", e, ok, want)
	}
}

// A reader below a change may neither keep what it has read, nor see what later readers have kept.
func TestReadersBelowAChange(t *testing.T) {
	for name, change := range map[string]func(*Scans){
		"before the first scan": func(c *Scans) { c.Invalidate(key, 2) },
		"of the key":            func(c *Scans) { c.At(1).Put(key, &entry); c.Invalidate(key, 2) },
		"of all keys":           func(c *Scans) { c.At(1).Put(key, &entry); c.InvalidateAll(2) },
	} {
		t.Run(name, func(t *testing.T) {
			var c Scans
			change(&c)
			c.At(1).Put(key, &entry)
			wantHit(t, c.At(2), false)
			c.At(2).Put(key, &entry)
			wantHit(t, c.At(1), false)
			wantHit(t, c.At(3), true)
		})
	}
}

func TestSweepFreesAnIdleCache(t *testing.T) {
	var c Scans
	c.At(1).Put(key, &entry)
	c.Sweep()
	wantHit(t, c.At(1), true)
	c.Sweep()
	c.Sweep()
	if c.Invalidate(key, 2); c.table.Load() != nil {
		t.Error("an idle cache keeps its memory")
	}
}

func TestFullPartAdmitsFewEntries(t *testing.T) {
	var p part
	for i := uint32(0); !p.full; i++ {
		p.put(i, key, &entry, 1)
	}
	before := len(p.index)
	for i := range uint32(10 * admitEvery) {
		p.put(1<<30+i, key, &entry, 1)
	}
	if got := len(p.index) - before; got != 10 {
		t.Errorf("%d of %d entries were admitted, want 10", got, 10*admitEvery)
	}
}

func TestPartIsBounded(t *testing.T) {
	for _, size := range []int{0, 100, maxEntry - 8} {
		var p part
		const n = 3 * maxKeys
		value := func(i uint32) []byte { return bytes.Repeat([]byte{byte(i)}, size) }
		for i := range uint32(n) {
			for range admitEvery {
				p.put(i, fmt.Append(nil, i), &storage.Entry{Value: value(i)}, 1)
			}
		}
		for i := range uint32(n) {
			e, ok := p.get(i, fmt.Append(nil, i), 1)
			if ok && (e.Value == nil || !bytes.Equal(e.Value, value(i))) || !ok && i == n-1 {
				t.Fatalf("entry %d of %d bytes: %+v, %v", i, size, e, ok)
			}
		}
		if _, ok := p.get(n-1, key, 1); ok {
			t.Error("found another key with the same hash")
		}
		for _, c := range p.chunks {
			if cap(c) > chunkSize || len(p.index) > maxKeys {
				t.Fatalf("a chunk of %d bytes, and %d keys", cap(c), len(p.index))
			}
		}
	}
}

// Each transaction changes the key, so a reader may only find the entry of its own sequence number.
func TestReadersBesideAWriter(t *testing.T) {
	var c Scans
	var committed atomic.Uint64
	var wg sync.WaitGroup
	for reader := range 3 {
		wg.Go(func() {
			for i := range 5000 {
				if reader == 0 && i%2 == 0 { // this one is also the writer
					c.Invalidate(key, committed.Load()+1)
					committed.Add(1)
				}
				seq := committed.Load()
				v := c.At(seq)
				if e, ok := v.Get(key); ok && e.LSN != cluster.LSN(seq) {
					t.Errorf("a reader at %d finds the entry of %d", seq, e.LSN)
					return
				}
				v.Put(key, &storage.Entry{LSN: cluster.LSN(seq)})
				if i%500 == 0 {
					c.Sweep()
					c.Sweep()
				}
			}
		})
	}
	wg.Wait()
}
