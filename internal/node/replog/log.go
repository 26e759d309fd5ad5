package replog

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/wait"
)

// A small log has smaller chunks, down to minChunk.
const chunkSize, minChunk = 256 << 10, 4 << 10

var (
	// ErrMisplaced refuses a try that is not meant for this place in the log. Nothing has happened.
	// It comes with the present position, and never reaches a caller.
	ErrMisplaced = errors.New("the write names another position in the log")
	// ErrGateClosed refuses an append of another epoch, or while the gate is closed.
	ErrGateClosed = errors.New("log: not accepting writes in this epoch")
	// ErrBehind means that the log has dropped the entries that a reader asks for.
	ErrBehind = errors.New("log: position is no longer kept")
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
	fills fills
	lent  bool // a reader has a part of buf, so the chunk must not be reused
	seen  bool // makeSlack has looked at it
}

type mark struct {
	lsn cluster.LSN // of the entry at off
	off int
}

const markBytes = 8 << 10

// Log is the node's log: a queue of chunks that all replicas read from. Its size is limited,
// except for what the engine has yet to commit, and for some slack after a large entry. Sending
// copies nothing, and another replica needs no buffer: readers get slices of the chunks, which the
// garbage collector keeps until they are done.
//
// Every write of the node takes mu, so little may happen under it (append.go).
type Log struct {
	// What every append changes comes first, in one cache line: that line has to move from
	// one processor to the next while the lock is held.
	mu      sync.Mutex
	end     cluster.LSN
	shipped cluster.LSN // last LSN that may be read: end, or what the engine has committed
	next    cluster.LSN // the term that may append assigns no lower LSN
	epoch   cluster.Epoch
	open    bool // the term of epoch may append
	locked  bool // see LockGate
	held    bool // the engine is on disk, and Ship says what may be read
	limit   int64
	floor   cluster.LSN // LSN before the oldest entry in the log

	chunks  []*chunk  // oldest first; the last one is being filled
	bytes   int64     // capacity of all chunks
	spare   *chunk    // an empty chunk of chunkSize bytes, or nil; not in bytes
	waiting []*Reader // readers that wait for the next entry

	slack   int64     // bytes that the log may hold above its limit
	slackAt time.Time // when an entry last needed that much

	early cluster.LSN // see ShipEarly

	Commits wait.Event // for watches: the commit point has moved; has a lock of its own
	tail    *tail      // may be nil; with it, Go puts the log at the start of a cache line

	// Every read loads this, so it has a cache line that appends do not change.
	exposed atomic.Uint64 // see Expose
	_       [56]byte
}

// New returns an empty log of about limit bytes, whose first entry will come after end. With held,
// readers get only what Ship has released.
func New(limit int64, end cluster.LSN, held bool) *Log {
	return &Log{limit: limit, end: end, floor: end, held: held, shipped: end}
}

// Ship lets readers have the log up to lsn, which this node's own store has committed.
func (r *Log) Ship(lsn cluster.LSN) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if lsn = min(lsn, r.end); lsn > r.shipped {
		r.shipped = lsn
		r.trim()
		r.wake(lsn > r.early, true)
	}
}

// ShipEarly is Ship for readers with Early set. The store has accepted the entries, and may yet
// fail to commit them.
func (r *Log) ShipEarly(lsn cluster.LSN) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if lsn = min(lsn, r.end); lsn > r.early {
		r.early = lsn
		r.wake(true, false)
	}
}

// Expose notes that a run of a transaction may have seen the entry at lsn, although this node's
// store may not show it yet. Read does the same for the entries that a replica gets early.
func (r *Log) Expose(lsn cluster.LSN) {
	for old := r.exposed.Load(); old < uint64(lsn); old = r.exposed.Load() {
		r.exposed.CompareAndSwap(old, uint64(lsn))
	}
}

// Exposed returns the highest LSN that Expose has got. It takes no lock.
func (r *Log) Exposed() cluster.LSN { return cluster.LSN(r.exposed.Load()) }

