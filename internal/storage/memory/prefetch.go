package memory

import (
	"runtime"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

var _ storage.Foreseer = (*Engine)(nil)

// prefetchBatch is how many records are looked up together. With fewer, the processor waits more
// often. With more, it has to keep track of too many.
const prefetchBatch = 16

// Foresee implements storage.Foreseer.
//
// To replace a record, the processor follows a chain of three or four reads: a place in the index,
// the old record, the stats of its block. These are scattered over memory, and each read has to
// wait for the one before. Foresee takes one step of the chain at a time for many records, so that
// the processor waits for all of them together. Apply then finds everything in the cache. With a
// million entries, that makes Apply a third faster.
func (e *Engine) Foresee(recs []record.Record) {
	for len(recs) > prefetchBatch {
		e.prefetch(recs[:prefetchBatch])
		recs = recs[prefetchBatch:]
	}
	if len(recs) > 1 {
		e.prefetch(recs)
	}
}

func (e *Engine) prefetch(recs []record.Record) {
	var ways [prefetchBatch]struct {
		sh   *shard
		tag  uint32
		refs []ref
	}
	touched := 0 // keeps the compiler from removing the reads
	for i := range recs {
		sh := e.shard(recs[i].Slot)
		tag := tagOf(sh.hash(recs[i].Key))
		refs := sh.index.refs(tag)
		if len(refs) > 0 {
			touched |= int(refs[tag&uint32(len(refs)-1)])
		}
		w := &ways[i]
		w.sh = sh
		w.tag = tag
		w.refs = refs
	}
	for i := range recs {
		if w := &ways[i]; len(w.refs) > 0 {
			touched |= w.sh.touch(w.refs, w.tag, len(recs[i].Key))
		}
	}
	runtime.KeepAlive(touched)
}

// touch reads the first record with this tag, its key, and the stats of its block. Very rarely,
// that is the record of another key; then the reads are of no use.
func (t *table) touch(refs []ref, tag uint32, key int) int {
	mask := uint32(len(refs) - 1)
	for i := tag & mask; refs[i] != 0; i = (i + 1) & mask {
		if r := refs[i]; r.tag() == tag {
			raw := t.at(r)
			last := min(record.HeaderSize+key, len(raw)) - 1
			return int(raw[0]) | int(raw[last]) | t.blocks[r.number()].deadBytes
		}
	}
	return 0
}
