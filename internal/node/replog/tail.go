package replog

import (
	"slices"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/logentry"
	"github.com/hessonite/kv/internal/storage/record"
)

const (
	// maxSearch is how much of the tail Find reads. Its callers hold the locks of shards.
	maxSearch = 8 << 20
	// guessedEntry is the size that Distance assumes for an entry of the tail.
	guessedEntry = 128
	keptPieces   = 4
)

// tail reads the entries that are no longer in memory from an engine's disk. It keeps the last
// pieces that it has read, because a watch takes only a few entries at a time.
type tail struct {
	storage.Tail

	mu       sync.Mutex // taken alone, or after Log.mu
	pieces   []*chunk   // the newest last
	restarts int
}

// UseTail lets readers have older entries from an engine. Call it before the log is used.
func (r *Log) UseTail(t storage.Tail) { r.tail = &tail{Tail: t} }

// Reach returns the LSN before the oldest entry that can be read, in memory or in the tail.
func (r *Log) Reach() cluster.LSN {
	floor, _ := r.Bounds()
	if r.tail != nil {
		if older, ok := r.tail.TailFloor(); ok {
			return min(floor, older)
		}
	}
	return floor
}

// forget drops the pieces, because the store was replaced. t may be nil.
func (t *tail) forget() {
	if t != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.pieces, t.restarts = nil, t.restarts+1
	}
}

// read is Log.Read for the entries up to floor. t may be nil.
func (t *tail) read(after, floor cluster.LSN, size int) ([]byte, cluster.LSN, error) {
	if t == nil {
		return nil, 0, ErrBehind
	}
	c, restarts := t.pieceAbove(after)
	if c == nil {
		b, ok := t.ReadTail(after, floor, max(size, chunkSize))
		if !ok {
			return nil, 0, ErrBehind
		}
		c = &chunk{buf: b, prev: after, last: after}
		for ; len(b) > 0; b = b[logentry.Size(b):] {
			c.last = logentry.LSN(b)
		}
		t.keep(c, restarts)
	}
	b, last := c.cut(c.seek(after), size, c.last)
	return b, last, nil
}

// pieceAbove returns the piece that has the next entry above after, or nil.
func (t *tail) pieceAbove(after cluster.LSN) (_ *chunk, restarts int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.pieces {
		if c.prev <= after && after < c.last {
			return c, t.restarts
		}
	}
	return nil, t.restarts
}

// keep keeps a piece, unless it is large, or was read before the log restarted.
func (t *tail) keep(c *chunk, restarts int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if restarts == t.restarts && len(c.buf) <= chunkSize {
		t.pieces = append(slices.Clone(t.pieces[max(0, len(t.pieces)+1-keptPieces):]), c)
	}
}

// findInTail is Find for the entries up to floor.
func (r *Log) findInTail(id record.WriteID, after, floor cluster.LSN) (cluster.LSN, bool) {
	if after >= floor {
		return 0, true
	}
	if r.tail == nil {
		return 0, false
	}
	b, _ := r.tail.ReadTail(after, floor, maxSearch)
	for ; len(b) > 0; b = b[logentry.Size(b):] {
		after = logentry.LSN(b)
		if logentry.ID(b) == id {
			return after, true
		}
	}
	return 0, after == floor
}
