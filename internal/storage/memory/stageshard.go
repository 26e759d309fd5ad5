package memory

import (
	"cmp"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/storage/stage"
)

// stagedShard is one shard of a staging store. A full shard has a table of its own. Any other is a
// list of chunks that go on top of the base's shard.
type stagedShard struct {
	stage.Shard
	s *staging

	table *table // of a full shard
	// The table's tombstones, in the order in which they came; finish sorts them.
	tombstones []tombstoneRef
	// chunks go on top of the base's shard. In a full shard, they hold a delta while it is
	// streamed, and go on top of the table. The first done chunks come from finished deltas and
	// from the log.
	chunks []chunk
	done   int
	held   int64 // bytes of chunks
}

// chunk is a sequence of records that go on top of a shard.
type chunk struct {
	data  []byte
	above cluster.LSN // records up to this LSN are there already, or were deleted
	log   bool        // records of the log can be appended
}

// Clear implements stage.Content.
func (sh *stagedShard) Clear() error {
	if sh.table != nil {
		sh.s.e.staged.Add(-sh.table.held)
		sh.table.discard()
		sh.table = nil
	}
	sh.tombstones = nil
	sh.cut(0)
	return nil
}

// Cut implements stage.Content.
func (sh *stagedShard) Cut() { sh.cut(sh.done) }

// cut drops the chunks after the first n.
func (sh *stagedShard) cut(n int) {
	for _, c := range sh.chunks[n:] {
		sh.hold(-int64(cap(c.data)))
	}
	clear(sh.chunks[n:])
	sh.chunks = sh.chunks[:n]
	sh.done = min(sh.done, n)
}

func (sh *stagedShard) hold(n int64) {
	sh.held += n
	sh.s.held.Add(n)
	sh.s.e.staged.Add(n)
}

// work runs f on the table, and adds what the table has grown by to the engine's total.
func (sh *stagedShard) work(f func(*table) error) error {
	before := sh.table.held
	err := f(sh.table)
	sh.s.e.staged.Add(sh.table.held - before)
	return err
}

func (sh *stagedShard) begin(kind storage.StageKind, lsn, horizon cluster.LSN, resume bool) error {
	if err := sh.Begin(sh, kind, lsn, horizon, resume); err != nil {
		return err
	}
	sh.needTable()
	return nil
}

// needTable gives a full shard its table.
func (sh *stagedShard) needTable() {
	if sh.Full && sh.table == nil {
		t := newTable(&sh.s.e.cfg, &sh.s.held)
		sh.table = &t
	}
}

// block adds a block of the running stream. If a record in it is not valid, block adds none of
// them.
func (sh *stagedShard) block(data, token []byte) error {
	high, err := sh.Verify(data, record.MaxSize)
	if err != nil {
		return err
	}
	if len(data) > 0 {
		data = data[:len(data):len(data)]
		if sh.Full && !sh.Whole {
			err = sh.work(func(t *table) error { return t.take(data, 0, &sh.tombstones) })
		} else {
			sh.chunks = append(sh.chunks, chunk{data: data, above: sh.Known()})
			sh.hold(int64(len(data)))
		}
		if err != nil {
			return err
		}
	}
	sh.Took(high, token)
	return nil
}

// finish ends the running stream. The shard is then complete.
func (sh *stagedShard) finish() error {
	if err := sh.Running(); err != nil {
		return err
	}
	if sh.Full {
		err := sh.work(func(t *table) error {
			for _, c := range sh.chunks {
				if err := t.take(c.data, c.above, &sh.tombstones); err != nil {
					return err
				}
			}
			t.bring(sh.tombstones)
			return nil
		})
		if err != nil {
			return err
		}
		sh.tombstones = nil
		sh.cut(0)
	}
	sh.done = len(sh.chunks)
	sh.Finish()
	return nil
}

