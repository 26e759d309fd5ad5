package admit

import (
	"testing"
	"time"
)

func TestWaiterLeavesWhileItCouldStillUseItsTurn(t *testing.T) {
	began := time.Unix(0, 0)
	for total, want := range map[time.Duration]time.Duration{
		time.Second:     time.Second / 2,
		3 * time.Second: 2 * time.Second,
		time.Minute:     45 * time.Second,
	} {
		if got := LeavesAt(began.Add(-time.Hour), began, began.Add(total)).Sub(began); got != want {
			t.Errorf("with %v it leaves after %v, want %v", total, got, want)
		}
	}
}

func TestNobodyLeavesABurstEarly(t *testing.T) {
	formed := time.Unix(0, 0)
	for _, joined := range []time.Duration{0, 100 * time.Millisecond, 400 * time.Millisecond} {
		got := LeavesAt(formed, formed.Add(joined), formed.Add(time.Second)).Sub(formed)
		if want := 750 * time.Millisecond; got != want {
			t.Errorf("who joins after %v leaves after %v, want %v", joined, got, want)
		}
	}
}
