package wait

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleepOrWake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		began, wake := time.Now(), make(chan struct{}, 1)
		wake <- struct{}{}
		for _, want := range []struct {
			at  time.Duration
			err error
		}{{0, nil}, {time.Minute, nil}, {90 * time.Second, context.DeadlineExceeded}} {
			err := SleepOrWake(ctx, time.Minute, wake)
			if at := time.Since(began); at != want.at || err != want.err {
				t.Errorf("got %v at %v, want %v at %v", err, at, want.err, want.at)
			}
		}
	})
}

func TestDouble(t *testing.T) {
	for last, want := range map[time.Duration]time.Duration{0: 3, 3: 6, 6: 10} {
		if got := Double(last, 3, 10); got != want {
			t.Errorf("after %d: %d, want %d", last, got, want)
		}
	}
}
