//go:build heavy

package kvbalance

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRollCallsComeFasterAfterAStall(t *testing.T) {
	const half = 500 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		var pace rollPace
		call := func(takes time.Duration) (pause time.Duration) {
			began := time.Now()
			time.Sleep(takes)
			pause = pace.pauseAfter(began, 3)
			time.Sleep(pause)
			return pause
		}
		if pause := call(time.Millisecond); pause <= half {
			t.Errorf("without a stall, the pause is %v", pause)
		}
		for stalled := time.Now(); time.Since(stalled) < 10*time.Second; {
			if pause := call(half); pause > half {
				t.Fatalf("%v after a stall, the pause is %v", time.Since(stalled), pause)
			}
		}
		time.Sleep(alertFor)
		if pause := call(half); pause <= half {
			t.Errorf("beside a host that is always slow, the pause is %v", pause)
		}
	})
}
