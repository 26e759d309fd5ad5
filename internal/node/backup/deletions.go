package backup

import (
	"context"
	"io"
	"slices"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/storage"
)

// A queue deletes so many keys that the store soon drops their tombstones. But a deletion matters
// to an incremental backup only if the backup before it has the key. So a node notes the keys of
// the backups that it writes in a filter. Before the store drops tombstones, the node collects
// those whose keys are in the filter.
//
// To collect them, it reads an ordinary incremental snapshot since it last did so. That fails if a
// tombstone has gone in any other way, or if the history has changed. The node then forgets all, as
// it does when it restarts, and the next backup that would have needed the tombstones is a full
// one. So nothing here depends on when or why an engine drops a tombstone.

// maxBases bounds the number of backups that a node remembers.
const maxBases = 1000

// remembered is what a node knows of its earlier backups. For each of the bases it holds that
//
//   - keys has all keys of that backup, and
//   - batches has the last deletion of each such key between the base and upTo.
type remembered struct {
	bases   []cluster.Version
	keys    *keyFilter
	upTo    cluster.Version
	batches []*batch // the oldest first

	// A collection and the writing of a future base exclude each other. Otherwise the collection
	// could pass over a key that the filter has yet to get.
	writers    int
	collecting bool
}

// batch is the result of one collection. It does not change.
type batch struct {
	upTo       cluster.LSN
	tombstones [cluster.NumShards][]byte // encoded
	bytes      int64
}

// batchOverhead is about the size of an empty batch.
const batchOverhead = 24 * cluster.NumShards

// recollection guards what a node remembers.
type recollection struct {
	mu  sync.Mutex  // taken alone
	now *remembered // nil: nothing
}

// reaches reports whether a snapshot has all tombstones that are newer than the collected ones.
func (r *remembered) reaches(b *file) bool {
	return r.upTo.LSN() <= b.sum.LSN && replog.IsPartOf(b.sum.History, r.upTo) &&
		b.horizon <= r.upTo.LSN()
}

// remember prepares for a file to become a base. If it returns a filter, the caller adds the keys
// of the file to it. In any case the caller then calls end.
func (svc *Service) remember(b *file, entries int64) (keys *keyFilter, end func(written bool)) {
	// The files that come from the log are those of an archive's cuts. Their keys would soon fill
	// the filter with every job that has waited for some seconds.
	wanted := !b.rescue && !b.fromLog && feature.ExactBackups.OpenAt(svc.coord.View().Level)
	all := &svc.earlier
	all.mu.Lock()
	defer all.mu.Unlock()
	r := all.now
	if wanted && b.since.IsZero() && (r == nil || !r.reaches(b) || !r.keys.suits(entries)) {
		r = &remembered{keys: newKeyFilter(entries, svc.cfg.TombstoneBytes), upTo: b.sum.Version()}
		all.now = r
	}
	if !wanted || r == nil || r.collecting || !r.reaches(b) ||
		!b.since.IsZero() && !slices.Contains(r.bases, b.since) {
		return nil, func(bool) {}
	}
	r.writers++
	return r.keys, func(written bool) {
		all.mu.Lock()
		defer all.mu.Unlock()
		if r.writers--; written && !slices.Contains(r.bases, b.sum.Version()) {
			r.bases = append(r.bases, b.sum.Version())
		}
		if len(r.bases) > maxBases { // the first is a full backup, on which many build
			r.bases = slices.Delete(r.bases, 1, 2)
		}
		all.dropIfUseless(r)
	}
}

func (all *recollection) dropIfUseless(r *remembered) {
	if all.now == r && len(r.bases) == 0 && r.writers == 0 {
		all.now = nil
	}
}

// PurgeLimit returns up to which LSN the store should drop tombstones, which is limit at most. It
// holds back those that were not collected yet, until they take twice the space that they should.
func (svc *Service) PurgeLimit(limit cluster.LSN) cluster.LSN {
	r, ok := svc.earlier.look()
	if !ok || r.upTo.LSN() >= limit || svc.engine.Stats().MarkBytes/2 > svc.cfg.TombstoneBytes {
		return limit
	}
	return r.upTo.LSN()
}

// look returns a copy of what is remembered.
func (all *recollection) look() (remembered, bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.now == nil {
		return remembered{}, false
	}
	r := *all.now
	r.bases, r.batches = slices.Clone(r.bases), slices.Clone(r.batches)
	return r, true
}

// CollectIfDue begins a collection if PurgeLimit has left too many tombstones in the store. Call it
// after a purge, with the same limit.
func (svc *Service) CollectIfDue(limit cluster.LSN) {
	all, keep := &svc.earlier, svc.cfg.TombstoneBytes
	if r, ok := all.look(); !ok || r.upTo.LSN() >= limit {
		return
	}
	if s := svc.engine.Stats(); s.DiskFull || s.MarkBytes-keep/8 <= keep {
		return
	}
	all.mu.Lock()
	r := all.now
	begins := r != nil && r.writers == 0 && !r.collecting
	if begins {
		r.collecting = true
	}
	all.mu.Unlock()
	if !begins {
		return
	}
	svc.tasks.Go(func(ctx context.Context) {
		found, upTo, err := svc.collect(ctx, r.keys, r.upTo) // nobody else changes these
		all.mu.Lock()
		defer all.mu.Unlock()
		if r.collecting = false; err == nil {
			r.add(found, upTo, keep)
		} else {
			r.bases = nil
		}
		all.dropIfUseless(r)
	})
}

// add takes a batch. To stay within keep bytes, it forgets the oldest ones, and the bases that need
// them.
func (r *remembered) add(found *batch, upTo cluster.Version, keep int64) {
	if r.upTo = upTo; found.bytes > batchOverhead {
		r.batches = append(r.batches, found)
	}
	for _, b := range r.batches {
		keep -= b.bytes
	}
	for keep < 0 {
		oldest := r.batches[0]
		r.batches, keep = slices.Delete(r.batches, 0, 1), keep+oldest.bytes
		r.bases = slices.DeleteFunc(r.bases,
			func(v cluster.Version) bool { return v.LSN() < oldest.upTo })
	}
}

// collect returns the tombstones since a version whose keys may be in a backup.
func (svc *Service) collect(
	ctx context.Context, keys *keyFilter, since cluster.Version,
) (*batch, cluster.Version, error) {
	b, err := svc.snapshotStore(since)
	if err != nil {
		return nil, since, err
	}
	defer b.close()
	found := &batch{upTo: b.sum.LSN, bytes: batchOverhead}
	for i, c := range b.captures {
		for err = nil; err == nil; {
			var block storage.Block
			if block, err = svc.next(ctx, c); err != nil {
				break
			}
			err = eachRecord(block.Data, func(r record.Record, encoded []byte) {
				if r.Tombstone && keys.mayHave(r.Key) {
					found.tombstones[i] = append(found.tombstones[i], encoded...)
					found.bytes += int64(len(encoded))
				}
			})
		}
		if err != io.EOF {
			return nil, since, err
		}
		c.Close()
		b.captures[i] = nil
	}
	return found, b.sum.Version(), nil
}

func (svc *Service) next(ctx context.Context, c storage.Capture) (block storage.Block, err error) {
	if ctx.Err() != nil {
		return block, context.Cause(ctx)
	}
	err = svc.tasks.Do(func() (err error) {
		block, err = c.Next()
		return err
	})
	return block, err
}
