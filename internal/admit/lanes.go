package admit

import (
	"container/heap"
	"container/list"
	"math/bits"
	"time"
)

// Class tells what a write is for.
type Class uint8

// The classes.
const (
	Ordinary Class = iota
	// Finishing completes work that is under way, such as a transaction that holds keys.
	Finishing
	// Lease renews the lease of a lock or of a consumer.
	Lease
)

// Claim describes a write to a gate.
type Claim struct {
	Bytes int
	Class Class
	// Rank decides who passes if not all can. The parts of a transaction have the same, so that
	// the gates of all its groups decide alike. For 0, the gate draws one.
	Rank uint64
	// Source is the slot, which all keys of a partition or a {tag} share. If not all can pass, the
	// source with the most waiters is turned away first.
	Source uint16
	// Early says that further commits have to follow within the caller's time, as after a prepare.
	Early bool
}

// Leases and finishing writes have a lane each. Ordinary writes have one for each range of sizes:
// up to 512 bytes, 4 KiB, 32 KiB, 256 KiB, and above. The lanes in which writes wait get equal
// shares of the bytes, so no flood in one of them starves another.
const (
	leaseLane = iota
	finishingLane
	smallestLane
	numLanes = smallestLane + 5

	// finishingShares is how many shares the finishing writes get.
	finishingShares = 4
	// maxWaiters is how many writes may wait in one lane.
	maxWaiters = 1 << 15
)

func (c Claim) lane() int {
	switch c.Class {
	case Lease:
		return leaseLane
	case Finishing:
		return finishingLane
	}
	return min(smallestLane+(bits.Len(uint(max(c.Bytes-1, 0)>>9))+2)/3, numLanes-1)
}

// waiter is a write that waits before a gate.
type waiter struct {
	Claim
	since   time.Time
	ample   time.Duration // it can wait that long, and still has ample time left
	served  int64         // lane.served when it came
	outcome chan error    // buffered

	inOrder *list.Element // nil once it has left its lane
	index   int           // in lane.byRank
}

// lane holds the waiters of one sort.
type lane struct {
	inOrder list.List // of their arrival
	byRank  rankHeap
	sources map[uint16]int // how many of each wait
	since   time.Time      // when it was last empty
	bytes   int64          // of the waiters
	served  int64          // all bytes that have passed after a wait
	turn    int64          // the lane with the lowest is served next

	refusedAt time.Time // when a waiter last ran out of time

	// A caller without a deadline may cancel instead. These are moving averages: the share of the
	// waiters that have left in that way, and how long they had waited.
	quitShare float64
	quitAfter time.Duration
}

// hasStood returns for how long the lane has not been empty.
func (l *lane) hasStood(now time.Time) time.Duration {
	if len(l.byRank) == 0 {
		return 0
	}
	return now.Sub(l.since)
}

func (l *lane) add(w *waiter) {
	if len(l.byRank) == 0 {
		l.since = w.since
	}
	w.served, w.inOrder = l.served, l.inOrder.PushBack(w)
	if l.sources == nil {
		l.sources = map[uint16]int{}
	}
	l.sources[w.Source]++
	// The only waiter of a source outranks all that have come to others of theirs.
	w.Rank = (w.Rank>>1 | 1<<63) / uint64(l.sources[w.Source])
	heap.Push(&l.byRank, w)
	l.bytes += int64(w.Bytes)
}

func (l *lane) remove(w *waiter) {
	l.inOrder.Remove(w.inOrder)
	heap.Remove(&l.byRank, w.index)
	l.bytes -= int64(w.Bytes)
	w.inOrder = nil
	l.sources[w.Source]--
	if l.sources[w.Source] == 0 {
		delete(l.sources, w.Source)
	}
}

// isModest reports whether a source would have far fewer waiters than the average one. Its write
// may wait where there is no more place for others.
func (l *lane) isModest(source uint16) bool {
	return 4*(l.sources[source]+1)*len(l.sources) < len(l.byRank)
}