// apply applies a record of the log. The shard is complete, and below the record's LSN.
func (sh *stagedShard) apply(r *record.Record) error {
	store, err := sh.Log(sh, r)
	sh.needTable()
	if !store {
		return err
	}
	size := r.Size()
	if sh.Full {
		return sh.work(func(t *table) error { return t.put(r, size, true) })
	}
	last := len(sh.chunks) - 1
	if last < 0 || !sh.chunks[last].log ||
		cap(sh.chunks[last].data)-len(sh.chunks[last].data) < size {
		want := minBlock
		if last >= 0 && sh.chunks[last].log {
			want = min(2*cap(sh.chunks[last].data), sh.s.e.cfg.blockSize)
		}
		sh.chunks = append(sh.chunks, chunk{data: make([]byte, 0, max(want, size)), log: true})
		last++
		sh.hold(int64(cap(sh.chunks[last].data)))
	}
	c := &sh.chunks[last]
	c.data = record.Append(c.data, r)
	sh.done = len(sh.chunks)
	return nil
}

// copyBelow is the size from which on a sequence of records becomes a block as it is. A smaller one
// is copied into another block.
const copyBelow = 2 << 10

// take puts verified records on top of the table. It does not copy them, unless they are small in
// total (copyBelow). Records do not count if their LSN is at most above, or if the table has a
// newer one of the same key.
func (t *table) take(data []byte, above cluster.LSN, tombstones *[]tombstoneRef) error {
	if len(data) < copyBelow {
		return t.takeCopy(data, above, tombstones)
	}
	for len(data) > 0 {
		// A ref has few bits for the offset. So a long sequence becomes several blocks.
		end := 0
		for end < len(data) && end <= maxOffset {
			end += record.SizeOf(data[end:])
		}
		if err := t.takeBlock(data[:end:end], above, tombstones); err != nil {
			return err
		}
		data = data[end:]
	}
	return nil
}

func (t *table) takeBlock(data []byte, above cluster.LSN, tombstones *[]tombstoneRef) error {
	b, err := t.newBlock(data)
	if err != nil {
		return err
	}
	b.frozen = true // in process, the sender's store has the same memory
	for off := 0; off < len(data); {
		r, size := record.Trusted(data[off:])
		b.note(r.LSN)
		k := t.seek(r.Key)
		if r.LSN <= above || t.hasNewer(k, r.LSN) {
			t.bury(b, off, size)
		} else {
			t.enter(&r, size, k, makeRef(tagOf(k.hash), b.number, off))
			if r.Tombstone {
				*tombstones = append(*tombstones, tombstoneRef{r.LSN, k.hash})
			}
		}
		off += size
	}
	return nil
}

func (t *table) takeCopy(data []byte, above cluster.LSN, tombstones *[]tombstoneRef) error {
	for off := 0; off < len(data); {
		r, size := record.Trusted(data[off:])
		off += size
		k := t.seek(r.Key)
		if r.LSN <= above || t.hasNewer(k, r.LSN) {
			continue
		}
		b, err := t.blockWithSpace(size)
		if err != nil {
			return err
		}
		at := makeRef(tagOf(k.hash), b.number, len(b.data))
		t.extend(b, record.Append(b.data, &r), r.LSN)
		t.enter(&r, size, k, at)
		if r.Tombstone {
			*tombstones = append(*tombstones, tombstoneRef{r.LSN, k.hash})
		}
	}
	return nil
}

// hasNewer reports whether the table has a record of the key above lsn.
func (t *table) hasNewer(k sought, lsn cluster.LSN) bool {
	return k.ref != nil && record.LSNOf(t.at(*k.ref)) > lsn
}

// bring adds items to the tombstone index, in any order. They must be above those that the table
// has.
func (t *table) bring(g []tombstoneRef) {
	slices.SortFunc(g, func(a, b tombstoneRef) int { return cmp.Compare(a.lsn, b.lsn) })
	for _, it := range g {
		t.indexTombstone(it)
	}
}
