//go:build heavy

package cronsim

import (
	"fmt"
	"strings"
	"time"

	"github.com/hessonite/kv/kvqueue"
)

const day = 24 * time.Hour

// No two of these zones are a day apart. Lord Howe changes its clocks by half an hour.
var zones = []string{"UTC", "Europe/Berlin", "America/New_York", "America/Santiago", "Asia/Kolkata",
	"Australia/Lord_Howe"}

// days are the last three fields of a cron expression, and their meaning.
type days struct {
	text string
	has  func(date time.Time) bool
}

var (
	everyDay = &days{"* * *", func(time.Time) bool { return true }}
	allDays  = []*days{everyDay, everyDay, everyDay,
		{"* * mon-fri", func(d time.Time) bool { return d.Weekday()%6 != 0 }},
		{"* * sun", func(d time.Time) bool { return d.Weekday() == time.Sunday }},
		{"1,15 * *", func(d time.Time) bool { return d.Day() == 1 || d.Day() == 15 }},
	}
)

// calendar is a schedule with its periods, which are computed without the product's code.
type calendar struct {
	days       *days
	hours      []int
	minute     int
	zone       *time.Location
	isInterval bool // it is daily in UTC, and written with Every
}

func (c calendar) schedule() kvqueue.Schedule {
	if c.isInterval {
		return kvqueue.Schedule{Every: day, Offset: c.timeOfDay(0)}
	}
	hours := strings.ReplaceAll(strings.Trim(fmt.Sprint(c.hours), "[]"), " ", ",")
	return kvqueue.Schedule{Cron: fmt.Sprint(c.minute, " ", hours, " ", c.days.text),
		Zone: c.zone.String()}
}

func (c calendar) timeOfDay(turn int) time.Duration {
	return time.Duration(c.hours[turn])*time.Hour + time.Duration(c.minute)*time.Minute
}

// slot names a period by its local date, and by which of that day's periods it is.
type slot struct {
	date time.Time // midnight in UTC
	turn int
}

// instant returns when the clocks first show the time of a slot, or a later one.
func (c calendar) instant(s slot) time.Time {
	wall := s.date.Add(c.timeOfDay(s.turn))
	shows := func(t time.Time) bool {
		_, offset := t.In(c.zone).Zone()
		return !t.Add(time.Duration(offset) * time.Second).Before(wall)
	}
	_, offset := wall.In(c.zone).Zone()
	t := wall.Add(-time.Duration(offset)*time.Second - 2*time.Hour)
	for !shows(t) {
		t = t.Add(time.Minute)
	}
	return t
}

// slots returns those whose periods begin after from, up to until.
func (c calendar) slots(from, until time.Time) []slot {
	var found []slot
	first := from.UTC().Truncate(day).Add(-day)
	for date := first; date.Before(until.Add(day)); date = date.Add(day) {
		for turn := range c.hours {
			s := slot{date, turn}
			if c.days.has(date) && c.instant(s).After(from) && !c.instant(s).After(until) {
				found = append(found, s)
			}
		}
	}
	return found
}

// slotAt returns the slot of a period. It reports false if none begins at that time.
func (c calendar) slotAt(t time.Time) (slot, bool) {
	found := c.slots(t.Add(-1), t)
	if len(found) == 0 {
		return slot{}, false
	}
	return found[0], true
}
