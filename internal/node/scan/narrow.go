package scan

import (
	"context"
	"errors"
	"math"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

const (
	// Looking up narrowKeys keys costs less than visiting every slot.
	narrowKeys = 4096
	// A count by slots in memory reads all records. That costs as much as looking up one key in
	// narrowShare.
	narrowShare = 32
	// A count that ends at smallLimit is cheap with the index, however many keys match.
	smallLimit = 64
)

// Narrow reports whether ByKey counts a range at less cost than the engine's Tally. limit is where
// the count may stop. sample is a slot of the count.
func Narrow(
	ctx context.Context, s Store, r storage.Range, limit int, sample cluster.Slot,
) (bool, error) {
	if r.IsAll() {
		return false, nil // the engine's stats have the answer
	}
	if s.Index().State != storage.IndexReady {
		if s.Kind() != cluster.MemoryStore {
			return false, nil
		}
		// An index is not worth building for a range that has much of the store.
		t, err := s.Tally(storage.TallyQuery{
			Range: r, Shard: sample.Shard(), Mask: math.MaxUint64, Limit: math.MaxInt})
		if err != nil || t.Count >= limit || t.Count*cluster.NumShards > mostInMemory(s) {
			return false, err
		}
	}
	if limit <= smallLimit {
		return true, nil
	}
	narrow, err := hasAtMost(ctx, s, r, narrowKeys)
	if err == nil && !narrow && s.Kind() == cluster.MemoryStore {
		narrow, err = hasAtMost(ctx, s, r, mostInMemory(s))
	}
	if errors.Is(err, storage.ErrNoIndex) {
		return false, nil
	}
	return narrow, err
}

func mostInMemory(s Store) int { return max(narrowKeys, int(s.Stats().Entries/narrowShare)) }

// hasAtMost reports whether the index has at most n keys in a range.
func hasAtMost(ctx context.Context, s Store, r storage.Range, n int) (bool, error) {
	err := s.Keys(ctx, r, false, func([]byte) bool {
		n--
		return n >= 0
	})
	return n >= 0, err
}
