package backup

import (
	"slices"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/storage/record"
)

// A queue deletes so many keys that the store soon drops their tombstones. But a deletion matters
// to an incremental backup only if the backup before it has the key. So a node notes the keys of
// the backups that it writes in a filter. Before the store drops tombstones, the node collects
// those whose keys are in the filter.
//
// To collect them, it asks the store for its oldest tombstones since it last did so. That fails if
// a tombstone has gone in any other way, or if the history has changed. The node then forgets all,
// as it does when it restarts, and the next backup that would have needed the tombstones is a full
// one. So nothing here depends on when or why an engine drops a tombstone.

const (
	// maxBases bounds the number of backups that a node remembers.
	maxBases = 1000
	// collectStep is about how many bytes of tombstones one collection looks at.
	collectStep = 256 << 10
	// collectedShare: the collected tombstones are in memory. So where the store's limit grows
	// with the data, they get only one part in so many of it.
	collectedShare = 4
)

// remembered is what a node knows of its earlier backups. For each of the bases it holds that
//
//   - keys has all keys of that backup, and
//   - tombstones has the last deletion of each such key between the base and upTo.
type remembered struct {
	bases []cluster.Version
	keys  *keyFilter
	upTo  cluster.Version
	// seen is where the store ended at the last collection. A key that was set again up to there
	// had no tombstone to collect. If a sync drops that write, the tombstone is back, but upTo has
	// passed it. So all this holds only while seen is a part of the store's history.
	seen cluster.Version
	// tombstones are encoded, by rising LSN. Their bytes never change, so copies may share them.
	tombstones [cluster.NumShards][]byte
	bytes      int64
	// writing has the LSNs of the future bases that are being written. No collection goes beyond
	// them, or it could pass over a key that the filter has yet to get.
	writing []cluster.LSN
}

// recollection guards what a node remembers.
type recollection struct {
	mu  sync.Mutex  // taken alone
	now *remembered // nil: nothing
}

// reaches reports whether a snapshot has all tombstones that are newer than the collected ones.
func (r *remembered) reaches(b *file) bool {
	return r.upTo.LSN() <= b.sum.LSN && replog.IsPartOf(b.sum.History, r.upTo) &&
		replog.IsPartOf(b.sum.History, r.seen) && b.horizon <= r.upTo.LSN()
}

// remember prepares for a file to become a base. If it returns a filter, the caller adds the keys
// of the file to it. In any case the caller then calls end.
func (svc *Service) remember(b *file, entries int64) (keys *keyFilter, end func(written bool)) {
	// The files that come from the log are those of an archive's cuts. Their keys would soon fill
	// the filter with every job that has waited for some seconds.
	wanted := !b.rescue && !b.fromLog
	all := &svc.earlier
	all.mu.Lock()
	defer all.mu.Unlock()
	r := all.now
	if wanted && b.since.IsZero() && (r == nil || !r.reaches(b) || !r.keys.suits(entries)) {
		r = &remembered{keys: newKeyFilter(entries), upTo: b.sum.Version(),
			seen: b.sum.Version()}
		all.now = r
	}
	if !wanted || r == nil || !r.reaches(b) ||
		!b.since.IsZero() && !slices.Contains(r.bases, b.since) {
		return nil, func(bool) {}
	}
	r.writing = append(r.writing, b.sum.LSN)
	return r.keys, func(written bool) {
		all.mu.Lock()
		defer all.mu.Unlock()
		i := slices.Index(r.writing, b.sum.LSN)
		r.writing = slices.Delete(r.writing, i, i+1)
		if written && !slices.Contains(r.bases, b.sum.Version()) {
			r.bases = append(r.bases, b.sum.Version())
		}
		if len(r.bases) > maxBases { // the first is a full backup, on which many build
			r.bases = slices.Delete(r.bases, 1, 2)
		}
		all.dropIfUseless(r)
	}
}

func (all *recollection) dropIfUseless(r *remembered) {
	if all.now == r && len(r.bases) == 0 && len(r.writing) == 0 {
		all.now = nil
	}
}

// look returns a copy of what is remembered.
func (all *recollection) look() (remembered, bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.now == nil {
		return remembered{}, false
	}
	r := *all.now
	r.bases, r.writing = slices.Clone(r.bases), nil
	return r, true
}

// position returns what is remembered, or nil, how far its collections have come, and how far the
// next one may go.
func (all *recollection) position(
	limit cluster.LSN,
) (r *remembered, from cluster.Version, to cluster.LSN) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if r = all.now; r == nil {
		return nil, from, limit
	}
	return r, r.upTo, r.beforeWriters(limit)
}