// holdsEndOfBurst reports whether the oldest waiter has used a quarter of its time in a queue that
// is new, and has fewer bytes than were done lately. Then the window may only be too small, because
// it takes some commits to learn that they have become slow.
func (l *lane) holdsEndOfBurst(now time.Time, doneLately float64) bool {
	w := l.inOrder.Front().Value.(*waiter)
	if w.Early || now.Sub(w.since) < w.ample/2 {
		return false
	}
	isNew := l.hasStood(now) < w.ample*3/2 && now.Sub(l.refusedAt) > 2*w.ample
	return isNew && float64(l.bytes) < doneLately
}

// next returns who passes next. That is the oldest waiter, as long as all get their turn in time.
// Otherwise the oldest would always be one that has hardly any time left. Then the highest rank
// passes, of those that have not waited for long.
func (l *lane) next(now time.Time) *waiter {
	oldest, newest := l.inOrder.Front().Value.(*waiter), l.inOrder.Back().Value.(*waiter)
	ample, waited := l.ampleFor(newest), now.Sub(oldest.since)
	// At the lane's recent rate, the newest would wait bytes/served times as long as the oldest.
	served := l.served - oldest.served
	if waited <= ample/2 || float64(l.bytes)*float64(waited) <= float64(served)*float64(ample) {
		return oldest
	}
	for w := l.byRank[0]; w.Rank > 0; w = l.byRank[0] {
		if now.Sub(w.since) <= l.ampleFor(w)/4 {
			return w
		}
		w.Rank = 0
		heap.Fix(&l.byRank, 0)
	}
	return newest
}

// ampleFor goes by the callers that cancel, if these are many.
func (l *lane) ampleFor(w *waiter) time.Duration {
	if l.quitShare > 0.25 {
		return min(w.ample, l.quitAfter/2)
	}
	return w.ample
}

// averaged is over about how many waiters the averages of a lane are taken.
const averaged = 16

func (l *lane) noteQuit(waited time.Duration) {
	l.quitShare += (1 - l.quitShare) / averaged
	l.quitAfter += time.Duration(float64(waited-l.quitAfter) / averaged / l.quitShare)
}

// lanes share the bytes by start-time fair queuing.
type lanes struct {
	all  [numLanes]lane
	turn int64 // of the lane that was served last
}

// add queues a waiter, unless its lane is too full.
func (ls *lanes) add(w *waiter) bool {
	l := &ls.all[w.lane()]
	if len(l.byRank) >= maxWaiters && !l.isModest(w.Source) {
		return false
	}
	l.turn = max(l.turn, ls.turn) // a lane saves nothing up while it is empty
	l.add(w)
	return true
}

// due returns the lane that is served next. Somebody must be waiting.
func (ls *lanes) due() *lane {
	var first *lane
	for i := range ls.all {
		if l := &ls.all[i]; len(l.byRank) > 0 && (first == nil || l.turn < first.turn) {
			first = l
		}
	}
	return first
}

// take removes who passes next from the lane that is due.
func (ls *lanes) take(first *lane, now time.Time) *waiter {
	w := first.next(now)
	first.remove(w)
	first.quitShare -= first.quitShare / averaged
	cost := int64(w.Bytes)
	first.served += cost
	if w.Class == Finishing {
		cost /= finishingShares
	}
	ls.turn, first.turn = first.turn, first.turn+cost+1
	return w
}

// rankHeap has the highest rank first.
type rankHeap []*waiter

func (h rankHeap) Len() int           { return len(h) }
func (h rankHeap) Less(i, j int) bool { return h[i].Rank > h[j].Rank }
func (h rankHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i]; h[i].index, h[j].index = i, j }
func (h *rankHeap) Push(x any)        { w := x.(*waiter); w.index = len(*h); *h = append(*h, w) }

func (h *rankHeap) Pop() any {
	last := len(*h) - 1
	w := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	return w
}
