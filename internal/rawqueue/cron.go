package rawqueue

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// cron is a parsed expression. It knows only what a calendar and a clock on the wall show, so its
// times are in UTC, where every day has 24 hours.
type cron struct {
	minutes, hours, days, months, weekdays set
	// eitherDay says that both days and weekdays are restricted. As in every cron, a day then needs
	// to match only one of them.
	eitherDay bool
}

// set holds numbers below 64.
type set uint64

func (s set) has(n int) bool { return s&(1<<n) != 0 }

type cronField struct {
	what      string
	low, high int
	names     []string // from low on
}

var cronFields = [...]cronField{
	{"minute", 0, 59, nil},
	{"hour", 0, 23, nil},
	{"day of the month", 1, 31, nil},
	{"month", 1, 12, strings.Fields("jan feb mar apr may jun jul aug sep oct nov dec")},
	{"day of the week", 0, 7, strings.Fields("sun mon tue wed thu fri sat")},
}

var cronWords = map[string]string{
	"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@weekly": "0 0 * * 0", "@monthly": "0 0 1 * *",
	"@yearly": "0 0 1 1 *",
}

const maxCronSize = 1000

var cronSynonyms = map[string]string{"@midnight": "@daily", "@annually": "@yearly"}

// plainCron rewrites synonyms, stars and Sundays into what parseCron takes. A series stores the
// result. An expression that needs no change, or is wrong, comes back as it is.
func plainCron(text string) string {
	if len(text) > maxCronSize {
		return text
	}
	words := strings.Fields(strings.ToLower(text))
	if len(words) == 1 && words[0][0] == '@' {
		return cmp.Or(cronSynonyms[words[0]], words[0])
	} else if len(words) != len(cronFields) {
		return text
	}
	before := slices.Clone(words)
	for _, i := range []int{2, 4} { // the two kinds of days, for which a star has a meaning
		items := strings.Split(words[i], ",")
		_, err := cronFields[i].parse(words[i])
		if err == nil && (slices.Contains(items, "*") || slices.Contains(items, "*/1")) {
			words[i] = "*"
		}
	}
	items := strings.Split(words[4], ",")
	for i, item := range items {
		items[i] = plainWeekdays(item)
	}
	words[4] = strings.Join(items, ",")
	if slices.Equal(words, before) {
		return text
	}
	return strings.Join(words, " ")
}

// plainWeekdays deals with Sunday, which is both 0 and 7. It ends a range such as "sat-sun", but
// steps such as "mon/2" end with Saturday.
func plainWeekdays(item string) string {
	days, _, strides := strings.Cut(item, "/")
	first, last, isRange := strings.Cut(days, "-")
	from, stride := cronFields[4].number(first), item[len(days):]
	switch {
	case from < 1 || from > 6:
	case isRange && cronFields[4].number(last) == 0:
		return first + "-7" + stride
	case !isRange && strides:
		return first + "-6" + stride
	}
	return item
}

// parseCron takes what plainCron returns.
func parseCron(text string) (c cron, err error) {
	if len(text) > maxCronSize {
		return c, fmt.Errorf("it has more than %d bytes", maxCronSize)
	} else if strings.Contains(text, "TZ=") {
		return c, errors.New("the time zone belongs into Zone")
	}
	words := strings.Fields(strings.ToLower(cmp.Or(cronWords[text], text)))
	if len(words) > 0 && words[0][0] == '@' {
		return c, errors.New("the words with @ are @hourly, @daily, @midnight, @weekly, " +
			"@monthly, @yearly and @annually; for an interval, use Every")
	} else if len(words) != len(cronFields) {
		return c, errors.New("it needs five fields: minute, hour, day, month and day of the week")
	}
	for i, into := range []*set{&c.minutes, &c.hours, &c.days, &c.months, &c.weekdays} {
		if *into, err = cronFields[i].parse(words[i]); err != nil {
			return c, err
		}
	}
	c.weekdays |= c.weekdays >> 7 // 7 is Sunday too
	c.eitherDay = words[2] != "*" && words[4] != "*"
	if c.next(time.Unix(0, 0).UTC()).IsZero() {
		return c, errors.New("no year has such a date")
	}
	return c, nil
}

// checkDays refuses a step over all days beside a restriction of the other kind of days. Here a day
// would need to match one of them, and in the cron of Unix both. It takes what parseCron accepts.
func checkDays(text string) error {
	words := strings.Fields(text)
	if len(words) != len(cronFields) || words[2] == "*" || words[4] == "*" {
		return nil
	}
	for _, i := range []int{2, 4} {
		if step, starred := strings.CutPrefix(words[i], "*"); starred {
			f := cronFields[i]
			return fmt.Errorf("crons differ on whether a day must match both %q and %q, or one of "+
				"them; for one of them, write \"%d-%d%s\" in place of %q",
				words[2], words[4], f.low, f.high, step, words[i])
		}
	}
	return nil
}

