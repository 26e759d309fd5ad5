package rawqueue

import (
	"errors"
	"fmt"
	"time"
	_ "time/tzdata" // for an image without zone files; hosts that only steer jobs need it too
)

// Schedule says when a periodic job is due. It has the fields of kvqueue.Schedule.
type Schedule struct {
	Every  time.Duration `json:"every"`
	Offset time.Duration `json:"offset,omitempty"`
	Cron   string        `json:"cron,omitempty"`
	Zone   string        `json:"zone,omitempty"`
}

const maxEvery = 50 * 365 * 24 * time.Hour

// Check returns what is wrong with a new schedule. A stored one only has to compile.
func (s Schedule) Check() error {
	if _, err := s.compile(); err != nil {
		return err
	} else if err := checkDays(plainCron(s.Cron)); err != nil {
		return fmt.Errorf("the cron expression %.100q: %w", s.Cron, err)
	}
	return nil
}

// calendar is a compiled Schedule. The zero calendar is that of one which cannot be compiled.
type calendar struct {
	next func(time.Time) time.Time // the first beginning of a period after a time, in UTC
	zone *time.Location            // nil without Cron
}

// latest returns the last period that has begun by a time.
func (c calendar) latest(t time.Time) time.Time {
	back := time.Millisecond
	for c.next(t.Add(-back)).After(t) {
		back *= 2
	}
	period := c.next(t.Add(-back))
	for next := c.next(period); !next.After(t); next = c.next(period) {
		period = next
	}
	return period
}

// previous returns the last period before a time.
func (c calendar) previous(t time.Time) time.Time { return c.latest(t.Add(-1)) }

// isPeriod reports whether a period begins at a time.
func (c calendar) isPeriod(t time.Time) bool { return c.next(t.Add(-1)).Equal(t) }

// inZone returns a period in the zone of the schedule. If the period was planned with other data
// of that zone, it keeps the offset of that time, and so its date. Releases before v0.6 have stored
// all periods in UTC, so an offset of zero tells nothing.
func (c calendar) inZone(period time.Time) time.Time {
	if c.zone == nil {
		return period
	}
	_, planned := period.Zone()
	if _, offset := period.In(c.zone).Zone(); planned != 0 && planned != offset {
		return period
	}
	return period.In(c.zone)
}

// latestReading returns when a period began: as it was planned, or when its local time comes by
// this host's data of the zone, whichever is later.
func (c calendar) latestReading(period time.Time) time.Time {
	_, planned := period.Zone()
	if c.zone == nil || planned == 0 {
		return period
	}
	return later(period, firstShowing(period.UTC().Add(time.Duration(planned)*time.Second), c.zone))
}

func (s Schedule) compile() (none calendar, _ error) {
	switch {
	case s.Cron == "" && s.Zone != "":
		return none, errors.New("a schedule with Zone needs Cron")
	case s.Cron == "" && (s.Every < time.Millisecond || s.Every > maxEvery):
		return none, errors.New("a schedule needs Cron, or a period from 1 ms to 50 years")
	case s.Cron == "":
		return calendar{next: s.nextMultiple}, nil
	case s.Every != 0 || s.Offset != 0:
		return none, errors.New("a schedule with Cron has neither Every nor Offset")
	case s.Zone == "Local" || s.Zone == "localtime":
		return none, errors.New(
			`hosts may differ in their local zone; name one, as "Europe/Berlin"`)
	}
	c, err := parseCron(plainCron(s.Cron))
	if err != nil {
		return none, fmt.Errorf("the cron expression %.100q: %w", s.Cron, err)
	}
	zone, err := time.LoadLocation(s.Zone)
	if err != nil {
		return none, fmt.Errorf("there is no time zone %.100q", s.Zone)
	}
	return calendar{func(t time.Time) time.Time { return c.nextIn(zone, t) }, zone}, nil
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
