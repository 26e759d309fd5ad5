package stage

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// revert is the state of a staged shard whose base has diverged: the base's shard has changes above
// Shard.Base, which the sender's history does not have. See storage.Divergence.
//
// Invariant: the shard is complete only if restored is set. Otherwise the install would remove the
// keys, and nothing would bring back what they held.
type revert struct {
	// keys are all keys that the base's shard has changed above Shard.Base, up to the LSN upTo.
	keys []storage.Key
	upTo cluster.LSN
	// restored is set once a delta has ended, and so has brought the sender's records of the keys.
	restored bool
}

// reverts reports whether the install reverts the base's shard. It does not if the shard has come
// in full after all.
func (sh *Shard) reverts() bool { return sh.revert != nil && sh.onBase() }

// awaitsKeys reports whether the sender's records of the diverged keys have yet to arrive.
func (sh *Shard) awaitsKeys() bool { return sh.reverts() && !sh.revert.restored }

func (sh *Shard) setRestored(restored bool) {
	if sh.revert != nil {
		sh.revert.restored = restored
	}
}

// Diverged returns the keys that the install removes from the base's shard, before it applies what
// was staged. It returns false if the shard is not reverted.
func (sh *Shard) Diverged() ([]storage.Key, bool) {
	if !sh.reverts() {
		return nil, false
	}
	return sh.revert.keys, true
}

// Known returns the LSN up to which the records of the running stream do not count, because the
// shard has them already or they were deleted. In the first delta of a reverted shard all records
// count: those of the diverged keys can have any age.
func (sh *Shard) Known() cluster.LSN {
	if sh.awaitsKeys() {
		return 0
	}
	return sh.End
}

// Kept takes the last change or the horizon of the base's shard, and returns what remains of it
// after the install. A revert leaves nothing above Base.
func (sh *Shard) Kept(lsn cluster.LSN) cluster.LSN {
	if sh.reverts() {
		return min(lsn, sh.Base)
	}
	return lsn
}

// StandsOn reports whether the base's shard, with that last change and generation, is still the one
// on which the staged shard builds.
func (sh *Shard) StandsOn(changed cluster.LSN, generation uint64) bool {
	last := sh.Base
	if sh.reverts() {
		last = sh.revert.upTo
	}
	return changed <= last && generation == sh.Generation
}
