package replog

import (
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/logentry"
	"github.com/hessonite/kv/internal/storage/record"
)

// largeEntry is the size from which a writer copies its records into the log after it has released
// the log's lock. For a smaller entry, that would cost as much as it saves.
const largeEntry = 1 << 10

// fill is the copying of a large entry into its chunk. The entry is in the log from the moment at
// which it gets its LSN, like any other. Only a reader of its bytes has to wait.
type fill struct {
	lsn cluster.LSN
	mu  sync.Mutex // held by the writer, which waits for nothing meanwhile; taken after Log.mu
}

// fills are those of one chunk. The slice never outgrows its capacity, so no fill moves.
type fills []fill

// wait waits until the entries above after, up to last, are complete.
func (fs fills) wait(after, last cluster.LSN) {
	for i := len(fs) - 1; i >= 0 && fs[i].lsn > after; i-- {
		if f := &fs[i]; f.lsn <= last {
			f.mu.Lock()
			f.mu.Unlock() //lint:ignore SA2001 the lock is only waited for
		}
	}
}

// done reports whether no writer still copies into the chunk.
func (fs fills) done() bool {
	for i := range fs {
		if !fs[i].mu.TryLock() {
			return false
		}
		fs[i].mu.Unlock()
	}
	return true
}

// Append writes the records to the log as one entry, and gives them the next LSN. The caller holds
// the locks of their shards.
func (r *Log) Append(epoch cluster.Epoch, recs []record.Record) (cluster.LSN, error) {
	return r.AppendTagged(epoch, recs, Tag{})
}

// Tag is the ID that an entry carries, and the LSN above which it must lie. The zero value is none.
type Tag struct {
	ID    record.WriteID
	After cluster.LSN
}

func (t Tag) hasID() bool { return t.ID.Sender != 0 }

// AppendTagged is Append for a write that may be repeated.
func (r *Log) AppendTagged(epoch cluster.Epoch, recs []record.Record, t Tag) (cluster.LSN, error) {
	if len(recs) > 0 {
		recs[0].Write = t.ID // the engine gets these records too, for its journal
	}
	size := logentry.SizeOf(recs)
	p, err := r.place(epoch, recs, size, t)
	if err != nil {
		return 0, err
	}
	if p.fill != nil {
		logentry.PutRecords(p.entry, recs, p.lsn)
		p.fill.mu.Unlock()
	}
	if p.restock {
		r.restock()
	}
	return p.lsn, nil
}

// placed is an entry that has its place in the log, and what its writer has yet to do.
type placed struct {
	lsn     cluster.LSN
	entry   []byte
	fill    *fill // locked; nil if the records are in the entry already
	restock bool  // the entry has begun a chunk, and no spare one is left
}

// place is the part of AppendTagged that needs the lock.
func (r *Log) place(
	epoch cluster.Epoch, recs []record.Record, size int, t Tag,
) (p placed, err error) {
	var own *chunk
	if size > chunkSize {
		own = newChunk(size)
	}
	r.mu.Lock()
	if !r.open || r.epoch != epoch {
		r.mu.Unlock()
		return p, ErrGateClosed
	}
	p.lsn = max(r.end+1, r.next)
	if t.hasID() && p.lsn <= t.After {
		r.mu.Unlock()
		return placed{}, ErrMisplaced
	}
	c := r.chunkFor(size, own)
	c.note(p.lsn)
	off := len(c.buf)
	c.buf, c.last = c.buf[:off+size], p.lsn
	p.entry = c.buf[off : off+size : off+size]
	p.restock = off == 0 && cap(c.buf) == chunkSize && r.spare == nil
	logentry.PutHeader(p.entry, recs, p.lsn)
	if size < largeEntry {
		logentry.PutRecords(p.entry, recs, p.lsn)
	} else {
		p.fill = c.beginFill()
	}
	r.grown(p.lsn)
	r.mu.Unlock()
	return p, nil
}

// beginFill returns the locked fill of the chunk's last entry. A chunk that is larger than
// chunkSize holds no second one.
func (c *chunk) beginFill() *fill {
	if c.fills == nil {
		c.fills = make(fills, 0, min(cap(c.buf), chunkSize)/largeEntry)
	}
	c.fills = c.fills[:len(c.fills)+1]
	f := &c.fills[len(c.fills)-1]
	f.lsn = c.last
	f.mu.Lock()
	return f
}

// restock allocates the next chunk in advance, so that nobody clears memory under the lock.
func (r *Log) restock() {
	c := newChunk(chunkSize)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spare = c
}

// CopyEntries appends entries as a primary encoded them. first and last are the LSNs of the first
// and the last one. The caller has checked them.
func (r *Log) CopyEntries(b []byte, first, last cluster.LSN) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.chunkFor(len(b), nil)
	c.note(first)
	c.buf = append(c.buf, b...)
	c.last = last
	r.grown(last)
}

// note records the offset of the next entry, if the last mark is far enough behind.
func (c *chunk) note(lsn cluster.LSN) {
	if n := len(c.marks); n == 0 || len(c.buf)-c.marks[n-1].off >= markBytes {
		c.marks = append(c.marks, mark{lsn, len(c.buf)})
	}
}

func newChunk(size int) *chunk { return &chunk{buf: make([]byte, 0, size)} }

// chunkFor returns the chunk to write size bytes to. If it needs a new one, it takes own, unless
// that is nil. The newest chunk is always kept, so that an entry larger than the limit can be sent
// too.
func (r *Log) chunkFor(size int, own *chunk) *chunk {
	if n := len(r.chunks); n > 0 {
		if c := r.chunks[n-1]; cap(c.buf)-len(c.buf) >= size {
			return c
		}
	}
	// A new chunk must not push out most of a small log.
	size = max(size, int(min(chunkSize, max(minChunk, min(r.bytes, r.limit/8)))))
	c := own
	switch {
	case c != nil:
	case size == chunkSize && r.spare != nil:
		c, r.spare = r.spare, nil
	default:
		c = newChunk(size)
	}
	c.prev, c.last = r.end, r.end
	r.chunks = append(r.chunks, c)
	r.bytes += int64(cap(c.buf))
	r.trim()
	return c
}
