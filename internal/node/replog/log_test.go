package replog

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/logentry"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/property"
	"github.com/hessonite/kv/internal/testing/testseed"
)

const testEpoch = 3

// rec is a record of a key with a value of size bytes that depends on the key.
func rec(key string, size int) record.Record {
	return record.Record{Slot: cluster.KeySlot([]byte(key)), Key: []byte(key),
		Value: bytes.Repeat([]byte{key[len(key)-1]}, size)}
}

func mustAppend(t testing.TB, r *Log, recs ...record.Record) cluster.LSN {
	t.Helper()
	lsn, err := r.Append(testEpoch, recs)
	if err != nil {
		t.Fatal(err)
	}
	return lsn
}

func openRing(limit int64, end, first cluster.LSN) *Log {
	r := New(limit, end, false)
	r.OpenGate(testEpoch, first)
	return r
}

// lsns decodes a run of entries and returns their LSNs.
func lsns(t testing.TB, b []byte) []cluster.LSN {
	t.Helper()
	var out []cluster.LSN
	for len(b) > 0 {
		lsn, _, n, err := logentry.Decode(b, nil)
		if err != nil {
			t.Fatal(err)
		}
		out, b = append(out, lsn), b[n:]
	}
	return out
}

// drain reads everything above a position.
func drain(t testing.TB, r *Log, after cluster.LSN, max int) []cluster.LSN {
	t.Helper()
	var out []cluster.LSN
	for {
		b, last, err := r.Read(after, max, nil)
		if err != nil {
			t.Fatalf("read above %d: %v", after, err)
		}
		if b == nil {
			return out
		}
		got := lsns(t, b)
		if got[len(got)-1] != last {
			t.Fatalf("read above %d says that it ends at %d, it ends at %d",
				after, last, got[len(got)-1])
		}
		if len(got) > 1 && len(b) > max {
			t.Fatalf("read above %d: %d bytes in %d entries, the limit is %d",
				after, len(b), len(got), max)
		}
		out, after = append(out, got...), last
	}
}

func TestRingTrimsWholeChunksAndSaysBehind(t *testing.T) {
	const limit = 64 << 10
	r := openRing(limit, 0, 1)
	for i := range 2000 {
		mustAppend(t, r, rec(fmt.Sprintf("k%d", i), 100))
		if r.Size() > limit {
			t.Fatalf("%d bytes held after %d entries", r.Size(), i+1)
		}
	}
	floor, end := r.Bounds()
	if floor == 0 || end != 2000 {
		t.Fatalf("floor %d, end %d", floor, end)
	}
	if _, _, err := r.Read(floor-1, 1<<20, nil); !errors.Is(err, ErrBehind) {
		t.Fatalf("below the floor: %v", err)
	}
	if got := drain(t, r, floor, 1<<20); len(got) != int(end-floor) {
		t.Fatalf("%d entries above the floor %d", len(got), floor)
	}
}

// A log that lets entries go which its engine has not committed yet has a floor above everything
// that may be read: nobody ever catches up with it.
func TestRingKeepsWhatMayNotBeReadYet(t *testing.T) {
	const limit = 64 << 10
	r := New(limit, 0, true)
	r.OpenGate(testEpoch, 1)
	committed := cluster.LSN(0)
	for range 3 {
		for range 4 * limit / 1000 {
			mustAppend(t, r, rec("k", 1000))
			if floor, shipped := r.Bounds(); shipped != committed || floor > shipped {
				t.Fatalf("entries above %d may be read, up to %d; %d are committed",
					floor, shipped, committed)
			}
		}
		if r.Size() < 4*limit {
			t.Fatalf("only %d bytes are left of those that may not be read", r.Size())
		}
		committed = r.Last()
		r.Ship(committed)
		if size := r.Size(); size > limit {
			t.Fatalf("%d bytes are held when all is committed, the limit is %d", size, limit)
		}
		floor, _ := r.Bounds()
		if got := drain(t, r, floor, 10<<10); len(got) == 0 || got[len(got)-1] != committed {
			t.Fatalf("%d entries can be read, not up to %d", len(got), committed)
		}
	}
}