// beforeWriters lowers an LSN to that of the oldest base that is being written.
func (r *remembered) beforeWriters(lsn cluster.LSN) cluster.LSN {
	for _, at := range r.writing {
		lsn = min(lsn, at)
	}
	return lsn
}

// Purge is storage.Engine.Purge, but first collects the tombstones that backups need. It holds back
// those that it cannot collect yet, until they take twice the space that they should. One goroutine
// calls Purge and Forget.
func (svc *Service) Purge(limit cluster.LSN, keep int64) error {
	for {
		r, from, to := svc.earlier.position(limit)
		if r == nil || from.LSN() >= limit {
			return svc.engine.Purge(limit, keep)
		}
		if err := svc.engine.Purge(from.LSN(), keep); err != nil {
			return err
		}
		switch s := svc.engine.Stats(); {
		case s.MarkBytes <= keep || s.DiskFull || svc.tasks.Context().Err() != nil:
			return nil
		case svc.collect(r, from, to, max(0, s.MarkBytes-collectStep), keep):
		case s.MarkBytes/2 > keep:
			return svc.engine.Purge(limit, keep)
		default:
			return nil
		}
	}
}

// collect adds to r the oldest tombstones after from whose keys may be in a backup. It goes up to
// the LSN to, or until the store has only rest bytes of others. It reports whether r has changed.
func (svc *Service) collect(
	r *remembered, from cluster.Version, to cluster.LSN, rest, keep int64,
) bool {
	before := svc.engine.Base()
	records, upTo, err := svc.engine.OldestTombstones(from.LSN(), min(to, before.LSN), rest)
	version := before.History.VersionAt(upTo)
	all, after := &svc.earlier, svc.engine.Base()
	all.mu.Lock()
	defer all.mu.Unlock()
	switch {
	case all.now != r:
	case err != nil || before.LSN < from.LSN() || !replog.IsPartOf(before.History, from) ||
		!replog.IsPartOf(after.History, version):
		all.now = nil
	case !replog.IsPartOf(after.History, r.seen) || !after.History.Equal(before.History):
		all.now = nil
	case upTo == from.LSN() || r.beforeWriters(upTo) < upTo:
		return false
	case r.add(records, version) != nil:
		all.now = nil
	default:
		r.seen = after.History.VersionAt(after.LSN)
		r.shrink(max(svc.cfg.TombstoneBytes, keep/collectedShare))
		all.dropIfUseless(r)
	}
	return true
}

func (r *remembered) add(records []byte, upTo cluster.Version) error {
	r.upTo = upTo
	return eachRecord(records, func(t record.Record, encoded []byte) {
		if !isOfOtherGroups(t) && r.keys.mayHave(t.Key) {
			shard := &r.tombstones[t.Slot.Shard()]
			*shard, r.bytes = append(*shard, encoded...), r.bytes+int64(len(encoded))
		}
	})
}

// shrink forgets the oldest bases, until the others need at most so many bytes of tombstones.
func (r *remembered) shrink(bytes int64) {
	for r.bytes > bytes {
		oldest := r.upTo.LSN() - 1
		for _, v := range r.bases {
			oldest = min(oldest, v.LSN())
		}
		r.forget(oldest + 1)
	}
}

// forget forgets the bases below an LSN, and the tombstones that the other bases do not need.
func (r *remembered) forget(below cluster.LSN) {
	r.bases = slices.DeleteFunc(r.bases, func(v cluster.Version) bool { return v.LSN() < below })
	oldest := r.upTo.LSN()
	for _, v := range r.bases {
		oldest = min(oldest, v.LSN())
	}
	for i, rest := range r.tombstones {
		for len(rest) > 0 && record.LSNOf(rest) <= oldest {
			rest = rest[record.SizeOf(rest):]
		}
		if dropped := len(r.tombstones[i]) - len(rest); dropped > 0 {
			r.tombstones[i], r.bytes = append([]byte(nil), rest...), r.bytes-int64(dropped)
		}
	}
}

// Forget forgets the deletions up to an LSN, which are too old to be kept. A backup since an
// earlier one must then be a full one, if any key was deleted in between.
func (svc *Service) Forget(upTo cluster.LSN) {
	all, base := &svc.earlier, svc.engine.Base()
	all.mu.Lock()
	defer all.mu.Unlock()
	r := all.now
	if r == nil {
		return
	}
	r.forget(upTo)
	// No base is left that needs what lies between. So the store may drop it, and leaves no gap.
	if upTo = r.beforeWriters(min(upTo, base.LSN)); upTo > r.upTo.LSN() &&
		replog.IsPartOf(base.History, r.upTo) {
		r.upTo = base.History.VersionAt(upTo)
	}
	all.dropIfUseless(r)
}
