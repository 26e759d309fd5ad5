package rawqueue

import (
	"math/bits"
	"slices"
	"time"
)

// A period of a cron expression is a local date and time. If a job runs at most once a day, the date
// alone names the period. So when a series changes its zone, or such a job its time of day, each
// period that the series knows of keeps its name, and gets another instant. If that is later,
// periods that have run come again by the clock, and must be left out. If it is earlier, the change
// jumps over periods, which must still run.

const (
	fullDay = 24 * time.Hour
	// remadeWithin is how soon a stopped series must be begun again at another time, to count as one
	// that has only changed that. After a longer break it misses periods, as it would without a change.
	remadeWithin = fullDay
	// maxMove is more than a new zone and a new time of day together can move a period.
	maxMove = 3 * fullDay
)

// dateChange is a change of a schedule through which its periods keep their dates.
type dateChange struct {
	shift    time.Duration // of the time of day
	sameDays bool          // both schedules run on the same dates
}

// changeByDate reports whether the periods of the series keep their dates in another schedule. A
// job of every hour goes by instants, or it would rest for up to a day.
func (p Series) changeByDate(to Schedule) (dateChange, bool) {
	if p.next == nil || p.Schedule == to {
		return dateChange{}, false
	}
	oldTime, oldDays, wasDaily := p.splitDaily()
	newTime, newDays, isDaily := to.splitDaily()
	if wasDaily && isDaily {
		return dateChange{shift: newTime - oldTime, sameDays: oldDays == newDays}, true
	}
	old, errOld := parseCron(plainCron(p.Cron))
	next, errNext := parseCron(to.Cron)
	isSame := errOld == nil && errNext == nil && old == next
	return dateChange{sameDays: true}, isSame && !old.isHourly()
}

// runDays says on which dates a schedule runs. It is only for comparing.
type runDays struct {
	cron          cron
	every, offset time.Duration
}

// splitDaily returns the time of day and the dates of a schedule that runs at one time of day.
func (s Schedule) splitDaily() (timeOfDay time.Duration, _ runDays, ok bool) {
	if s.Cron == "" {
		offset := (s.Offset%s.Every + s.Every) % s.Every
		days := runDays{every: s.Every, offset: offset.Truncate(fullDay)}
		return offset % fullDay, days, s.Every%fullDay == 0
	}
	c, err := parseCron(plainCron(s.Cron))
	hours, minutes := uint64(c.hours), uint64(c.minutes)
	if err != nil || bits.OnesCount64(hours) != 1 || bits.OnesCount64(minutes) != 1 {
		return 0, runDays{}, false
	}
	timeOfDay = time.Duration(bits.TrailingZeros64(hours))*time.Hour +
		time.Duration(bits.TrailingZeros64(minutes))*time.Minute
	c.hours, c.minutes = 0, 0
	return timeOfDay, runDays{cron: c}, true
}

// wallTime returns what the clocks of the series' zone show at an instant, as a time in UTC. For a
// period that a change of the clocks has skipped, it returns the time in the expression.
func (p Series) wallTime(t time.Time) time.Time {
	if p.zone == nil {
		return t.UTC()
	}
	wall := func(t time.Time) time.Time {
		_, offset := p.inZone(t).Zone()
		return t.UTC().Add(time.Duration(offset) * time.Second)
	}
	if !p.isPeriod(t) {
		return wall(t)
	}
	c, _ := parseCron(plainCron(p.Cron)) // it has compiled
	return c.next(wall(t.UTC().Add(-1)))
}

// moveByDate moves the periods of a series, which still has its old calendar, to a new one.
func (p *Series) moveByDate(change dateChange, to calendar, now time.Time) {
	zone := to.zone
	if zone == nil {
		zone = time.UTC
	}
	move := func(t time.Time) time.Time {
		if t.IsZero() {
			return t
		}
		return firstShowing(p.wallTime(t).Add(change.shift), zone).In(zone)
	}
	isRemade := !p.Stopped || now.Sub(p.Latest) < remadeWithin
	if !isRemade || !change.sameDays {
		p.dropJumped()
	}
	from := now
	if !p.Jumped.First.IsZero() { // it has not caught up with an earlier change
		from = p.Jumped.First
	}
	p.moveSkips(move, earlier(from, now).Add(-maxMove), now)
	if isRemade {
		p.Jumped = span{move(from), now.UTC()}
	}
	for _, period := range []*time.Time{&p.Period, &p.Owed} {
		// Any other is that of an extra run, or of an earlier expression.
		if !period.IsZero() && (p.isPeriod(*period) || period.After(now)) {
			*period = move(*period)
		}
	}
	p.Ended = move(p.Ended)
	for i, s := range p.Ran {
		p.Ran[i] = span{move(s.First), move(s.Last)}
	}
}

// moveSkips moves the skipped periods that are still to come. Past ones keep their instants in the
// record. The recent ones among those are closed, or they would come again.
func (p *Series) moveSkips(move func(time.Time) time.Time, recent, now time.Time) {
	moveIfToCome := func(t time.Time) time.Time {
		if t.After(now) {
			return move(t)
		}
		return t.UTC()
	}
	for i, s := range p.Skips {
		if s.Last.After(recent) && !s.First.After(now) {
			p.close(span{s.First, earlier(s.Last, p.latest(now))})
		}
		p.Skips[i].First, p.Skips[i].Last = moveIfToCome(s.First), moveIfToCome(s.Last)
	}
}

// restoreStoppedRun owes the due period whose run a stop has taken away, if the series is remade.
func (p *Series) restoreStoppedRun(now time.Time) {
	isDue := p.Job == "" && !p.Period.After(now) && p.upcoming(p.Period.Add(-1)).Equal(p.Period)
	if !isDue || now.Sub(p.Latest) >= remadeWithin {
		return
	}
	p.Owed = p.Period
	p.Skips = slices.DeleteFunc(p.Skips, func(s Skip) bool {
		return s.Reason == SkipStopped && s.First.Equal(p.Owed) && s.Last.Equal(p.Owed)
	})
}

// forgetLocalTimes keeps only the instants of the periods, for any other change of the zone.
func (p *Series) forgetLocalTimes() {
	p.Period = p.Period.UTC()
	p.Ended, p.Owed = p.Ended.UTC(), p.Owed.UTC()
	for i, s := range p.Ran {
		p.Ran[i] = span{s.First.UTC(), s.Last.UTC()}
	}
	for i, s := range p.Skips {
		p.Skips[i].First, p.Skips[i].Last = s.First.UTC(), s.Last.UTC()
	}
}
