package wait

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestTimeoutIsNeverShortAndHardlyLonger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		timeouts := NewTimeouts(t.Context())
		for d := time.Duration(1); d < 100*time.Hour; d = 3*d + 1 {
			began := time.Now()
			ctx, release := timeouts.After(d)
			<-ctx.Done()
			late := time.Since(began) - d
			if late < 0 || late > min(d/slackShare, maxSlack) ||
				ctx.Err() != context.DeadlineExceeded {
				t.Errorf("a time-out of %v ends %v late, with %v", d, late, ctx.Err())
			}
			release()
		}
		for _, d := range []time.Duration{0, -1, math.MaxInt64} {
			ctx, release := timeouts.After(d)
			if time.Sleep(1000 * time.Hour); ctx.Err() != nil {
				t.Errorf("a time-out of %v has ended", d)
			}
			release()
		}
	})
}

func TestSharedTimeoutEndsWithItsLastUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		parent, cancel := context.WithCancel(t.Context())
		timeouts := NewTimeouts(parent)
		first, releaseFirst := timeouts.After(time.Minute)
		time.Sleep(time.Microsecond)
		second, releaseSecond := timeouts.After(time.Minute)
		other, releaseOther := timeouts.After(time.Second)
		defer releaseOther()
		if first != second || other == first {
			t.Fatal("only the first two time-outs should share a context")
		}
		if releaseFirst(); second.Err() != nil {
			t.Error("the context has ended while it is in use")
		}
		if releaseSecond(); second.Err() == nil {
			t.Error("the timer of an unused context keeps running")
		}
		if cancel(); other.Err() != context.Canceled {
			t.Errorf("after the end of its parent, a context reports %v", other.Err())
		}
	})
}
