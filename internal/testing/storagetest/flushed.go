package storagetest

import (
	"context"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// Flushed returns an engine on disk as the suite needs it: each method that reads first waits until
// everything that was applied before is committed. In between, the engine commits in runs, as
// always.
func Flushed(d DurableSnapshotter) storage.Engine { return flushed{d} }

// DurableSnapshotter is what an engine on disk must implement.
type DurableSnapshotter interface {
	storage.Durable
	Snapshot(above cluster.LSN) (storage.Base, []storage.Capture, error)
}

type flushed struct{ DurableSnapshotter }

// flush waits until everything is committed. If the engine is closed or has a fault, the call that
// follows reports it.
func (f flushed) flush() { _ = f.Flush(context.Background()) }

func (f flushed) Base() storage.Base { f.flush(); return f.DurableSnapshotter.Base() }

func (f flushed) Changed() storage.ShardLSNs { f.flush(); return f.DurableSnapshotter.Changed() }

func (f flushed) Horizons() storage.ShardLSNs { f.flush(); return f.DurableSnapshotter.Horizons() }

func (f flushed) Stats() storage.Stats { f.flush(); return f.DurableSnapshotter.Stats() }

func (f flushed) Count(slot cluster.Slot) int { f.flush(); return f.DurableSnapshotter.Count(slot) }

func (f flushed) Signs(shard cluster.Shard) (storage.Signs, error) {
	f.flush()
	return f.DurableSnapshotter.Signs(shard)
}

func (f flushed) ShardBytes() [cluster.NumShards]int64 {
	f.flush()
	return f.DurableSnapshotter.ShardBytes()
}

func (f flushed) Purge(limit cluster.LSN, keep int64) error {
	f.flush()
	return f.DurableSnapshotter.Purge(limit, keep)
}

func (f flushed) Due(now int64, max int) ([]storage.DueKey, int64) {
	f.flush()
	return f.DurableSnapshotter.Due(now, max)
}

func (f flushed) Get(slot cluster.Slot, key []byte, dst []byte) (storage.Entry, bool, error) {
	f.flush()
	return f.DurableSnapshotter.Get(slot, key, dst)
}

func (f flushed) Scan(
	slot cluster.Slot, prefix, after []byte, limit, bytes int,
) ([]storage.Entry, bool, error) {
	f.flush()
	return f.DurableSnapshotter.Scan(slot, prefix, after, limit, bytes)
}

func (f flushed) Capture(
	shard cluster.Shard, req storage.CaptureRequest,
) (storage.Capture, error) {
	f.flush()
	return f.DurableSnapshotter.Capture(shard, req)
}

func (f flushed) DropSlots(slots cluster.SlotSet) error {
	f.flush()
	return f.DurableSnapshotter.DropSlots(slots)
}

func (f flushed) Stage(p storage.StagePlan) (storage.Staging, error) {
	f.flush()
	return f.DurableSnapshotter.Stage(p)
}

func (f flushed) GetMany(keys []storage.Key, bytes int) ([]storage.Entry, error) {
	f.flush()
	return f.DurableSnapshotter.GetMany(keys, bytes)
}

func (f flushed) Select(slot cluster.Slot, q storage.Query) ([]storage.Entry, bool, error) {
	f.flush()
	return f.DurableSnapshotter.Select(slot, q)
}

func (f flushed) Tally(q storage.TallyQuery) (storage.Tally, error) {
	f.flush()
	return f.DurableSnapshotter.Tally(q)
}

func (f flushed) Keys(
	ctx context.Context, r storage.Range, reverse bool, each func([]byte) bool,
) error {
	f.flush()
	return f.DurableSnapshotter.Keys(ctx, r, reverse, each)
}

func (f flushed) Lookup(
	keys []storage.Key, keysOnly bool, bytes int,
) ([]storage.Entry, int, error) {
	f.flush()
	return f.DurableSnapshotter.Lookup(keys, keysOnly, bytes)
}
