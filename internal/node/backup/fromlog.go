package backup

import (
	"context"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/logentry"
	"github.com/hessonite/kv/internal/storage/record"
)

// To find what has changed, the store passes over all its keys, and it needs the tombstones. The
// log has just the changes. So an incremental file of a cut comes from the log where that reaches
// back, and the store's captures are only there for the other case.

const (
	// maxLogBytes bounds the part of the log that one file holds in memory.
	maxLogBytes = 32 << 20
	// maxShipping is how long the log may take to release what the store has.
	maxShipping = 100 * time.Millisecond
	logBlock    = 64 << 10
)

// useLog replaces the captures by what the log has above an LSN, if it has all of that.
//
// The log may meanwhile have been replaced by that of another history. Then the file's version is
// no longer part of the node's history either, and the file gets no end.
func (b *file) useLog(ctx context.Context, since cluster.LSN) {
	svc := b.svc
	if since == 0 || since < svc.ring.Reach() || svc.ring.Distance(since) > maxLogBytes {
		return
	}
	shards := make([]loggedShard, cluster.NumShards)
	if !svc.readLog(ctx, since, b.sum.LSN, shards) {
		return
	}
	b.close()
	b.sum.Since = since
	b.sum.Exact = false
	b.fromLog = true
	for i := range shards {
		shards[i].seal(b.sum.LSN)
		b.captures = append(b.captures, filteredCapture{&shards[i]})
		b.emptied[i] = shards[i].emptied > 0
	}
}

// readLog gives the records above after and up to last to their shards. It reports whether it has
// found all.
func (svc *Service) readLog(
	ctx context.Context, after, last cluster.LSN, shards []loggedShard,
) bool {
	var recs []record.Record
	for size, began := 0, time.Now(); after < last; {
		var entries []byte
		err := svc.tasks.Do(func() (err error) {
			entries, _, err = svc.ring.Read(after, 1<<20, nil)
			return err
		})
		if size += len(entries); err != nil || size > maxLogBytes {
			return false
		}
		if len(entries) == 0 && (svc.ring.Last() <= after || time.Since(began) > maxShipping ||
			svc.tasks.Sleep(ctx, time.Millisecond) != nil) {
			return false
		}
		for n := 0; len(entries) > 0; entries = entries[n:] {
			if after, recs, n, err = logentry.Decode(entries, recs[:0]); err != nil {
				return false
			}
			if after > last {
				return true
			}
			for _, r := range recs {
				shards[r.Slot.Shard()].add(r)
			}
		}
	}
	return true
}

// loggedShard is a storage.Capture of what the log has for one shard.
type loggedShard struct {
	latest  map[loggedKey]record.Record // until it is sealed
	emptied cluster.LSN                 // of the last record that has emptied the shard, or 0

	lsn   cluster.LSN
	rest  []record.Record
	bytes int64
}

type loggedKey struct {
	slot cluster.Slot
	key  string
}

func (s *loggedShard) add(r record.Record) {
	if r.Empties() {
		s.latest, s.emptied = nil, r.LSN
		return
	}
	if s.latest == nil {
		s.latest = map[loggedKey]record.Record{}
	}
	s.latest[loggedKey{r.Slot, string(r.Key)}] = r
}

func (s *loggedShard) seal(lsn cluster.LSN) {
	s.lsn = lsn
	s.rest = slices.Collect(maps.Values(s.latest))
	s.latest = nil
	for i := range s.rest {
		s.bytes += int64(s.rest[i].Size())
	}
}

func (s *loggedShard) LSN() cluster.LSN               { return s.lsn }
func (s *loggedShard) Horizon() cluster.LSN           { return s.emptied }
func (s *loggedShard) Extent() (bytes, entries int64) { return s.bytes, int64(len(s.rest)) }
func (s *loggedShard) Close()                         { s.rest = nil }

func (s *loggedShard) Next() (b storage.Block, _ error) {
	for ; len(s.rest) > 0; s.rest = s.rest[1:] {
		r := &s.rest[0]
		if b.Entries > 0 && len(b.Data)+r.Size() > logBlock {
			break
		}
		b.Data, b.Entries = record.Append(b.Data, r), b.Entries+1
	}
	s.bytes -= int64(len(b.Data))
	if b.Entries == 0 {
		return b, io.EOF
	}
	return b, nil
}
