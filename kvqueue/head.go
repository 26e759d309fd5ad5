package kvqueue

import (
	"hash/crc32"
	"slices"
	"strings"
	"time"
)

const (
	// headSize is how many waiting jobs a consumer loads at a time. It keeps up to twice as many.
	headSize = 1024
	// stealAfter is how long a job is left to the consumer before this one in its order.
	stealAfter = 25 * time.Millisecond
)

// head is a consumer's copy of the first waiting jobs. It decides which of them to claim. It does
// no I/O, and gets the time as a value.
//
// Scans only ever go on from the horizon. So they never pass over the keys of finished jobs, which
// the engine may keep as tombstones for a while.
type head struct {
	jobs    []*waiter // sorted by name; all that there are up to the horizon
	horizon string    // the name of the last job that was loaded or kept
	whole   bool      // there is no job beyond the horizon
	gone    int       // how many jobs have left
}

// waiter is a job that waits.
type waiter struct {
	name  string
	due   time.Time
	hash  uint32
	taken bool // this consumer has claimed it, or is about to

	// When the job was first seen within the window, and head.gone at that time.
	seen     time.Time
	seenGone int
}

func (h *head) find(name string) (int, bool) {
	return slices.BinarySearchFunc(h.jobs, name, func(w *waiter, name string) int {
		return strings.Compare(w.name, name)
	})
}

func (h *head) add(name string) {
	i, found := h.find(name)
	if found || !h.whole && name > h.horizon {
		return
	}
	w := &waiter{name: name, due: dueOf(name), hash: crc32.ChecksumIEEE([]byte(name))}
	if h.jobs = slices.Insert(h.jobs, i, w); len(h.jobs) > 2*headSize {
		h.jobs = slices.Delete(h.jobs, headSize, len(h.jobs))
		h.horizon, h.whole = h.jobs[headSize-1].name, false
	}
}

func (h *head) remove(name string) {
	if i, found := h.find(name); found {
		copy(h.jobs[1:i+1], h.jobs[:i]) // most jobs leave near the front
		h.jobs[0], h.jobs, h.gone = nil, h.jobs[1:], h.gone+1
	}
}

// needsMore reports whether a scan should load the jobs behind the horizon.
func (h *head) needsMore() bool { return !h.whole && len(h.jobs) < headSize/2 }

// load adds the result of such a scan, which was limited to headSize.
func (h *head) load(names []string) {
	if h.whole = len(names) < headSize; len(names) > 0 {
		h.horizon = names[len(names)-1]
	}
	for _, name := range names {
		h.add(name)
	}
}

// share is the place of a consumer among all.
type share struct {
	index, of int
	workers   int // of this consumer
}

// rank says how many consumers come before this one for a job. Rank 0 makes it its own.
func (s share) rank(w *waiter) int { return (s.index + s.of - int(w.hash%uint32(s.of))) % s.of }

// choose marks up to count due jobs as taken, and returns them. If it has found fewer, it also
// returns when it may find more, or the zero time.
//
// It looks only at a window of the first jobs, which keeps the order. It takes its own first. Those
// of others it takes when they have waited in the window, and from the far end, because their
// owners work from the near one. A job that many have overtaken counts as its own.
func (h *head) choose(s share, count int, now time.Time) (chosen []*waiter, next time.Time) {
	size := min(max(16, 4*s.of*s.workers), headSize/2)
	var others []*waiter
	for _, w := range h.jobs {
		if len(chosen) == count || size == 0 {
			break
		} else if w.taken {
			continue
		} else if w.due.After(now) {
			next = sooner(next, w.due)
			break
		}
		if size--; w.seen.IsZero() {
			w.seen, w.seenGone = now, h.gone
		}
		rank := s.rank(w)
		switch free := w.seen.Add(time.Duration(rank) * stealAfter); {
		case free.After(now):
			next = sooner(next, free)
		case h.gone-w.seenGone >= rank*max(64, 16*s.of*s.workers):
			chosen = append(chosen, w)
		default:
			others = append(others, w)
		}
	}
	slices.Reverse(others)
	slices.SortStableFunc(others, func(a, b *waiter) int { return s.rank(a) - s.rank(b) })
	chosen = append(chosen, others[:min(len(others), count-len(chosen))]...)
	for _, w := range chosen {
		w.taken = true
	}
	return chosen, next
}

// sooner returns the earlier time. The zero time is never.
func sooner(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
