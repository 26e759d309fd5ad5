package queue

import (
	"container/heap"
	"fmt"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
)

// Entry holds the changes of one LSN.
type Entry struct {
	LSN     cluster.LSN
	Changes []layout.Change
	Size    int64 // of the encoded records
	Empties bool  // it empties shards
	Write   record.WriteID
	shards  [cluster.NumShards / 64]uint64 // a bit for each that it changes
}

// Touches reports whether the entry has a change of a shard.
func (e *Entry) Touches(s cluster.Shard) bool { return e.shards[s/64]>>(s%64)&1 != 0 }

// bulkChanges is the number of changes above which an entry counts as bulk work, such as a load.
const bulkChanges = 256

// NewEntry returns the entry that has these records. It copies their keys and values.
func NewEntry(lsn cluster.LSN, recs []record.Record) (*Entry, error) {
	empties, err := storage.Empties(recs)
	if err != nil {
		return nil, err
	}
	var e *Entry
	if len(recs) == 1 {
		both := new(struct { // saves an allocation: most entries have one change
			Entry
			one [1]layout.Change
		})
		e, both.Changes = &both.Entry, both.one[:]
	} else {
		e = &Entry{Changes: make([]layout.Change, len(recs))}
	}
	e.LSN, e.Empties = lsn, empties
	for i := range recs {
		e.Changes[i] = layout.NewChange(lsn, &recs[i])
		e.Changes[i].Bulk = len(recs) > bulkChanges
		e.Size += int64(e.Changes[i].Size)
		e.Write = recs[0].Write
		s := recs[i].Slot.Shard()
		e.shards[s/64] |= 1 << (s % 64)
	}
	return e, nil
}

// Queue holds what was applied and is not committed yet. Many goroutines add entries, nearly in the
// order of their LSNs. The entries leave in exactly that order.
type Queue struct {
	mu      sync.Mutex
	waiting entryHeap
	next    cluster.LSN // the next LSN; it may turn out to have no entry
	skipped cluster.LSN // up to here, an LSN has an entry only if it is in waiting
	// reigns are those of the history. There may be a gap in the LSNs before the first one of a
	// term. That LSN then follows the last one that the term took over.
	reigns    []cluster.Reign
	highest   cluster.LSN // applied or skipped
	done      cluster.LSN // committed
	bytes     int64       // of what is not committed
	fault     error
	reported  bool // report has had the fault
	reporting bool // a call of report is under way
	closed    bool
	waiters   []waiter
	paced     chan struct{} // closed when bytes go down; nil if nobody waits
	report    func(cluster.LSN, error)
}

type waiter struct {
	lsn cluster.LSN
	ch  chan struct{}
}

// entryHeap is a heap, ordered by LSN.
type entryHeap []*Entry

func (h entryHeap) Len() int           { return len(h) }
func (h entryHeap) Less(i, j int) bool { return h[i].LSN < h[j].LSN }
func (h entryHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *entryHeap) Push(x any)        { *h = append(*h, x.(*Entry)) }
func (h *entryHeap) Pop() any {
	old := *h
	x := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	return x
}

// Restart sets the queue to a base, and drops what was waiting.
func (q *Queue) Restart(base cluster.LSN, h cluster.History) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.reigns = h.Reigns
	q.waiting, q.bytes = nil, 0
	q.next = base + 1
	q.skipped = base
	q.highest = base
	q.committed(base)
}

// Push adds an entry. It fails after a fault, or if the queue has passed the LSN.
func (q *Queue) Push(e *Entry) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.fault != nil:
		return q.fault
	case q.closed:
		return storage.ErrClosed
	case e.LSN < q.next:
		return fmt.Errorf("%w: LSN %d is applied after the log has gone on to %d",
			storage.ErrCorrupt, e.LSN, q.next)
	}
	heap.Push(&q.waiting, e)
	q.highest = max(q.highest, e.LSN)
	q.bytes += e.Size
	return nil
}

// Skip notes that no LSN up to this one gets an entry any more.
func (q *Queue) Skip(lsn cluster.LSN) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.fault != nil {
		return // an LSN without an entry may be one that push has refused since the fault
	}
	q.skipped = max(q.skipped, lsn)
	q.highest = max(q.highest, lsn)
}

// IdleAt reports whether a base at that LSN has nothing to commit.
func (q *Queue) IdleAt(base cluster.LSN) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting) == 0 && q.skipped <= base && q.next == base+1
}

// Unbroken returns an LSN up to which every entry has been pushed. While a writer has yet to push
// one in between, it counts none of those that wait.
func (q *Queue) Unbroken() cluster.LSN {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.highest == q.next-1+cluster.LSN(len(q.waiting)) {
		return q.highest
	}
	return q.next - 1
}

