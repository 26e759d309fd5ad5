package node

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/record"
)

// An entry of the log is encoded once, when it is appended. The same bytes go to every replica and
// into its log:
//
//	uint32 length of the whole entry, uint32 number of records, uint64 LSN   (little endian)
//	the records (package record), each with the entry's LSN
const (
	entryHeader = 16
	chunkSize   = 256 << 10
)

var (
	errGateClosed = errors.New("log: not accepting writes in this epoch")
	errBehind     = errors.New("log: position is no longer in memory")
	errEntry      = errors.New("log: corrupt entry")
)

// chunk holds consecutive entries. Its bytes never change once written, and buf never grows beyond
// its capacity. So a reader may use a part of buf without a lock.
type chunk struct {
	buf  []byte
	last cluster.LSN // of the last entry in buf
	prev cluster.LSN // LSN of the entry before the first one
	// marks are the offsets of some entries, about one every markBytes. They make it possible to
	// find a position without walking through the chunk.
	marks []mark
	lent  bool // a reader has a part of buf, so the chunk must not be reused
}

type mark struct {
	lsn cluster.LSN // of the entry at off
	off int
}

const markBytes = 8 << 10

// ring is the node's log: a queue of chunks that all replicas read from. Its size is limited,
// except for what the engine has yet to commit. Sending copies nothing, and another replica needs
// no buffer: readers get slices of the chunks, which the garbage collector keeps until they are
// done.
type ring struct {
	limit int64

	mu      sync.Mutex
	chunks  []*chunk // oldest first; the last one is being filled
	bytes   int64    // capacity of all chunks
	spare   *chunk   // a chunk that has left the ring and that nobody reads, or nil; not in bytes
	end     cluster.LSN
	held    bool        // the engine is on disk, and ship says what may be read
	shipped cluster.LSN // last LSN that may be read: end, or what the engine has committed
	next    cluster.LSN // the reign that may append assigns no lower LSN
	floor   cluster.LSN // LSN before the oldest entry in the ring
	epoch   cluster.Epoch
	open    bool         // the reign of epoch may append
	waiting []*logReader // readers that wait for the next entry
	commits event        // for watches: the commit point has moved; has a lock of its own
}

// logReader is somebody who may wait for the next entry.
type logReader struct {
	wake  chan struct{} // has room for one value
	place int           // 1 + its index in ring.waiting, or 0; guarded by ring.mu
}

func newRing(limit int64, end cluster.LSN, held bool) *ring {
	return &ring{limit: limit, end: end, floor: end, held: held, shipped: end}
}

// ship lets readers have the log up to lsn. A replica must get nothing that this node's own store
// may yet fail to commit.
func (r *ring) ship(lsn cluster.LSN) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if lsn = min(lsn, r.end); lsn > r.shipped {
		r.shipped = lsn
		r.trim()
		r.wake()
	}
}

// grown records the new end of the log. The caller holds mu.
func (r *ring) grown(end cluster.LSN) {
	r.end = end
	if !r.held {
		r.shipped = end
		r.wake()
	}
}

// openGate lets the reign of an epoch append, with LSNs from first on.
func (r *ring) openGate(epoch cluster.Epoch, first cluster.LSN) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.epoch, r.open, r.next = epoch, true, first
}

// closeGate refuses appends from here on. After it has returned, the end of the log does not move
// until a gate is opened again.
func (r *ring) closeGate() cluster.LSN {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open = false
	return r.end
}

// append writes the records to the ring as one entry, and gives them the next LSN. The caller holds
// the locks of their shards.
func (r *ring) append(epoch cluster.Epoch, recs []record.Record) (cluster.LSN, error) {
	size := entryHeader
	for i := range recs {
		size += recs[i].Size()
	}
	r.mu.Lock()
	if !r.open || r.epoch != epoch {
		r.mu.Unlock()
		return 0, errGateClosed
	}
	lsn := max(r.end+1, r.next)
	c := r.room(size)
	c.note(lsn)
	b := binary.LittleEndian.AppendUint32(c.buf, uint32(size))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(recs)))
	b = binary.LittleEndian.AppendUint64(b, uint64(lsn))
	for i := range recs {
		recs[i].LSN = lsn
		b = record.Append(b, &recs[i])
	}
	c.buf = b
	c.last = lsn
	r.grown(lsn)
	r.mu.Unlock()
	return lsn, nil
}

