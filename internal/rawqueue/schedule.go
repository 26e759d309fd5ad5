package rawqueue

import (
	"errors"
	"fmt"
	"time"
)

// Schedule says when a periodic job is due. It has the fields of kvqueue.Schedule.
type Schedule struct {
	Every  time.Duration `json:"every"`
	Offset time.Duration `json:"offset,omitempty"`
	Cron   string        `json:"cron,omitempty"`
	Zone   string        `json:"zone,omitempty"`
}

const maxEvery = 50 * 365 * 24 * time.Hour

// Check returns what is wrong with a schedule.
func (s Schedule) Check() error {
	_, err := s.compile()
	return err
}

// compile returns the function that gives the first beginning of a period after a time.
func (s Schedule) compile() (next func(time.Time) time.Time, _ error) {
	switch {
	case s.Cron == "" && s.Zone != "":
		return nil, errors.New("a schedule with Zone needs Cron")
	case s.Cron == "" && (s.Every < time.Millisecond || s.Every > maxEvery):
		return nil, errors.New("a schedule needs Cron, or a period from 1 ms to 50 years")
	case s.Cron == "":
		return s.nextMultiple, nil
	case s.Every != 0 || s.Offset != 0:
		return nil, errors.New("a schedule with Cron has neither Every nor Offset")
	case s.Zone == "Local" || s.Zone == "localtime":
		return nil, errors.New(`hosts may differ in their local zone; name one, as "Europe/Berlin"`)
	}
	c, err := parseCron(s.Cron)
	if err != nil {
		return nil, fmt.Errorf("the cron expression %.100q: %w", s.Cron, err)
	}
	zone, err := time.LoadLocation(s.Zone)
	if err != nil {
		return nil, fmt.Errorf("there is no time zone %.100q", s.Zone)
	}
	return func(t time.Time) time.Time { return c.nextIn(zone, t) }, nil
}

func (s Schedule) nextMultiple(t time.Time) time.Time {
	into := (time.Duration(t.UnixNano())%s.Every - s.Offset%s.Every + 2*s.Every) % s.Every
	return t.Add(s.Every - into).Round(0).UTC()
}

// String returns a schedule for people.
func (s Schedule) String() string {
	switch {
	case s.Cron != "" && s.Zone != "":
		return s.Cron + " in " + s.Zone
	case s.Cron != "":
		return s.Cron + " in UTC"
	case s.Offset != 0:
		return fmt.Sprintf("every %v, plus %v", s.Every, s.Offset)
	}
	return "every " + s.Every.String()
}
