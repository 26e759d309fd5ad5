package admit

import (
	"testing"
	"time"
)

// A burst meets an idle disk that has become slow. Its first write has waited for no other commit,
// so the window must not go on with one commit at a time.
func TestFirstWriteOfABurstShowsTheLatency(t *testing.T) {
	const latency = 160 * time.Millisecond
	w := window{size: 171 << 10, limit: MaxWindow, rounds: 2.5, target: 171 * time.Millisecond}
	began := time.Now()
	w.add(1, 10<<10, began)
	w.reached = 1
	w.advance(began.Add(latency), true)
	if w.target < 2*latency {
		t.Errorf("the target is %v after a commit of %v", w.target, latency)
	}
}

// Groups share a disk, so a write may wait for a whole commit of another before its own.
func TestWaitForRunningCommitIsNoLatency(t *testing.T) {
	const latency = 85 * time.Millisecond
	began := time.Now()
	w := window{size: 166 << 10, limit: MaxWindow, rounds: 2.5, doneAt: began}
	target := w.targetFor(latency)
	w.target = target
	w.add(1, 48<<10, began)
	w.reached = 1
	w.advance(began.Add(2*latency), false)
	if w.target != target {
		t.Errorf("the target has gone from %v to %v", target, w.target)
	}
}

func TestMarkThatIsReportedLateCountsAsAheadOfTheNext(t *testing.T) {
	var w window
	w.add(2, 4<<10, time.Now())
	w.add(1, 1<<20, time.Now())
	if last := w.marks[1]; last.position != 2 || last.ahead != 1<<20 {
		t.Errorf("the last mark is at %d, behind %d bytes", last.position, last.ahead)
	}
}
