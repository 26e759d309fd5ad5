//go:build heavy

package checkpoint_test

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// Cut at, before and behind each boundary: the damage is told where the section begins that is not
// whole.
func TestBackupCutAtEachBoundary(t *testing.T) {
	testkit.Slow(t)
	b := backup(t, 0, 1)
	at := starts(t, b)
	for i, end := range at {
		for _, cut := range []int{end - 1, end, end + 1, end + 9} {
			if cut < 0 || cut >= len(b) {
				continue
			}
			found := at[i]
			if cut < end {
				found = at[i-1]
			}
			if i+1 < len(at) && cut >= at[i+1] {
				found = at[i+1]
			}
			wantDamage(t, b[:cut], found, checkpoint.ErrTruncated)
		}
	}
}

func TestFlippedBitsInABackup(t *testing.T) {
	testkit.Slow(t)
	seed := testseed.For(t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	b := backup(t, 0, seed)
	at := starts(t, b)
	for range 2000 {
		i := rnd.IntN(len(b))
		section, _ := slices.BinarySearch(at, i+1)
		bit := byte(1) << rnd.IntN(8)
		b[i] ^= bit
		sum, err := verifyFile(b)
		b[i] ^= bit
		var fe *checkpoint.FileError
		if !errors.As(err, &fe) || !errors.Is(err, checkpoint.ErrCheckpoint) || fe.Offset != int64(at[section-1]) || fe.Section != section-1 || sum.Complete {
			t.Fatalf("seed %d: byte %d, in section %d at %d: %v", seed, i, section-1, at[section-1], err)
		}
	}
}

func TestMissingRepeatedAndMovedSectionsInABackup(t *testing.T) {
	testkit.Slow(t)
	b := backup(t, 0, 1)
	at := starts(t, b)
	part := func(i int) []byte { return b[at[i]:at[i+1]] }
	for i := range len(at) - 1 {
		missing := slices.Concat(b[:at[i]], b[at[i+1]:])
		wantDamage(t, missing, at[i], checkpoint.ErrOrder, checkpoint.ErrTruncated)
		wantDamage(t, slices.Concat(b[:at[i+1]], part(i), b[at[i+1]:]), at[i+1], checkpoint.ErrOrder, checkpoint.ErrCorrupt)
		if i+2 < len(at) {
			moved := slices.Concat(b[:at[i]], part(i+1), part(i), b[at[i+2]:])
			wantDamage(t, moved, at[i], checkpoint.ErrOrder)
		}
	}
}
