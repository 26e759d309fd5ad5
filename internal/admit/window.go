package admit

import (
	"slices"
	"time"
)

const (
	// minWindow is how many bytes may always be under way.
	minWindow = 16 << 10
	// firstWindow applies until something was measured.
	firstWindow = 256 << 10
	// MaxWindow bounds the memory, however fast and far the other end is.
	MaxWindow = 16 << 20
	// markBytes is how many bytes share a mark, while there is one already. So most small writes
	// take no lock.
	markBytes = 4 << 10
	// slack is how long writes may queue behind a gate, beyond what the full rate needs.
	slack = 25 * time.Millisecond
	// maxTarget keeps a large write on a narrow link from passing for a long distance.
	maxTarget = 2 * time.Second
	// lateTargets is for how many target times all bytes may be late, before the window has to
	// shrink whatever the rate.
	lateTargets = 16
)

// window follows the rate and the latency of what is behind a gate, as the congestion window of
// TCP Vegas does. It is as large as what gets done within target.
type window struct {
	size   int64
	limit  int64         // of size
	rounds float64       // see NewGate
	target time.Duration // the longest that bytes should be under way; 0 until one was measured

	marks    []mark // what is under way, oldest first
	underWay int64
	done     int64  // all bytes that have ever been done
	reached  uint64 // position

	// light is the latency of the last mark that had hardly any bytes before it, and lightAt when
	// it was done.
	light   time.Duration
	lightAt time.Time

	lateSince time.Time // zero if the last mark was in time
}

// mark stands for some bytes that are done when a position is reached.
type mark struct {
	position uint64
	bytes    int64
	at       time.Time
	ahead    int64 // window.underWay at that time
	done     int64 // window.done at that time
}

// room returns how many more bytes may be under way.
func (w *window) room() int64 { return min(w.size, w.limit) - w.underWay }

func (w *window) add(position uint64, bytes int64, now time.Time) {
	if position <= w.reached {
		return
	}
	if len(w.marks) > 0 && w.target > 0 && now.Sub(w.marks[0].at) > w.target {
		w.size = minWindow // until the overdue bytes are done, and tell the rate
	}
	w.marks = append(w.marks, mark{position, bytes, now, w.underWay, w.done})
	w.underWay += bytes
}

// isDue reports whether advance has anything to do.
func (w *window) isDue() bool { return len(w.marks) > 0 && w.marks[0].position <= w.reached }

// advance drops the marks that were reached, and adapts the window to the oldest of them.
func (w *window) advance(now time.Time) {
	first, n := w.marks[0], 0
	for ; n < len(w.marks) && w.marks[n].position <= w.reached; n++ {
		w.underWay -= w.marks[n].bytes
		w.done += w.marks[n].bytes
	}
	w.marks = slices.Delete(w.marks, 0, n)
	took := max(now.Sub(first.at), time.Microsecond)
	w.aim(first, took, now)
	fits := float64(w.done-first.done) * float64(w.target) / float64(took)
	switch {
	case took <= w.target:
		// Few writes do not show how many would fit. So the window shrinks only if they were late.
		fits, w.lateSince = max(fits, float64(w.size)), time.Time{}
	case w.lateSince.IsZero():
		w.lateSince = now
	case now.Sub(w.lateSince) > lateTargets*w.target:
		// The last write that passes reaches beyond the window. So the rate alone can keep a few
		// large writes under way for good, and none is ever alone to show that the disk is slower.
		fits = min(fits, float64(w.size)*float64(w.target)/float64(took))
	}
	w.size = int64(min(max(fits, minWindow), MaxWindow))
}

func targetFor(rounds float64, latency time.Duration) time.Duration {
	return min(time.Duration(rounds*float64(latency))+slack, maxTarget)
}

// aim adapts the target to the latency of a mark. A long latency raises it only if no queue can be
// the cause, and only the second time in a row, because one stall says nothing.
func (w *window) aim(m mark, took time.Duration, now time.Time) {
	enough := targetFor(w.rounds, took)
	if w.target == 0 {
		w.target = enough
	} else if enough < w.target {
		w.size = int64(float64(w.size) * float64(enough) / float64(w.target))
		w.target = enough
	}
	if m.ahead <= minWindow && !m.at.Before(w.lightAt) {
		rounds := w.rounds // with less, the window could stay too small for good
		if m.ahead > 0 {
			rounds = 1.5 // the latency includes a wait for the bytes ahead
		}
		w.target = max(w.target, targetFor(rounds, min(took, w.light)))
		w.light, w.lightAt = took, now
	}
}