// A slice that was read stays what it was, however far the log moves on.
func TestRingReadersKeepWhatTheyHold(t *testing.T) {
	r := openRing(32<<10, 0, 1)
	mustAppend(t, r, rec("first", 100))
	held, _, err := r.Read(0, 1<<20, nil)
	if err != nil {
		t.Fatal(err)
	}
	before := bytes.Clone(held)
	for i := range 3000 {
		mustAppend(t, r, rec(fmt.Sprintf("k%d", i), 100))
	}
	if floor, _ := r.Bounds(); floor == 0 {
		t.Fatal("nothing was trimmed")
	}
	if !bytes.Equal(held, before) {
		t.Fatal("what a reader holds has changed")
	}
	if cap(held) != len(held) {
		t.Fatalf("a reader could append to the chunk: %d of %d", len(held), cap(held))
	}
}

func TestRingHoldsAnEntryAboveItsLimit(t *testing.T) {
	r := openRing(8<<10, 0, 1)
	mustAppend(t, r, rec("small", 10))
	mustAppend(t, r, rec("huge", 1<<20))
	if got := drain(t, r, 1, 100); len(got) != 1 || got[0] != 2 {
		t.Fatalf("above 1: %v", got)
	}
	mustAppend(t, r, rec("next", 10))
	if got := drain(t, r, 0, 100); len(got) != 3 {
		t.Fatalf("within the slack: %v", got)
	}
	r.EndSlack(0)
	if got := drain(t, r, 2, 100); len(got) != 1 || got[0] != 3 {
		t.Fatalf("above 2: %v", got)
	}
	if r.Size() > 8<<10 {
		t.Fatalf("%d bytes held once the huge entry is no longer the newest", r.Size())
	}
}

// The first LSN of a term may lie above the log's end: positions in the gap lead to its first
// entry.
func TestRingGapAtFirstLSNOfReign(t *testing.T) {
	r := openRing(1<<20, 0, 1)
	for range 5 {
		mustAppend(t, r, rec("a", 10))
	}
	r.OpenGate(testEpoch, 100)
	// No record bears an LSN of the gap: nobody may be waited for to reach it.
	if _, end := r.Bounds(); end != 5 {
		t.Fatalf("end %d in the gap", end)
	}
	wake := newLogReader()
	for _, after := range []cluster.LSN{5, 50, 99} { // nothing there yet
		if b, at, err := r.Read(after, 1<<20, wake); b != nil || at != after || err != nil {
			t.Fatalf("above %d: %d bytes, %d, %v", after, len(b), at, err)
		}
	}
	if lsn := mustAppend(t, r, rec("b", 10)); lsn != 100 {
		t.Fatalf("first LSN of the term is %d", lsn)
	}
	<-wake.Wake
	for _, after := range []cluster.LSN{5, 50, 99} {
		if got := drain(t, r, after, 1<<20); len(got) != 1 || got[0] != 100 {
			t.Fatalf("above %d: %v", after, got)
		}
	}
	if got := drain(t, r, 3, 1<<20); len(got) != 3 || got[2] != 100 {
		t.Fatalf("above 3: %v", got)
	}
	r.OpenGate(testEpoch, 50) // never goes back
	if _, end := r.Bounds(); end != 100 {
		t.Fatalf("end %d after a lower first LSN", end)
	}
}

func TestRingGate(t *testing.T) {
	r := New(1<<20, 7, false)
	if _, err := r.Append(testEpoch, []record.Record{rec("a", 1)}); !errors.Is(err, ErrGateClosed) {
		t.Fatalf("append before the gate opened: %v", err)
	}
	r.OpenGate(testEpoch, 8)
	mustAppend(t, r, rec("a", 1))
	if _, err := r.Append(testEpoch+1, []record.Record{rec("a",
		1)}); !errors.Is(err, ErrGateClosed) {
		t.Fatalf("append by another epoch: %v", err)
	}
	if end := r.CloseGate(); end != 8 {
		t.Fatalf("closed at %d", end)
	}
	if _, err := r.Append(testEpoch, []record.Record{rec("a", 1)}); !errors.Is(err, ErrGateClosed) {
		t.Fatalf("append after the gate closed: %v", err)
	}
}

