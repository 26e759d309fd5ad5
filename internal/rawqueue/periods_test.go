package rawqueue

import (
	"encoding/json"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testseed"
)

// reread stores a series, and reads it on a host whose data gives its zone that offset.
func reread(t *testing.T, p Series, hours int) Series {
	raw, err := json.Marshal(p)
	if err != nil {
		t.Fatal(err)
	}
	c, _ := parseCron(p.Cron)
	zone := time.FixedZone("", hours*3600)
	return decodeSeries("p", raw, calendars{p.Schedule: {
		func(t time.Time) time.Time { return c.nextIn(zone, t) }, zone}})
}

func TestHostsWithOtherZoneDataRunEachDayOnce(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.For(t), 0))
	p := Series{Schedule: Schedule{Cron: "30 23 * * *", Zone: "America/Vancouver"}}
	now := time.Date(2027, 1, 1, 20, 0, 0, 0, time.UTC)
	for day := 1; day <= 31; day++ {
		p = reread(t, p, -7-r.IntN(2))
		p.Period = p.inZone(p.upcoming(now))
		if p = reread(t, p, -7-r.IntN(2)); p.Period.Day() != day {
			t.Fatalf("got the period %v, want day %d", p.Period, day)
		}
		now = p.Period
		p.noteRun(p.Period)
	}
}

func TestNoPeriodComesTwiceHoweverTheTimeJumps(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.For(t), 0))
	p := decodeSeries("p", []byte(`{"every":1000000000}`), nil)
	now, ran := time.Unix(1e9, 0), map[int64]bool{}
	for range 2000 {
		if r.IntN(4) == 0 {
			now = now.Add(time.Duration(r.IntN(201)-100) * time.Second)
		}
		if now = p.after(now); ran[now.Unix()] || len(p.Ran) > maxSpans {
			t.Fatalf("got the period %v again, or too many spans: %v", now, p.Ran)
		}
		ran[now.Unix()] = true
		p.noteRun(now)
	}
}

func TestTheGapOfAWrongClockOutlastsShorterOnes(t *testing.T) {
	p := decodeSeries("p", []byte(`{"every":1000000000}`), nil)
	right := time.Unix(1e9, 0)
	p.noteRun(right)
	for i := range 10 * maxSpans {
		p.noteRun(right.Add(time.Hour + time.Duration(2*i)*time.Second))
	}
	if got := p.after(right); got.Sub(right) != time.Second {
		t.Errorf("got the period %v after %v", got, right)
	}
}

// A consumer of v0.5 stores only the last period that has run. After a clock was ahead, it brings
// the run back, but keeps that period.
func TestASeriesThatAnOlderConsumerHasHealedGoesOn(t *testing.T) {
	const day, ended = 24 * time.Hour, `{"every":86400000000000,"ended":"2030-01-01T00:00:00Z",`
	now := time.Date(2027, 1, 5, 0, 0, 0, 0, time.UTC)
	p := decodeSeries("p", []byte(ended+`"period":"2027-01-05T00:00:00Z"}`), nil)
	if got := p.upcoming(now); !got.Equal(now.Add(day)) {
		t.Errorf("before the run: got the period %v after %v", got, now)
	}
	p.noteRun(p.Period)
	if got := p.upcoming(now); !got.Equal(now.Add(day)) {
		t.Errorf("after the run: got the period %v after %v", got, now)
	}
	if got := p.upcoming(time.Date(2029, 12, 31, 0, 0, 0, 0, time.UTC)); got.Day() != 2 {
		t.Errorf("got the period %v, want the one after that which has run early", got)
	}
	// Without that sign, the present clock may be the wrong one.
	p = decodeSeries("p", []byte(ended+`"period":"2030-01-02T00:00:00Z"}`), nil)
	if got := p.after(now); !got.Equal(p.Period) {
		t.Errorf("got the period %v, which may have run", got)
	}
}
