package journal

import (
	"bytes"
	"errors"
	"hash/crc32"
	"os"
	"testing"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/crypt"
)

func withKey(t testing.TB, n byte) Options {
	o := small
	var err error
	o.Key, err = crypt.New(bytes.Repeat([]byte{n}, crypt.KeySize))
	check(t, err)
	return o
}

func readSegment(t *testing.T, j *Journal, number uint64) []byte {
	b, err := os.ReadFile(j.path(number))
	check(t, err)
	return b
}

// Another key does not look like the journal's end, which would remove all that follows.
func TestSealedJournalNeedsItsKey(t *testing.T) {
	dir := t.TempDir()
	j := open(t, dir, Start(1, 0), withKey(t, 1))
	appendUpTo(t, j, 10)
	if bytes.Contains(readSegment(t, j, 2), []byte("the entries")) {
		t.Error("the entries can be read")
	}
	for _, o := range []Options{small, withKey(t, 2)} {
		if _, err := Open(dir, Start(1, 0), o); !errors.Is(err, storage.ErrDamaged) {
			t.Errorf("Open: %v", err)
		}
	}
	expectRuns(t, open(t, dir, Start(1, 0), withKey(t, 1)), 0, 10)
}

// After a crash, a segment's name and offsets are used again, perhaps for the same run.
func TestNoNonceComesBack(t *testing.T) {
	dir, seen := t.TempDir(), map[string]bool{}
	for range 3 {
		j := open(t, dir, Start(1, 0), withKey(t, 1))
		appendUpTo(t, j, 1)
		seen[string(readSegment(t, j, 1)[headerSize+frameSize:][:12])] = true
		check(t, os.Truncate(j.path(1), 5))
	}
	if len(seen) != 3 {
		t.Errorf("three frames have %d nonces", len(seen))
	}
}

// A torn frame ends the journal. One that was changed together with its checksum is damage.
func TestChangedFrameIsNotReplayed(t *testing.T) {
	o := withKey(t, 1)
	for _, at := range []int{8 + 7, frameSize - 1, frameSize, frameSize + 20} {
		dir := t.TempDir()
		j := open(t, dir, Start(1, 0), o)
		before := appendUpTo(t, j, 1)
		appendUpTo(t, j, 2)
		change(t, j.path(1), func(b []byte) []byte { b[int(before.Offset)+at]++; return b })
		expectRuns(t, open(t, dir, Start(1, 0), o), 0, 1)
		change(t, j.path(1), func(b []byte) []byte {
			frame := b[before.Offset:]
			le.PutUint32(frame, crc32.Update(before.Sum, castagnoli, frame[4:]))
			return b
		})
		if _, err := Open(dir, Start(1, 0), o); !errors.Is(err, crypt.ErrForged) ||
			!errors.Is(err, storage.ErrDamaged) {
			t.Errorf("byte %d: %v", at, err)
		}
	}
}

// FuzzSealedFrame: any bytes behind a right checksum.
func FuzzSealedFrame(f *testing.F) {
	f.Add([]byte{})
	f.Add(make([]byte, crypt.Overhead))
	f.Add(make([]byte, 100))
	o := withKey(f, 1)
	f.Fuzz(func(t *testing.T, entries []byte) {
		dir := t.TempDir()
		b, h := appendHeader(nil, Start(1, 0), 0, o.Key)
		b, _ = appendFrame(b, h.start, Run{Entries: entries, Last: 1}, nil)
		check(t, os.WriteFile((&Journal{dir: dir, generation: 1}).path(1), b, 0o600))
		j, err := Open(dir, Start(1, 0), o)
		if err == nil {
			expectRuns(t, j, 0, 0)
			check(t, j.Close())
		} else if !errors.Is(err, storage.ErrDamaged) {
			t.Fatal(err)
		}
	})
}