func TestRingRestart(t *testing.T) {
	r := openRing(1<<20, 0, 1)
	mustAppend(t, r, rec("a", 10))
	wake := newLogReader()
	if b, _, err := r.Read(1, 1, wake); b != nil || err != nil {
		t.Fatal(b, err)
	}
	r.Restart(500)
	<-wake.Wake // whoever waited looks again
	if _, _, err := r.Read(1, 1, nil); !errors.Is(err, ErrBehind) {
		t.Fatalf("below the new start: %v", err)
	}
	if floor, end := r.Bounds(); floor != 500 || end != 500 || r.Size() != 0 {
		t.Fatalf("floor %d, end %d, %d bytes", floor, end, r.Size())
	}
	if lsn := mustAppend(t, r, rec("b", 10)); lsn != 501 {
		t.Fatalf("LSN %d after a restart at 500", lsn)
	}
	if got := drain(t, r, 500, 1); len(got) != 1 {
		t.Fatalf("%v", got)
	}
}

func newLogReader() *Reader { return &Reader{Wake: make(chan struct{}, 1)} }

// An idle log is looked at again with every beat: that must not cost memory, and a reader that went
// away must not be kept.
func TestRingWaitsOnceForEachReader(t *testing.T) {
	r := openRing(1<<20, 0, 1)
	a, b := newLogReader(), newLogReader()
	for range 1000 {
		_, _, _ = r.Read(0, 1, a)
		_, _, _ = r.Read(0, 1, b)
	}
	if len(r.waiting) != 2 {
		t.Fatalf("%d waiting entries of two readers", len(r.waiting))
	}
	r.Forget(a)
	r.Forget(a)
	if len(r.waiting) != 1 {
		t.Fatalf("%d waiting entries of one reader", len(r.waiting))
	}
	mustAppend(t, r, rec("x", 1))
	<-b.Wake
	if len(a.Wake) != 0 || len(r.waiting) != 0 {
		t.Fatal("a reader that went away was woken")
	}
}

func TestRingDistance(t *testing.T) {
	r := openRing(64<<10, 0, 1)
	var total int64
	for i := range 100 {
		k := rec(fmt.Sprintf("k%02d", i), 100)
		total += int64(logentry.HeaderSize + k.Size())
		mustAppend(t, r, k)
	}
	if got := r.Distance(0); got != total {
		t.Fatalf("distance from the start %d, the log has %d bytes", got, total)
	}
	if got := r.Distance(100); got != 0 {
		t.Fatalf("distance from the end %d", got)
	}
	if got := r.Distance(1000); got != 0 {
		t.Fatalf("distance from beyond the end %d", got)
	}
	last := total + 1
	for after := range cluster.LSN(100) {
		got := r.Distance(after)
		exact := total * int64(100-after) / 100
		if got > last || got < exact-200 || got > exact+200 {
			t.Fatalf("distance above %d is %d, exactly it is %d", after, got, exact)
		}
		last = got
	}
}

// Readers see whole entries in order while the log is written and trimmed.
func TestRingConcurrentAppendAndRead(t *testing.T) {
	const n = 5000
	r := openRing(128<<10, 0, 1)
	var wg sync.WaitGroup
	for reader := range 3 {
		wg.Go(func() {
			wake := newLogReader()
			at := cluster.LSN(0)
			for at < n {
				b, last, err := r.Read(at, 1000*(reader+1), wake)
				if errors.Is(err, ErrBehind) {
					at, _ = r.Bounds()
					continue
				}
				if b == nil {
					<-wake.Wake
					continue
				}
				for len(b) > 0 {
					lsn, recs, size, err := logentry.Decode(b, nil)
					if err != nil || lsn != at+1 || string(recs[0].Key) != fmt.Sprintf("k%d", lsn) {
						t.Errorf("after %d: LSN %d, %v", at, lsn, err)
						return
					}
					at, b = lsn, b[size:]
				}
				if at != last {
					t.Errorf("read says that it ends at %d, it ends at %d", last, at)
					return
				}
			}
		})
	}
	for i := range n {
		mustAppend(t, r, rec(fmt.Sprintf("k%d", i+1), i%300))
		r.Distance(cluster.LSN(i / 2))
	}
	wg.Wait()
}

