package rawqueue

import (
	"errors"
	"time"
)

// Schedule says when a periodic job is due. It has the fields of kvqueue.Schedule.
type Schedule struct {
	Every  time.Duration `json:"every"`
	Offset time.Duration `json:"offset,omitempty"`
}

const maxEvery = 50 * 365 * 24 * time.Hour

// Check returns what is wrong with a schedule.
func (s Schedule) Check() error {
	if s.Every < time.Millisecond || s.Every > maxEvery {
		return errors.New("a schedule needs a period from 1 ms to 50 years")
	}
	return nil
}

// next returns the first beginning of a period after t.
func (s Schedule) next(t time.Time) time.Time {
	into := (time.Duration(t.UnixNano())%s.Every - s.Offset%s.Every + 2*s.Every) % s.Every
	return t.Add(s.Every - into).Round(0).UTC()
}
