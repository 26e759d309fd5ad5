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
		if got := LeavesAt(began, began.Add(total)).Sub(began); got != want {
			t.Errorf("with %v it leaves after %v, want %v", total, got, want)
		}
	}
}
