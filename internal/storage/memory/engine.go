package memory

import (
	"fmt"
	"hash/maphash"
	"math"
	"sync"
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// Options configures an engine. The zero value is ready to use.
type Options struct {
	// MaxMemory limits how many bytes the engine holds. Blocks and hash tables count, and so do
	// dead records and staging stores. Zero means no limit. The engine can exceed the limit by one
	// block for each concurrent writer, by deletions, which need space before they free any, and
	// by the indexes of scans while those are used.
	MaxMemory int64
	// BlockSize is the size of the blocks of large shards, in bytes. It is a power of two from 4
	// KiB to 256 KiB. Zero means 256 KiB. With a small MaxMemory, blocks are smaller.
	BlockSize int
}

// settings returns the settings of the engine's tables, with the defaults applied.
func (o Options) settings() settings {
	size := o.BlockSize
	if size < minBlock || size > maxBlock || size&(size-1) != 0 {
		size = maxBlock
	}
	// On average, the active block of each shard is half full. Together, these blocks should take
	// only a small part of MaxMemory.
	for o.MaxMemory > 0 && size > tinyBlock && int64(size)*cluster.NumShards > o.MaxMemory/8 {
		size /= 2
	}
	return settings{
		seed: maphash.MakeSeed(), blockSize: size, budget: storage.NewBudget(o.MaxMemory),
		txnHints: new(txnHints), indexes: new(atomic.Int64),
	}
}

// cacheLine is the size of a cache line in bytes. Processors slow each other down if they write to
// the same line. So what different processors write to is kept this far apart.
const cacheLine = 64

// Engine keeps its entries in memory. storage.Engine says which of its methods are safe for
// concurrent use.
type Engine struct {
	shards [cluster.NumShards]shard // first, so that they start at a cache line

	// Every call reads these fields, and hardly any call changes them.
	cfg         settings
	max         int64
	incarnation uint64 // goes into tokens
	closed      atomic.Bool
	keys        indexer
	_           [cacheLine]byte

	lsn       atomic.Uint64
	held      atomic.Int64 // bytes held by the shards
	staged    atomic.Int64 // bytes held by staging stores
	reserved  atomic.Int64 // bytes of records that are about to be applied; 0 without a limit
	overdue   atomic.Int64
	installNS atomic.Int64
	dueFrom   atomic.Uint32 // the shard at which the next Due starts
	marks     atomic.Pointer[storage.TimeMarks]
	settler   settler
	hand      hand
	squeezed  atomic.Uint64 // LSN at which Squeeze has freed all that it can; 0: it may free more

	// baseMu is held while the base is replaced. So what is reported of the base as a whole is that
	// of the old base or of the new one, never a mixture. Lock the shards first, then baseMu.
	baseMu     sync.RWMutex
	history    cluster.History
	generation atomic.Uint64 // the last one that was given to a shard

	snapMu sync.Mutex // held while a snapshot is taken; lock it before the shards
}

var _ storage.Engine = (*Engine)(nil)

// shard is one shard of the base. Engine.Lock takes mu.
type shard struct {
	mu sync.RWMutex
	// pending, if set, captures the shard for a snapshot. lock calls it before anything in the
	// shard changes. Protected by mu.
	pending   func()
	changed   atomic.Uint64 // LSN of the last change; written under mu
	borrowers atomic.Int64  // see borrow
	table
	generation uint64        // changes when the content is replaced: then older tokens are invalid
	horizon    atomic.Uint64 // written under mu
	nextDue    atomic.Int64  // no entry expires before this time; written under mu
	seen       int64         // the value of written when Settle last looked at the shard; under mu
	// looks counts how many times in a row Settle has found that little was written, up to
	// restLooks. Protected by mu.
	looks int

	buildMu sync.Mutex // held while the shard is sorted; lock it before mu
	number  cluster.Shard
	_       [7]byte // fills the last line of the cache
}

// New returns an empty engine. Options that are not valid are replaced by their defaults.
func New(o Options) *Engine {
	e := &Engine{
		cfg:         o.settings(),
		max:         max(0, o.MaxMemory),
		incarnation: uint64(cluster.NewIncarnation()),
	}
	for i := range e.shards {
		sh := &e.shards[i]
		sh.number, sh.table = cluster.Shard(i), newTable(&e.cfg, &e.held)
		sh.nextDue.Store(math.MaxInt64)
	}
	return e
}

// Kind returns cluster.MemoryStore.
func (e *Engine) Kind() cluster.StoreKind { return cluster.MemoryStore }

// Lock takes the lock of a shard. Until Unlock, readers of the shard wait too.
func (e *Engine) Lock(s cluster.Shard) { e.shards[s].lock() }

// Unlock releases the lock of a shard.
func (e *Engine) Unlock(s cluster.Shard) { e.shards[s].mu.Unlock() }

func (e *Engine) shard(slot cluster.Slot) *shard { return &e.shards[slot.Shard()] }

// entry decodes a record. Key and Value are parts of raw.
func entry(raw []byte) storage.Entry {
	r, _ := record.Trusted(raw)
	return storage.Entry{
		Key: r.Key, Value: r.Value, LSN: r.LSN, ExpiresAt: r.ExpiresAt, Tombstone: r.Tombstone,
		Evictable: r.Evictable,
	}
}

// Current implements storage.Engine.
func (e *Engine) Current(slot cluster.Slot, key []byte) (storage.Entry, bool) {
	sh := e.shard(slot)
	raw, ok := sh.get(sh.hash(key), key)
	if !ok {
		return storage.Entry{}, false
	}
	return entry(raw), true
}

// Reserve implements storage.Engine. The indexes of scans take no space from a writer, or a read
// could make writes fail. Settle drops those that do not fit once nobody uses them.
func (e *Engine) Reserve(bytes int) error { return e.reserve(bytes, 0) }

// ReserveUrgent implements storage.Engine.
func (e *Engine) ReserveUrgent(bytes int) error {
	return e.reserve(bytes, e.max/storage.UrgentShare)
}

// reserve may exceed the limit by beyond.
func (e *Engine) reserve(bytes int, beyond int64) error {
	if e.max == 0 || bytes == 0 {
		return nil
	}
	// Add first: of two concurrent writers, at least one then sees what the other has reserved.
	reserved := e.reserved.Add(int64(bytes))
	held := e.held.Load() + e.cfg.budget.Staged(e.staged.Load()) + reserved - int64(bytes)
	held -= e.cfg.indexes.Load()
	if held+int64(bytes)+int64(e.cfg.blockSize)-beyond > e.max {
		e.reserved.Add(-int64(bytes))
		return fmt.Errorf("%w: %d bytes held and %d more do not fit into %d; "+
			"delete keys or raise MaxMemory", storage.ErrFull, held, bytes, e.max)
	}
	return nil
}

// Release implements storage.Engine.
func (e *Engine) Release(bytes int) {
	if e.max != 0 {
		e.reserved.Add(-int64(bytes))
	}
}

// Apply implements storage.Engine. In each shard that it writes to, it also does a share of the
// cleaning.
func (e *Engine) Apply(lsn cluster.LSN, recs []record.Record) error {
	if e.closed.Load() {
		return storage.ErrClosed
	}
	empties, err := storage.Empties(recs)
	if err != nil {
		return err
	}
	for i := range recs {
		if last := cluster.LSN(e.shard(recs[i].Slot).changed.Load()); lsn < last {
			return fmt.Errorf("%w: LSN %d after %d in shard %d",
				storage.ErrCorrupt, lsn, last, recs[i].Slot.Shard())
		}
	}
	for i := range recs {
		if i%prefetchBatch == 0 {
			e.Foresee(recs[i:min(i+prefetchBatch, len(recs))])
		}
		r := recs[i]
		r.LSN = lsn
		sh := e.shard(r.Slot)
		if empties && r.Empties() {
			e.emptyAt(sh, lsn)
			if r.Tombstone {
				continue
			}
		}
		size := r.Size()
		if err := sh.put(&r, size, sh.borrowers.Load() == 0); err != nil {
			return fmt.Errorf("write %d bytes to shard %d: %w", size, r.Slot.Shard(), err)
		}
		sh.written += int64(size)
		if !r.IsNote() {
			sh.changed.Store(uint64(lsn))
		}
		if r.ExpiresAt != 0 {
			sh.setDue()
		}
	}
	e.Skip(lsn)
	if b := e.cfg.budget; b.Caches() {
		b.Holds(e.held.Load())
	}
	return nil
}

// setDue updates nextDue. Due reads it without the lock, to skip shards in which nothing is due.
func (sh *shard) setDue() {
	if top := sh.due.top(); top != sh.nextDue.Load() {
		sh.nextDue.Store(top)
	}
}

// Skip implements storage.Engine.
func (e *Engine) Skip(lsn cluster.LSN) {
	for {
		old := e.lsn.Load()
		if uint64(lsn) <= old || e.lsn.CompareAndSwap(old, uint64(lsn)) {
			return
		}
	}
}

// Base implements storage.Engine.
func (e *Engine) Base() storage.Base {
	e.baseMu.RLock()
	defer e.baseMu.RUnlock()
	return storage.Base{History: e.history, LSN: cluster.LSN(e.lsn.Load())}
}

// SetHistory implements storage.Engine.
func (e *Engine) SetHistory(h cluster.History) error {
	if e.closed.Load() {
		return storage.ErrClosed
	}
	e.baseMu.Lock()
	e.history = h
	e.baseMu.Unlock()
	return nil
}

// Changed implements storage.Engine.
func (e *Engine) Changed() (out storage.ShardLSNs) {
	e.baseMu.RLock()
	defer e.baseMu.RUnlock()
	for i := range out {
		out[i] = cluster.LSN(e.shards[i].changed.Load())
	}
	return out
}

// Horizons implements storage.Engine.
func (e *Engine) Horizons() (out storage.ShardLSNs) {
	e.baseMu.RLock()
	defer e.baseMu.RUnlock()
	for i := range out {
		out[i] = cluster.LSN(e.shards[i].horizon.Load())
	}
	return out
}

// Get implements storage.Engine. It holds the shard's lock only while it looks up the record, not
// while it copies the value. So a large value holds up nobody.
func (e *Engine) Get(slot cluster.Slot, key []byte, dst []byte) (storage.Entry, bool, error) {
	if e.closed.Load() {
		return storage.Entry{}, false, storage.ErrClosed
	}
	sh := e.shard(slot)
	hash := maphash.Bytes(e.cfg.seed, key)
	sh.mu.RLock()
	raw, ok := sh.read(hash, key)
	if !ok {
		sh.mu.RUnlock()
		return storage.Entry{}, false, nil
	}
	sh.borrow()
	sh.mu.RUnlock()
	r, _ := record.Trusted(raw)
	out := storage.Entry{LSN: r.LSN, ExpiresAt: r.ExpiresAt, Tombstone: r.Tombstone,
		Evictable: r.Evictable}
	if !r.Tombstone {
		if cap(dst) < len(r.Value) || dst == nil {
			dst = make([]byte, len(r.Value))
		}
		out.Value = dst[:len(r.Value)]
		copy(out.Value, r.Value)
	}
	sh.giveBack()
	return out, true, nil
}

// Count implements storage.Engine.
func (e *Engine) Count(slot cluster.Slot) int {
	sh := e.shard(slot)
	sh.mu.RLock()
	defer sh.mu.RUnlock()
	return int(sh.counts[slot%cluster.SlotsPerShard])
}

// Stats implements storage.Engine. It takes the lock of each shard for reading. So the caller must
// not hold the lock of any shard.
func (e *Engine) Stats() storage.Stats {
	s := storage.Stats{
		Bytes:     e.held.Load(),
		Overdue:   e.overdue.Load(),
		InstallNS: e.installNS.Load(),
	}
	for i := range e.shards {
		sh := &e.shards[i]
		sh.mu.RLock()
		s.Entries += int64(sh.entries) - sh.hidden.count
		s.Hidden += sh.hidden.count
		if r := sh.hidden.receipts; r != nil {
			s.Receipts += int64(r.Len())
		}
		s.Tombstones += int64(sh.tombs)
		s.LiveBytes += sh.live - sh.hidden.bytes
		s.MarkBytes += sh.tombBytes
		s.Written += sh.written
		s.Moved += sh.moved
		sh.mu.RUnlock()
	}
	return s
}
