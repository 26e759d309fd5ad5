package memory

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/record"
)

// stretchBits makes a stretch 4 KiB long. A delta reads that much for one rewritten record.
const stretchBits = 12

// stretch tells which records were rewritten, among those that begin in one part of a block. So a
// delta need not read the whole block to find them.
type stretch struct {
	high       cluster.LSN // the highest LSN that was written in place; 0: none
	first, end uint32      // the offset of the first rewritten record, and the end of the last one
}

const stretchSize = 16 // in bytes

// rewrite writes a record over the one that it replaces, and reports whether it could. That leaves
// nothing to clean, and the index stays as it is.
func (t *table) rewrite(old ref, r *record.Record, hash uint64) bool {
	b, raw := t.blocks[old.number()], t.at(old)
	// With the same head, the records have the same size and count in the same stats. Tombstones,
	// hidden records and evictable ones are also listed elsewhere, by their LSN or their place.
	if b.frozen || record.HeadOf(raw) != r.Head() ||
		r.Tombstone || r.Evictable || record.Hidden(r.Slot, r.Key) {
		return false
	}
	expiry := record.ExpiryOf(raw)
	size := len(record.Append(raw[:0], r))
	t.noteRewrite(b, old.offset(), size, r.LSN)
	if r.ExpiresAt != expiry {
		t.expect(r.ExpiresAt, hash)
	}
	return true
}

// noteRewrite enters a rewritten record in its stretch.
func (t *table) noteRewrite(b *block, offset, size int, lsn cluster.LSN) {
	if offset>>stretchBits >= len(b.stretches) {
		// Only the block of a single large record is longer than maxBlock.
		all := make([]stretch, (min(cap(b.data), maxBlock)-1)>>stretchBits+1)
		copy(all, b.stretches)
		t.grow(int64(stretchSize * (len(all) - len(b.stretches))))
		b.stretches = all
	}
	s := &b.stretches[offset>>stretchBits]
	if s.high == 0 || uint32(offset) < s.first {
		s.first = uint32(offset)
	}
	s.high, s.end = max(s.high, lsn), max(s.end, uint32(offset+size))
	b.rewritten = max(b.rewritten, lsn)
	b.rewrites++
}

// borrow lets a reader use records after it has released the shard's lock, until it calls giveBack.
// Writers append meanwhile. The reader holds the lock, at least for reading.
func (sh *shard) borrow() { sh.borrowers.Add(1) }

// giveBack ends what borrow began. It needs no lock.
func (sh *shard) giveBack() { sh.borrowers.Add(-1) }
