//go:build heavy

package journal

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// TestDamageAnywhere changes each byte of each segment, cuts each segment at each length, and
// removes each. Before the safe position that shortens the tail. Behind it the witness notices.
func TestDamageAnywhere(t *testing.T) {
	testkit.Slow(t)
	const last = 12
	dir := t.TempDir()
	j := open(t, dir, Start(1, 0), small)
	safe := appendUpTo(t, j, 7)
	end := appendUpTo(t, j, last)
	sound := map[string][]byte{}
	for number := range end.Segment {
		b, err := os.ReadFile(j.path(number + 1))
		check(t, err)
		sound[j.path(number+1)] = b
	}
	try := func(what string, number uint64, harmless bool, damage func([]byte) []byte) {
		check(t, os.RemoveAll(dir))
		check(t, os.Mkdir(dir, 0o700))
		for path, b := range sound {
			check(t, os.WriteFile(path, b, 0o600))
		}
		change(t, j.path(number), damage)
		before, _ := os.ReadDir(dir)
		o := small
		o.Reached = j.End()
		got, err := Open(dir, safe, o)
		after, _ := os.ReadDir(dir)
		if harmless && err != nil ||
			!harmless && (!errors.Is(err, storage.ErrDamaged) || len(after) != len(before)) {
			t.Fatalf("segment %d %s: Open leaves %d files of %d: %v",
				number, what, len(after), len(before), err)
		}
		if !harmless {
			got, err = Open(dir, safe, small)
			check(t, err)
		}
		defer got.Close()
		if _, err := read(t, got, got.Floor()); err != nil && !errors.Is(err, storage.ErrDamaged) {
			t.Fatalf("segment %d %s: the tail: %v", number, what, err)
		}
		if got.Floor() == 0 && harmless || got.Floor() > safe.LSN {
			t.Fatalf("segment %d %s: the floor is %d", number, what, got.Floor())
		}
		appendUpTo(t, got, last+1)
		expectRuns(t, got, got.Floor(), last+1)
	}
	for number := uint64(1); number <= end.Segment; number++ {
		inTail := number < safe.Segment
		try("is gone", number, inTail, func([]byte) []byte { return nil })
		for i := range len(sound[j.path(number)]) {
			harmless := inTail || number == safe.Segment && int64(i) < safe.Offset
			try(fmt.Sprint("differs at ", i), number, harmless,
				func(b []byte) []byte { b[i] ^= 1 << (i % 8); return b })
			try(fmt.Sprint("ends at ", i), number, inTail, func(b []byte) []byte { return b[:i] })
		}
	}
}