// copyEntries appends entries as a primary encoded them. first and last are the LSNs of the first
// and the last one. The caller has checked them.
func (r *ring) copyEntries(b []byte, first, last cluster.LSN) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.room(len(b))
	c.note(first)
	c.buf = append(c.buf, b...)
	c.last = last
	r.grown(last)
}

// restart empties the ring. The next entry comes after end. This is needed whenever the content of
// the store was replaced.
func (r *ring) restart(end cluster.LSN) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.chunks, r.bytes, r.spare = nil, 0, nil
	r.end, r.floor, r.shipped = end, end, end
	r.wake()
}

func (c *chunk) note(lsn cluster.LSN) {
	if n := len(c.marks); n == 0 || len(c.buf)-c.marks[n-1].off >= markBytes {
		c.marks = append(c.marks, mark{lsn, len(c.buf)})
	}
}

// room returns the chunk to write size bytes to. The newest chunk is always kept, so that an entry
// larger than the limit can be sent too.
func (r *ring) room(size int) *chunk {
	if n := len(r.chunks); n > 0 {
		if c := r.chunks[n-1]; cap(c.buf)-len(c.buf) >= size {
			return c
		}
	}
	// A new chunk must not push out most of a small ring.
	grow := int(min(chunkSize, max(4<<10, min(r.bytes, r.limit/8))))
	c := r.fresh(max(grow, size))
	c.prev, c.last = r.end, r.end
	r.chunks = append(r.chunks, c)
	r.bytes += int64(cap(c.buf))
	r.trim()
	return c
}

// fresh returns an empty chunk for size bytes. Without a replica no chunk is ever read, and the one
// that has just left the ring is used again. Its memory is in the processor's caches, and need not
// be cleared.
func (r *ring) fresh(size int) *chunk {
	if c := r.spare; c != nil && size == chunkSize {
		r.spare = nil
		return c
	}
	return &chunk{buf: make([]byte, 0, size)}
}

// trim drops the oldest chunks. Entries that may not be read yet stay, and do not count against the
// limit. If they were dropped too early, a replica that had caught up would be behind. It would get
// one delta after the other, each up to where the engine is, for as long as the engine takes to
// commit.
func (r *ring) trim() {
	bytes, first := r.bytes, len(r.chunks)-1
	for first > 0 && r.chunks[first].last > r.shipped && r.chunks[first-1].last > r.shipped {
		bytes -= int64(cap(r.chunks[first].buf))
		first--
	}
	for bytes > r.limit && first > 0 {
		old := r.chunks[0]
		r.chunks[0] = nil
		r.chunks = r.chunks[1:]
		first--
		r.bytes -= int64(cap(old.buf))
		bytes -= int64(cap(old.buf))
		r.floor = old.last
		if !old.lent && cap(old.buf) == chunkSize {
			old.buf, old.marks = old.buf[:0], old.marks[:0]
			r.spare = old
		}
	}
}

// await arranges that a reader is woken when something is appended. Further calls before that
// change nothing: while nothing is written, a reader looks again with every heartbeat. The caller
// holds mu.
func (r *ring) await(reader *logReader) {
	if reader != nil && reader.place == 0 {
		r.waiting = append(r.waiting, reader)
		reader.place = len(r.waiting)
	}
}

// forget ends the wait of a reader that goes away.
func (r *ring) forget(reader *logReader) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if reader.place == 0 {
		return
	}
	last := len(r.waiting) - 1
	other := r.waiting[last]
	r.waiting[reader.place-1], other.place = other, reader.place
	r.waiting[last], reader.place = nil, 0
	r.waiting = r.waiting[:last]
}

func (r *ring) wake() {
	for _, w := range r.waiting {
		w.place = 0
		select {
		case w.wake <- struct{}{}:
		default:
		}
	}
	clear(r.waiting)
	r.waiting = r.waiting[:0]
}

// read returns the entries above after, up to about max bytes, and the LSN of the last of them. The
// bytes are those of the ring. If there are no such entries yet, read returns nil and arranges that
// the reader, if any, is woken. If they are gone, it returns errBehind.
func (r *ring) read(after cluster.LSN, max int, reader *logReader) ([]byte, cluster.LSN, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if after < r.floor {
		return nil, 0, errBehind
	}
	if after >= r.shipped {
		r.await(reader)
		return nil, after, nil
	}
	lo, hi := 0, len(r.chunks)
	for lo < hi { // the first chunk whose last entry is above after
		mid := (lo + hi) / 2
		if r.chunks[mid].last > after {
			hi = mid
		} else {
			lo = mid + 1
		}
	}
	c := r.chunks[lo]
	c.lent = true
	off := c.seek(after)
	return c.cut(off, max, r.shipped)
}