// TestRingAgainstSlice holds the log against a plain list of entries.
func TestRingAgainstSlice(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		limit := rapid.Int64Range(1<<10, 64<<10).Draw(t, "limit")
		r := New(limit, 0, false)
		r.OpenGate(testEpoch, 1)
		type entry struct {
			lsn  cluster.LSN
			data []byte
		}
		var model []entry
		end, next := cluster.LSN(0), cluster.LSN(1)
		put := func(lsn cluster.LSN, recs []record.Record) []byte {
			var o Log
			o.limit, o.end = 1<<30, lsn-1
			o.OpenGate(testEpoch, lsn)
			if _, err := o.Append(testEpoch, recs); err != nil {
				t.Fatal(err)
			}
			return o.chunks[0].buf
		}
		draw := func() []record.Record {
			var recs []record.Record
			for i := range rapid.IntRange(1, 4).Draw(t, "records") {
				recs = append(recs, rec(fmt.Sprintf("k%d",
					i), rapid.IntRange(0, 3000).Draw(t, "size")))
			}
			return recs
		}
		t.Repeat(map[string]func(*rapid.T){
			"append": func(t *rapid.T) {
				recs := draw()
				lsn, err := r.Append(testEpoch, recs)
				if want := max(end+1, next); err != nil || lsn != want {
					t.Fatalf("append: %d, %v; want %d", lsn, err, want)
				}
				end = lsn
				model = append(model, entry{lsn, put(lsn, recs)})
			},
			"copy": func(t *rapid.T) {
				var body []byte
				first := end + 1
				for range rapid.IntRange(1, 5).Draw(t, "entries") {
					end++
					b := put(end, draw())
					model, body = append(model, entry{end, b}), append(body, b...)
				}
				r.CopyEntries(body, first, end)
			},
			"term with a gap": func(t *rapid.T) {
				next = end + 1 + cluster.LSN(rapid.IntRange(0, 20).Draw(t, "gap"))
				r.OpenGate(testEpoch, next)
			},
			"restart": func(t *rapid.T) {
				if rapid.IntRange(0, 9).Draw(t, "seldom") == 0 {
					end += cluster.LSN(rapid.IntRange(0, 20).Draw(t, "jump"))
					r.Restart(end)
					model = nil
				}
			},
			"": func(t *rapid.T) {
				floor, got := r.Bounds()
				if got != end {
					t.Fatalf("end %d, want %d", got, end)
				}
				if r.Size() > limit && len(r.chunks) > 1 {
					t.Fatalf("%d bytes in %d chunks, the limit is %d",
						r.Size(), len(r.chunks), limit)
				}
				after := cluster.LSN(rapid.Uint64Range(0, uint64(end)+2).Draw(t, "after"))
				b, last, err := r.Read(after, rapid.IntRange(1, 10000).Draw(t, "max"), nil)
				if after < floor {
					if !errors.Is(err, ErrBehind) {
						t.Fatalf("above %d, floor %d: %v", after, floor, err)
					}
					return
				}
				if err != nil {
					t.Fatalf("above %d, floor %d: %v", after, floor, err)
				}
				i := 0
				for i < len(model) && model[i].lsn <= after {
					i++
				}
				if (b == nil) != (i == len(model)) {
					t.Fatalf("above %d: %d bytes, but %d entries", after, len(b), len(model)-i)
				}
				for ; len(b) > 0; i++ {
					if i == len(model) || !bytes.HasPrefix(b, model[i].data) {
						t.Fatalf("above %d: entry %d differs", after, i)
					}
					if b = b[len(model[i].data):]; len(b) == 0 && model[i].lsn != last {
						t.Fatalf("above %d: it ends at %d, it says %d", after, model[i].lsn, last)
					}
				}
			},
		})
	})
}