// grown records the new end of the log. The caller holds mu.
func (r *Log) grown(end cluster.LSN) {
	r.end = end
	if !r.held {
		r.shipped = end
		r.wake(true, true)
	}
}

// OpenGate lets the term of an epoch append, with LSNs from first on.
func (r *Log) OpenGate(epoch cluster.Epoch, first cluster.LSN) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.epoch = epoch
	r.open = !r.locked
	r.next = first
}

// CloseGate refuses appends from here on. After it has returned, the end of the log does not move
// until a gate is opened again.
func (r *Log) CloseGate() cluster.LSN {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open = false
	return r.end
}

// LockGate refuses appends until Restart, even after OpenGate. It is for a store that has refused
// an entry of the log.
func (r *Log) LockGate() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open, r.locked = false, true
}

// Restart empties the log. The next entry comes after end. This is needed whenever the content of
// the store was replaced.
func (r *Log) Restart(end cluster.LSN) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.chunks = nil
	r.bytes = 0
	r.spare = nil
	r.locked = false
	r.tail.forget()
	r.end = end
	r.floor = end
	r.shipped = end
	r.early = 0
	r.exposed.Store(0)
	r.wake(true, true)
}

// trim drops the oldest chunks. Entries that may not be read yet stay, and do not count against the
// limit. If they were dropped too early, a replica that had caught up would be behind. It would get
// one delta after the other, each up to where the engine is, for as long as the engine takes to
// commit.
func (r *Log) trim() {
	r.makeSlack()
	bytes, first := r.bytes-r.slack, len(r.chunks)-1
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
		if !old.lent && cap(old.buf) == chunkSize && old.fills.done() {
			// Without a replica no chunk is ever read. A reused one need not be cleared.
			old.buf = old.buf[:0]
			old.marks = old.marks[:0]
			old.fills = old.fills[:0]
			r.spare = old
		}
	}
}

// makeSlack keeps a large entry from pushing out what nobody has had the time to read, and from
// being pushed out itself by the next write. Else even an idle watch of other keys would have a
// gap. The slack is for two such entries: a replica may learn only with the second one that the
// first is committed. The caller holds mu.
func (r *Log) makeSlack() {
	if len(r.chunks) == 0 || r.chunks[len(r.chunks)-1].seen {
		return
	}
	c := r.chunks[len(r.chunks)-1]
	c.seen = true
	size := int64(cap(c.buf))
	// A much smaller entry does not prolong the slack.
	if size > max(r.limit/4, chunkSize, r.slack/4) {
		r.slack, r.slackAt = max(r.slack, 2*size), time.Now()
	}
}

// EndSlack returns the log to its limit, once the readers have had that much time.
func (r *Log) EndSlack(after time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.slack > 0 && time.Since(r.slackAt) >= after {
		r.slack = 0
		r.trim()
	}
}

// Bounds returns the LSN before the oldest entry in the log, and that of the last entry that may
// be read.
func (r *Log) Bounds() (floor, end cluster.LSN) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.floor, r.shipped
}

// Last returns the LSN of the last entry, also if it may not be read yet.
func (r *Log) Last() cluster.LSN {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.end
}

// Size returns how much memory the log holds.
func (r *Log) Size() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.bytes
}

// ShippedSize is Size without the chunks that hold entries which may not be read yet. The limit is
// for this size.
func (r *Log) ShippedSize() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.bytes
	for i := len(r.chunks) - 1; i >= 0 && r.chunks[i].last > r.shipped; i-- {
		n -= int64(cap(r.chunks[i].buf))
	}
	return n
}

// Distance returns roughly how many bytes of entries above after are in the log.
func (r *Log) Distance(after cluster.LSN) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	var n int64
	if r.tail != nil && after < r.floor {
		n = int64(min(r.floor-after, 1<<32)) * guessedEntry
	}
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
