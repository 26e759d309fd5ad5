package kvqueue

import (
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/rawqueue"
)

const (
	// headSize is how many waiting jobs a consumer loads at a time. It keeps up to twice as many.
	headSize = 1024
	// stealAfter is how long a job is left to the consumer before this one in its order.
	stealAfter = 25 * time.Millisecond
)

// head is a consumer's copy of the first waiting jobs, or of the first entries of the run queue. It
// decides which of them to claim. It does no I/O, and gets the time as a value.
//
// Scans only ever go on from the horizon. So they never pass over the keys of finished jobs, which
// the engine may keep as tombstones for a while.
type head struct {
	jobs    []*waiter // sorted by compareDue; all that there are up to the horizon
	horizon string    // the last job that was loaded or kept, as rawqueue.SortKey gives it
	whole   bool      // there is no job beyond the horizon
	gone    int       // how many jobs have left
	prompts int       // how many of the jobs are prompt
}

// waiter is a job that waits, or an entry of the run queue.
type waiter struct {
	qkey   string
	due    time.Time
	prompt bool // it is due in any case
	hash   uint32
	taken  bool // this consumer has claimed it, or is about to

	// Whether the job was seen within the window, when that was first, and head.gone at that time.
	wasSeen  bool
	seen     time.Duration
	seenGone int
}

func compareDue(a, b string) int {
	return strings.Compare(rawqueue.SortKey(a), rawqueue.SortKey(b))
}

func (h *head) find(qkey string) (int, bool) {
	return slices.BinarySearchFunc(h.jobs, qkey, func(w *waiter, qkey string) int {
		return compareDue(w.qkey, qkey)
	})
}

func (h *head) add(qkey string) {
	i, found := h.find(qkey)
	if found || !h.whole && rawqueue.SortKey(qkey) > h.horizon {
		return
	}
	w := &waiter{qkey: qkey, hash: crc32.ChecksumIEEE([]byte(qkey))}
	if w.due, w.prompt = rawqueue.Timing(qkey); w.prompt {
		h.prompts++
	}
	if h.jobs = slices.Insert(h.jobs, i, w); len(h.jobs) > 2*headSize {
		h.uncount(h.jobs[headSize:]...)
		h.jobs = slices.Delete(h.jobs, headSize, len(h.jobs))
		h.horizon, h.whole = rawqueue.SortKey(h.jobs[headSize-1].qkey), false
	}
}

func (h *head) remove(qkey string) {
	if i, found := h.find(qkey); found {
		h.uncount(h.jobs[i])
		copy(h.jobs[1:i+1], h.jobs[:i]) // most jobs leave near the front
		h.jobs[0] = nil
		h.jobs = h.jobs[1:]
		h.gone++
	}
}

func (h *head) uncount(leaving ...*waiter) {
	for _, w := range leaving {
		if w.prompt {
			h.prompts--
		}
	}
}

// needsMore reports whether a scan should load the jobs behind the horizon.
func (h *head) needsMore() bool { return !h.whole && len(h.jobs) < headSize/2 }

// load adds the results of such scans, each of which was limited to headSize.
func (h *head) load(qkeys []string) {
	slices.SortFunc(qkeys, compareDue)
	qkeys = qkeys[:min(len(qkeys), headSize)]
	h.whole = len(qkeys) < headSize
	if len(qkeys) > 0 {
		h.horizon = rawqueue.SortKey(qkeys[len(qkeys)-1])
	}
	for _, qkey := range qkeys {
		h.add(qkey)
	}
}

// share is the position of a consumer among all.
type share struct {
	index, of int
	workers   int // of this consumer
}

// rank says how many consumers come before this one for a hash. Rank 0 makes it its own.
func (s share) rank(hash uint32) int { return (s.index + s.of - int(hash%uint32(s.of))) % s.of }

// moment is the present by two clocks.
type moment struct {
	wall time.Time     // the cluster's, which says whether a job is due
	age  time.Duration // the consumer's, which never steps back
}

// choose marks up to count due jobs as taken, and returns them. If it has found fewer, it also
// returns how soon it may find more, or never.
//
// It looks only at a window of the first jobs, which keeps the order. It takes its own first. Those
// of others it takes when they have waited in the window, and from the far end, because their
// owners work from the near one. A job that many have overtaken counts as its own.
func (h *head) choose(s share, count int, now moment) (chosen []*waiter, next time.Duration) {
	next = never
	size := min(max(16, 4*s.of*s.workers), headSize/2)
	var others []*waiter
	waits, prompts := false, h.prompts
	for _, w := range h.jobs {
		if len(chosen) == count || size == 0 || waits && prompts == 0 {
			break
		} else if w.prompt {
			prompts--
		}
		if w.taken {
			continue
		} else if !w.prompt && w.due.After(now.wall) {
			if !waits { // the first is the soonest
				next, waits = min(next, w.due.Sub(now.wall)), true
			}
			continue
		}
		size--
		if !w.wasSeen {
			w.wasSeen = true
			w.seen = now.age
			w.seenGone = h.gone
		}
		rank := s.rank(w.hash)
		switch free := w.seen + time.Duration(rank)*stealAfter; {
		case free > now.age:
			next = min(next, free-now.age)
		case h.gone-w.seenGone >= rank*max(64, 16*s.of*s.workers):
			chosen = append(chosen, w)
		default:
			others = append(others, w)
		}
	}
	slices.Reverse(others)
	slices.SortStableFunc(others, func(a, b *waiter) int { return s.rank(a.hash) - s.rank(b.hash) })
	chosen = append(chosen, others[:min(len(others), count-len(chosen))]...)
	for _, w := range chosen {
		w.taken = true
	}
	return chosen, next
}
