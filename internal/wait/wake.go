package wait

import (
	"context"
	"time"
)

// SleepOrWake is Sleep, but also ends when wake delivers a value or is closed. wake may be nil.
func SleepOrWake(ctx context.Context, d time.Duration, wake <-chan struct{}) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// Double returns the pause that follows last: twice as long, within least and most. It is for
// callers that keep the pause between attempts. A loop uses Pauses.
func Double(last, least, most time.Duration) time.Duration { return min(max(2*last, least), most) }