// parse takes a list such as "1,10-20/5,*/15".
func (f cronField) parse(list string) (s set, _ error) {
	for item := range strings.SplitSeq(list, ",") {
		span, stride, strides := strings.Cut(item, "/")
		first, last, isRange := strings.Cut(span, "-")
		from := f.number(first)
		to := f.number(last)
		step := 1
		switch {
		case span == "*":
			from, to = f.low, f.high
		case !isRange && strides:
			to = f.high
		case !isRange:
			to = from
		}
		if strides {
			step, _ = strconv.Atoi(stride)
		}
		if to >= f.low && to < from && from <= f.high {
			return 0, fmt.Errorf("the range %q runs backwards; write it as two ranges", item)
		} else if from < f.low || to < from || to > f.high || step < 1 || step > f.high {
			return 0, fmt.Errorf("%q does not fit the %s, which goes from %d to %d",
				item, f.what, f.low, f.high)
		}
		for n := from; n <= to; n += step {
			s |= 1 << n
		}
	}
	return s, nil
}

// number returns -1 for a word that is neither a number nor a name.
func (f cronField) number(word string) int {
	if i := slices.Index(f.names, word); i >= 0 {
		return f.low + i
	} else if n, err := strconv.ParseUint(word, 10, 8); err == nil {
		return int(n)
	}
	return -1
}

// isHourly reports whether the expression has every hour of the day.
func (c cron) isHourly() bool { return c.hours == 1<<24-1 }

func (c cron) hasDay(t time.Time) bool {
	day, weekday := c.days.has(t.Day()), c.weekdays.has(int(t.Weekday()))
	return c.months.has(int(t.Month())) && (day && weekday || c.eitherDay && (day || weekday))
}

// next returns the first wall time after t that matches, or the zero time if none ever does. The
// longest wait is for a 29 February, which takes up to eight years.
func (c cron) next(t time.Time) time.Time {
	t = t.Truncate(time.Minute).Add(time.Minute)
	for end := t.AddDate(9, 0, 0); t.Before(end); {
		switch {
		case !c.hasDay(t):
			t = t.Truncate(24 * time.Hour).Add(24 * time.Hour)
		case !c.hours.has(t.Hour()):
			t = t.Truncate(time.Hour).Add(time.Hour)
		case !c.minutes.has(t.Minute()):
			t = t.Add(time.Minute)
		default:
			return t
		}
	}
	return time.Time{}
}

// nextIn returns the first beginning of a period after t. A period begins when the clocks of the
// zone first show its wall time, or a later one. So a time that a change of the clocks skips counts
// at that change, and one that it repeats counts once. But a job of every hour must not rest, so
// for that it counts both times.
func (c cron) nextIn(zone *time.Location, t time.Time) time.Time {
	_, offset := t.In(zone).Zone()
	for wall := t.UTC().Add(time.Duration(offset) * time.Second); ; {
		wall = c.next(wall)
		at := firstShowing(wall, zone)
		if at.After(t) && c.isHourly() {
			return earlier(at, c.nextShowing(zone, t, at)).UTC()
		} else if at.After(t) {
			return at.UTC()
		}
	}
}

// nextShowing returns the first instant after t at which the clocks of a zone show a time that
// matches. If there is none before limit, the result is no earlier than that.
func (c cron) nextShowing(zone *time.Location, t, limit time.Time) time.Time {
	for from := t; ; {
		_, seconds := from.In(zone).Zone()
		offset := time.Duration(seconds) * time.Second
		at := c.next(later(t, from.Add(-1)).UTC().Add(offset)).Add(-offset)
		end := endOfOffset(from.In(zone))
		if end.IsZero() || at.Before(end) {
			return at
		} else if !end.Before(limit) {
			return limit
		}
		from = end
	}
}

// endOfOffset returns when the UTC offset of a time may next change, or the zero time.
func endOfOffset(t time.Time) time.Time {
	_, end := t.ZoneBounds()
	if !end.IsZero() && !end.After(t) { // as on the last day of some leap years
		return t.Add(time.Hour)
	}
	return end
}

// firstShowing returns the first instant at which the clocks of a zone show wall, or a later time.
func firstShowing(wall time.Time, zone *time.Location) time.Time {
	for from := wall.Add(-48 * time.Hour).In(zone); ; { // no zone is that far from UTC
		_, offset := from.Zone()
		end := endOfOffset(from)
		if at := wall.Add(-time.Duration(offset) * time.Second); at.Before(from) {
			return from
		} else if end.IsZero() || at.Before(end) {
			return at
		}
		from = end
	}
}
