package stage

import (
	"fmt"
	"math"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// Store tells how far the shards of a staging store have come together. It has no lock. The engine
// that uses it decides which methods may run at the same time.
type Store struct {
	History cluster.History
	Shards  [cluster.NumShards]*Shard
	// Level, if not zero, is the LSN of every shard. It is set when the log has brought all shards
	// to the same LSN. From then on, a log record only changes Level. Spread copies it to the
	// shards before their own figures are used again.
	Level cluster.LSN
}

// Common returns the LSN up to which the base and the store's history are the same.
func (s *Store) Common(b storage.Base) cluster.LSN {
	return min(b.LSN, s.History.Common(b.History, math.MaxUint64, b.LSN))
}

// Ground sets where the shards start that go on top of the base's shards: at the LSN up to which
// the base and the store's history are the same. at returns the LSN of the last change of a base's
// shard, and the shard's generation. A shard that has changed above that LSN must take a delta, and
// diverged must list its keys.
func (s *Store) Ground(
	b storage.Base, diverged *storage.Divergence,
	at func(cluster.Shard) (changed cluster.LSN, generation uint64),
) error {
	f := s.Common(b)
	for _, sh := range s.Shards {
		if !sh.onBase() {
			continue
		}
		changed, generation := at(sh.Number)
		if keys, ok := diverged.Of(sh.Number, f); ok && sh.Kind == storage.StageDelta {
			sh.revert = &revert{keys: keys, upTo: changed}
		} else if changed > f {
			return fmt.Errorf("%w: shard %d of the base changed at %d, the histories part at %d; "+
				"it must be sent in full", storage.ErrIncomplete, sh.Number, changed, f)
		}
		sh.Base, sh.Generation = f, generation
		if sh.End == 0 {
			sh.End = f
		}
		if sh.Complete {
			sh.LSN = max(sh.LSN, sh.End)
		}
	}
	return nil
}

// Spread copies Level to the shards.
func (s *Store) Spread() {
	if s.Level == 0 {
		return
	}
	for _, sh := range s.Shards {
		sh.LSN, sh.End = s.Level, s.Level
	}
	s.Level = 0
}

// Log must be called before the log record at lsn is applied. known reports that all shards have it
// already. An error means that a shard is not complete, and so cannot take the log.
func (s *Store) Log(lsn cluster.LSN) (known bool, err error) {
	if s.Level != 0 {
		return lsn <= s.Level, nil
	}
	return false, s.Complete()
}

// Complete returns an error if a shard is not complete.
func (s *Store) Complete() error {
	for _, sh := range s.Shards {
		if !sh.Complete {
			return fmt.Errorf("%w: shard %d is not complete", storage.ErrIncomplete, sh.Number)
		}
	}
	return nil
}

// Lacks reports whether a shard lacks the log record at lsn. The caller has called Log for it.
func (s *Store) Lacks(shard cluster.Shard, lsn cluster.LSN) bool {
	return s.Level != 0 || lsn > s.Shards[shard].LSN
}

// Raise notes that the log record at lsn was applied. Every shard is then at this LSN at least.
func (s *Store) Raise(lsn cluster.LSN) {
	if s.Level != 0 || lsn >= s.Target() {
		s.Level = max(s.Level, lsn)
		return
	}
	for _, sh := range s.Shards {
		sh.LSN = max(sh.LSN, lsn)
		sh.End = sh.LSN
	}
}

// Position implements the method of storage.Staging.
func (s *Store) Position(shard cluster.Shard) storage.StagePosition {
	sh := s.Shards[shard]
	p := storage.StagePosition{Kind: sh.Kind, LSN: sh.LSN, Complete: sh.Complete}
	if s.Level != 0 {
		p.LSN = s.Level
	}
	if sh.Full {
		p.Kind = storage.StageFull
	}
	if !sh.Complete {
		p.Token = sh.Token
	}
	return p
}

// Start implements the method of storage.Staging.
func (s *Store) Start() cluster.LSN {
	if s.Level != 0 {
		return s.Level
	}
	low := s.Shards[0].LSN
	for _, sh := range s.Shards {
		low = min(low, sh.LSN)
	}
	return low
}

// Target implements the method of storage.Staging.
func (s *Store) Target() cluster.LSN {
	high := s.Level
	for _, sh := range s.Shards {
		high = max(high, sh.LSN)
	}
	return high
}

// Rehistory replaces the store's history by h. It drops a shard, which is then incomplete, in two
// cases:
//
//   - The shard is above the LSN at which h and the old history part.
//   - The shard goes on top of the base's shard, and h and the base's history part too early for
//     that: below the LSN on which the shard builds, or below the last change of the base's shard.
//
// A shard that only takes the log falls back to the base's shard, and stays complete, unless the
// base's shard has changed since h and the base's history parted.
//
// A list of diverged keys is right only for the LSN at which the histories parted when it was made.
// If that has moved, the error is ErrSpoiled.
//
// changed holds the LSN of the last change of each of the base's shards. content returns what a
// shard holds.
func (s *Store) Rehistory(
	h cluster.History, b storage.Base, changed storage.ShardLSNs, content func(cluster.Shard) Content,
) error {
	s.Spread()
	end := h.Common(s.History, math.MaxUint64, s.Target())
	s.History = h
	f := s.Common(b)
	for i, sh := range s.Shards {
		onBase := sh.onBase()
		if sh.reverts() && sh.Base != f {
			return fmt.Errorf("%w: shard %d is reverted to %d, but the histories now part at %d",
				storage.ErrSpoiled, i, sh.Base, f)
		}
		if sh.LSN <= end && (!onBase || sh.Kept(changed[i]) <= f && sh.Base <= f) {
			continue
		}
		if err := sh.Drop(content(sh.Number)); err != nil {
			// The shard may still hold records of the former history, under the new one's name.
			return fmt.Errorf("%w: drop shard %d: %w", storage.ErrSpoiled, i, err)
		}
		if !onBase {
			continue
		}
		sh.Base, sh.End = min(sh.Base, f), min(sh.Base, f)
		if sh.Kind == storage.StageLog && changed[i] <= f {
			sh.Complete, sh.LSN = true, sh.Base
		}
	}
	return nil
}
