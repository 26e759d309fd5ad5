package progress

import (
	"bytes"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/journal"
)

func FuzzProgress(f *testing.F) {
	f.Add(Position{9, storage.CommitPoint{Group: cluster.GroupID{1}, Epoch: 2, LSN: 3},
		journal.Start(4, 5)}.append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		p := Decode(b)
		if p.Reached == (journal.Position{}) { // an earlier release has written the file
			b = b[:min(len(b), oldSize)]
		}
		if p != (Position{}) && !bytes.HasPrefix(p.append(nil), b) {
			t.Errorf("%x is read as %+v", b, p)
		}
	})
}

func FuzzSafe(f *testing.F) {
	f.Add(seal(make([]byte, slotSize-4)))
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, writes := decodeSlot(b); (s != Safe{} || writes > 0) && !isSealed(b) {
			t.Errorf("%x is read as %+v", b, s)
		}
	})
}

func TestTornSafePositionLeavesTheOneBefore(t *testing.T) {
	dir := t.TempDir()
	open := func() *SafeFile {
		f, err := OpenSafe(disk.OS{}, dir)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = f.Close() })
		return f
	}
	nth := func(n uint64) Safe {
		return Safe{n, n + 1,
			journal.Position{Generation: 2, Segment: 3, Offset: 4, Sum: 5, LSN: 6}}
	}
	for n := uint64(1); n <= 3; n++ {
		if err := open().Write(nth(n)); err != nil || open().Found != nth(n) {
			t.Fatalf("position %d is read as %+v: %v", n, open().Found, err)
		}
	}
	if _, err := open().file.WriteAt([]byte{0xff}, 20); err != nil || open().Found != nth(2) {
		t.Errorf("after a torn write: %+v, %v", open().Found, err)
	}
}
