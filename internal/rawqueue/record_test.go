package rawqueue

import (
	"testing"
	"time"
)

func TestTheRecordKeepsTheLatestRangesAndCountsTheOthers(t *testing.T) {
	p := decodeSeries("p", []byte(`{"every":1000000000}`), nil)
	at := func(second int) time.Time { return time.Unix(1e9+int64(second), 0) }
	for i := range 130 {
		p.noteSkip(at(3*i), at(3*i), SkipOverlap)
		p.noteSkip(at(3*i+1), at(3*i+1), SkipOverlap)
	}
	oldest := p.Skips[0]
	if len(p.Skips) != 100 || p.OlderSkips != 30 || !oldest.First.Equal(at(90)) ||
		!oldest.Last.Equal(at(91)) {
		t.Errorf("got %d ranges from %v on, and %d older ones", len(p.Skips), oldest, p.OlderSkips)
	}
}

func TestPeriodsThatRunAfterAStepBackLeaveTheRecord(t *testing.T) {
	p := decodeSeries("p", []byte(`{"every":1000000000}`), nil)
	at := func(second int64) time.Time { return time.Unix(1e9+second, 0) }
	p.noteSkip(at(1), at(50), SkipLate)
	p.noteSkip(at(52), at(52), SkipOverlap)
	p.noteSkip(at(60), at(60), SkipCancelled)
	p.reopen(at(10))
	if len(p.Skips) != 2 || !p.Skips[0].Last.Equal(at(9)) || p.Skips[1].Reason != SkipCancelled {
		t.Errorf("got the ranges %v", p.Skips)
	}
}

func TestADeadRunOfAnEarlierReleaseCoversItsOwnPeriod(t *testing.T) {
	p := decodeSeries("p", []byte(`{"cron":"@monthly","period":"2027-05-01T00:00:00Z"}`), nil)
	month := func(m time.Month) time.Time { return time.Date(2027, m, 1, 0, 0, 0, 0, time.UTC) }
	p.adopt()
	p.noteSuccess(month(6))
	for period, want := range map[time.Month]time.Month{2: 1, 4: 3, 5: 5, 8: 6} {
		if got := p.since(month(period)); !got.Equal(month(want)) {
			t.Errorf("the run of %v covers the time since %v, want %v", period, got, want)
		}
	}
}