func TestDecodeEntryRefuses(t *testing.T) {
	r := openRing(1<<20, 41, 42)
	mustAppend(t, r, rec("a", 10), rec("b",
		0), record.Record{Slot: cluster.KeySlot([]byte("c")), Key: []byte("c"), Tombstone: true})
	good, _, err := r.Read(41, 1<<20, nil)
	if err != nil {
		t.Fatal(err)
	}
	lsn, recs, n, err := logentry.Decode(good, nil)
	if err != nil || lsn != 42 || len(recs) != 3 || n != len(good) || !recs[2].Tombstone {
		t.Fatalf("%d, %d records, %d bytes, %v", lsn, len(recs), n, err)
	}
	for i := range good {
		if _, _, _, err := logentry.Decode(good[:i], nil); !errors.Is(err, logentry.ErrCorrupt) {
			t.Fatalf("cut at %d: %v", i, err)
		}
	}
	for name, change := range map[string]func([]byte){
		"too short":         func(b []byte) { b[0]-- },
		"too long":          func(b []byte) { b[0]++ },
		"no records":        func(b []byte) { b[4] = 0 },
		"fewer records":     func(b []byte) { b[4] = 2 },
		"more records":      func(b []byte) { b[4] = 4 },
		"millions":          func(b []byte) { b[7] = 0xff },
		"LSN of the entry":  func(b []byte) { b[8]++ },
		"LSN of a record":   func(b []byte) { b[logentry.HeaderSize+8]++ },
		"slot of a record":  func(b []byte) { b[logentry.HeaderSize]++ },
		"key of a record":   func(b []byte) { b[logentry.HeaderSize+record.HeaderSize]++ },
		"empty key":         func(b []byte) { b[logentry.HeaderSize+2] = 0 },
		"size of the entry": func(b []byte) { b[3] = 0x7f },
	} {
		b := bytes.Clone(good)
		change(b)
		if _, _, _, err := logentry.Decode(b, nil); !errors.Is(err, logentry.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestRingUsesChunksAgain: what nobody was given is written over, and what somebody was given
// never, however long he keeps it.
func TestRingUsesChunksAgain(t *testing.T) {
	r := New(16*chunkSize, 0, false)
	r.OpenGate(testEpoch, 1)
	seed := testseed.For(t)
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	var kept, want [][]byte
	seen := map[*byte]bool{} // the memory of all chunks that there were; none of it is collected
	reused := 0
	for lsn := cluster.LSN(0); len(kept) < 40 || reused < 40; {
		var err error
		if lsn, err = r.Append(testEpoch, []record.Record{rec(fmt.Sprint(lsn),
			random.IntN(4000))}); err != nil {
			t.Fatal(err)
		}
		if c := r.chunks[len(r.chunks)-1]; c.marks[0].lsn == lsn { // it is new
			if at := &c.buf[0]; seen[at] {
				reused++
			} else {
				seen[at] = true
			}
		}
		if random.IntN(2000) == 0 {
			after, _ := r.Bounds()
			b, _, err := r.Read(after+cluster.LSN(random.Int64N(int64(lsn-after))), 10000, nil)
			if err != nil {
				t.Fatal(err)
			}
			kept, want = append(kept, b), append(want, bytes.Clone(b))
		}
		if lsn > 1e6 {
			t.Fatalf("after %d entries %d chunks were used again", lsn, reused)
		}
	}
	for i := range kept {
		if !bytes.Equal(kept[i], want[i]) {
			t.Fatalf("what was read %d reads ago is not what it was", len(kept)-i)
		}
	}
}

func TestEntryWithAnID(t *testing.T) {
	r, id := openRing(1<<20, 41, 42), record.WriteID{Sender: 7, Number: 1}
	if _, err := r.AppendTagged(testEpoch, []record.Record{rec("a", 3)}, Tag{ID: id}); err != nil {
		t.Fatal(err)
	}
	if lsn, _ := r.Find(id, 41); lsn != 42 {
		t.Errorf("the ID is found at %d", lsn)
	}
	b, _, _ := r.Read(41, 1<<20, nil)
	head := []byte{52, 0, 0, 0, 1, 0, 0, 0x80, 42, 0, 0, 0, 0, 0, 0, 0,
		7, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0}
	if _, recs, _, err := logentry.Decode(b, nil); err != nil || len(recs) != 1 ||
		!bytes.HasPrefix(b, head) {
		t.Errorf("%x is read as %v, %v", b, recs, err)
	}
	for size := range len(head) {
		b := append([]byte{byte(size)}, b[1:]...)
		if _, _, _, err := logentry.Decode(b, nil); !errors.Is(err, logentry.ErrCorrupt) {
			t.Errorf("an entry of %d bytes: %v", size, err)
		}
	}
}

func TestLockedGateOpensOnlyAfterRestart(t *testing.T) {
	r, recs := New(1<<20, 0, false), []record.Record{{Key: []byte("k")}}
	r.LockGate()
	r.OpenGate(1, 1)
	if _, err := r.Append(1, recs); err != ErrGateClosed {
		t.Errorf("while it is locked: %v", err)
	}
	r.Restart(0)
	r.OpenGate(1, 1)
	if _, err := r.Append(1, recs); err != nil {
		t.Errorf("after Restart: %v", err)
	}
}
