package rawqueue

import "time"

// A period of a cron expression is a local date and time. So when a series changes its zone, each
// period that it knows of keeps its local time, and gets another instant. To the west, periods that
// have run come again by the clock, and must be left out. To the east, the clock jumps over periods,
// which must still run.

// remadeWithin is how soon a stopped series must be begun again in another zone, to count as one
// that has only changed its zone. After a longer break it misses periods, as it would in one zone.
const remadeWithin = 24 * time.Hour

// goesByDate reports whether the periods of the series are those of another schedule in all but the
// zone. A job of every hour goes by instants, or it would rest for up to a day.
func (p Series) goesByDate(to Schedule) bool {
	old, errOld := parseCron(plainCron(p.Cron))
	next, errNext := parseCron(to.Cron)
	return p.zone != nil && errOld == nil && errNext == nil && old == next && !old.isHourly()
}

// changeZone moves the periods of a series that goesByDate, which still has its old calendar.
func (p *Series) changeZone(to *time.Location, now time.Time) {
	move := func(t time.Time) time.Time {
		if t.IsZero() {
			return t
		}
		_, offset := p.inZone(t).Zone()
		return firstShowing(t.UTC().Add(time.Duration(offset)*time.Second), to).In(to)
	}
	if !p.Stopped || now.Sub(p.Latest) < remadeWithin {
		from := now
		if !p.Jumped.First.IsZero() { // it has not caught up with an earlier change
			from = p.Jumped.First
		}
		p.Jumped = span{move(from), now.UTC()}
		if p.Stopped && p.Job == "" && !p.Period.After(now) &&
			p.upcoming(p.Period.Add(-1)).Equal(p.Period) { // the stop has taken a due run away
			p.Owed = p.Period
		}
	} else {
		p.Jumped = span{}
	}
	if p.next(p.Period.Add(-1)).Equal(p.Period) { // else it is that of an extra run
		p.Period = move(p.Period)
	}
	p.Ended, p.Owed = move(p.Ended), move(p.Owed)
	p.Skipped, p.Skip = move(p.Skipped), move(p.Skip)
	for i, s := range p.Ran {
		p.Ran[i] = span{move(s.First), move(s.Last)}
	}
}

// forgetLocalTimes keeps only the instants of the periods, for any other change of the zone.
func (p *Series) forgetLocalTimes() {
	p.Period = p.Period.UTC()
	p.Ended, p.Owed = p.Ended.UTC(), p.Owed.UTC()
	for i, s := range p.Ran {
		p.Ran[i] = span{s.First.UTC(), s.Last.UTC()}
	}
}