// seek returns the offset of the first entry above after.
func (c *chunk) seek(after cluster.LSN) int {
	if after <= c.prev {
		return 0
	}
	lo, hi := 0, len(c.marks)
	for lo < hi { // the last mark at or below after
		mid := (lo + hi) / 2
		if c.marks[mid].lsn <= after {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	off := 0
	if lo > 0 {
		off = c.marks[lo-1].off
	}
	for off < len(c.buf) && entryLSN(c.buf[off:]) <= after {
		off += entrySize(c.buf[off:])
	}
	return off
}

// cut returns whole entries from the offset off on: at least one, and others up to max bytes and to
// the LSN limit.
func (c *chunk) cut(off, max int, limit cluster.LSN) ([]byte, cluster.LSN, error) {
	if len(c.buf)-off <= max && c.last <= limit {
		return c.buf[off:len(c.buf):len(c.buf)], c.last, nil
	}
	end, last := off, cluster.LSN(0)
	for end < len(c.buf) {
		n := entrySize(c.buf[end:])
		if end > off && (end+n-off > max || entryLSN(c.buf[end:]) > limit) {
			break
		}
		last = entryLSN(c.buf[end:])
		end += n
	}
	return c.buf[off:end:end], last, nil
}

// bounds returns the LSN before the oldest entry in the ring, and that of the last entry that may
// be read.
func (r *ring) bounds() (floor, end cluster.LSN) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.floor, r.shipped
}

// last returns the LSN of the last entry, also if it may not be read yet.
func (r *ring) last() cluster.LSN {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.end
}

// size returns how much memory the ring holds.
func (r *ring) size() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.bytes
}

// distance returns roughly how many bytes of entries above after are in the ring.
func (r *ring) distance(after cluster.LSN) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	var n int64
	for i := len(r.chunks) - 1; i >= 0; i-- {
		c := r.chunks[i]
		if c.last <= after {
			break
		}
		if c.prev >= after {
			n += int64(len(c.buf))
			continue
		}
		span := uint64(c.last - c.prev)
		n += int64(float64(len(c.buf)) * float64(c.last-after) / float64(max(span, 1)))
	}
	return n
}

func entrySize(b []byte) int        { return int(binary.LittleEndian.Uint32(b)) }
func entryLSN(b []byte) cluster.LSN { return cluster.LSN(binary.LittleEndian.Uint64(b[8:])) }

// decodeEntry reads the entry at the start of b, and appends its records to recs. It returns the
// entry's LSN, the records and the entry's length. Keys and values are parts of b. It checks
// everything, because the bytes came from the network.
func decodeEntry(b []byte, recs []record.Record) (cluster.LSN, []record.Record, int, error) {
	if len(b) < entryHeader {
		return 0, recs, 0, fmt.Errorf("%w: %d bytes left, a header has %d",
			errEntry, len(b), entryHeader)
	}
	size, count := entrySize(b), binary.LittleEndian.Uint32(b[4:])
	lsn := entryLSN(b)
	if size < entryHeader || size > len(b) ||
		count == 0 || int(count) > (size-entryHeader)/record.HeaderSize {
		return 0, recs, 0, fmt.Errorf("%w: LSN %d: %d bytes for %d records, %d bytes left",
			errEntry, lsn, size, count, len(b))
	}
	rest := b[entryHeader:size]
	for range count {
		r, n, err := record.Decode(rest)
		if err != nil {
			return 0, recs, 0, fmt.Errorf("%w: LSN %d: %w", errEntry, lsn, err)
		}
		if r.LSN != lsn {
			return 0, recs, 0, fmt.Errorf("%w: LSN %d holds a record of LSN %d",
				errEntry, lsn, r.LSN)
		}
		if err := r.Verify(); err != nil {
			return 0, recs, 0, fmt.Errorf("%w: LSN %d: %w", errEntry, lsn, err)
		}
		recs = append(recs, r)
		rest = rest[n:]
	}
	if len(rest) != 0 {
		return 0, recs, 0, fmt.Errorf("%w: LSN %d: %d bytes too many", errEntry, lsn, len(rest))
	}
	return lsn, recs, size, nil
}