// Take returns the next entry, if it is there and fit accepts it for the run. Otherwise it returns
// nil.
func (q *Queue) Take(fit func(*Entry) bool) *Entry {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == 0 || q.fault != nil {
		return nil
	}
	e := q.waiting[0]
	if e.LSN != q.next && e.LSN > q.skipped && !q.opens(e.LSN) || !fit(e) {
		return nil
	}
	heap.Pop(&q.waiting)
	q.next = e.LSN + 1
	return e
}

// opens reports whether the LSN is the first one of a term, and the last one that the term took
// over has been taken. The caller holds mu.
func (q *Queue) opens(lsn cluster.LSN) bool {
	for i := len(q.reigns) - 1; i >= 0 && q.reigns[i].First >= lsn; i-- {
		if r := q.reigns[i]; r.First == lsn {
			return r.Before() == q.next-1
		}
	}
	return false
}

// Follow sets the history whose terms the LSNs follow.
func (q *Queue) Follow(h cluster.History) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.reigns = h.Reigns
}

// Reached returns the LSN that the base has once everything that take has returned is committed.
func (q *Queue) Reached() cluster.LSN {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.skipped >= q.next && (len(q.waiting) == 0 || q.waiting[0].LSN > q.skipped) {
		q.next = q.skipped + 1
	}
	return q.next - 1
}

// Commit notes that the base has reached the LSN, wakes those who wait for it, and calls report.
func (q *Queue) Commit(lsn cluster.LSN, bytes int64) {
	q.mu.Lock()
	q.bytes -= bytes
	q.committed(lsn)
	report := q.report
	if q.reported || report == nil { // after the fault, report gets nothing more
		q.mu.Unlock()
		return
	}
	q.reporting = true
	q.mu.Unlock()
	report(lsn, nil)
	q.endReport()
}

func (q *Queue) endReport() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.reporting = false
}

func (q *Queue) committed(lsn cluster.LSN) {
	q.done = lsn
	kept := q.waiters[:0]
	for _, w := range q.waiters {
		if w.lsn <= lsn {
			close(w.ch)
		} else {
			kept = append(kept, w)
		}
	}
	clear(q.waiters[len(kept):])
	q.waiters = kept
	q.unpace()
}

func (q *Queue) unpace() {
	if q.paced != nil {
		close(q.paced)
		q.paced = nil
	}
}

// Fail ends all committing.
func (q *Queue) Fail(err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.fault == nil {
		q.fault = err
		q.wakeAll()
	}
}

// ReportFault calls report with the fault, once. The committer calls ReportFault, and so does a
// goroutine that finds out that the committer is stuck. If a call of report is under way, the
// committer calls ReportFault after it.
func (q *Queue) ReportFault() {
	q.mu.Lock()
	if q.fault == nil || q.reported || q.reporting || q.report == nil {
		q.mu.Unlock()
		return
	}
	q.reported, q.reporting = true, true
	report := q.report
	lsn := q.done
	fault := q.fault
	q.mu.Unlock()
	report(lsn, fault)
	q.endReport()
}

// Revive ends a fault. What the engine held is gone.
func (q *Queue) Revive() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.closed {
		q.fault, q.reported = nil, false
	}
}

// Close closes the queue, and returns the fault if there was one.
func (q *Queue) Close() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	fault := q.fault
	if q.fault == nil {
		q.fault = storage.ErrClosed
	}
	q.wakeAll()
	return fault
}

func (q *Queue) wakeAll() {
	for _, w := range q.waiters {
		close(w.ch)
	}
	q.waiters = nil
	q.unpace()
}

// Err returns the fault, or nil.
func (q *Queue) Err() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.fault
}

// OnCommit sets the callback that gets each commit, and the fault.
func (q *Queue) OnCommit(f func(cluster.LSN, error)) {
	q.mu.Lock()
	q.report = f
	q.mu.Unlock()
	q.ReportFault() // there may have been a fault already
}

// Pending returns the bytes that are not committed.
func (q *Queue) Pending() int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.bytes
}

// Flushed returns a channel that is closed when everything that was applied is committed. It
// returns nil if it is committed already. If there is a fault, it returns nil and the fault.
func (q *Queue) Flushed() (<-chan struct{}, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.fault != nil || q.done >= q.highest {
		return nil, q.fault
	}
	w := waiter{q.highest, make(chan struct{})}
	q.waiters = append(q.waiters, w)
	return w.ch, nil
}

// Pace returns a channel that is closed when fewer bytes wait than now. It returns nil if fewer
// than limit bytes wait. If there is a fault, it returns nil and the fault.
func (q *Queue) Pace(limit int64) (<-chan struct{}, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.fault != nil || q.bytes < limit {
		return nil, q.fault
	}
	if q.paced == nil {
		q.paced = make(chan struct{})
	}
	return q.paced, nil
}
