package health

import (
	"testing"
	"time"
)

func TestMeter(t *testing.T) {
	var m Meter
	at := func(n time.Duration) time.Time { return start.Add(n * ms) }
	reads := func(now, lag, busy, queued time.Duration) {
		t.Helper()
		if got := m.Read(at(now)); got != (Pace{lag * ms, busy * ms, queued * ms}) {
			t.Fatalf("at %d: %+v, want %d, %d and %d ms", now, got, lag, busy, queued)
		}
	}
	m.Sent(1, at(0))
	m.Sent(2, at(4))
	m.Arrived(1, at(10))
	m.Arrived(2, at(24))
	reads(100, 15, 24, 1)
	reads(200, 15, 0, 1) // the last lag stays

	m.Sent(3, at(200))
	m.Sent(4, at(210))
	m.Arrived(3, at(220)) // nothing is sent after this, and 4 never arrives
	reads(300, 90, 100, 10)
	reads(400, 190, 100, 10)

	m.Arrived(4, at(400))
	m.Read(at(400))
	m.Sent(1, at(400)) // the store was replaced
	m.Arrived(1, at(450))
	reads(500, 50, 50, 0)
}

func TestPath(t *testing.T) {
	at := func(s time.Duration) time.Time { return start.Add(s * time.Second) }
	var direct, other Path
	for s := range time.Duration(5) {
		direct = direct.Note(at(s), 90*ms/(1+s), false, 0)
		other = other.Note(at(s), ms, false, 0)
	}
	direct = direct.Note(at(5), 400*ms, false, 0)
	if l := direct.Link(at(6)); l.Distance != 18*ms || l.RoundTrip != 400*ms || l.BadFor != 0 {
		t.Errorf("after one slow exchange: %+v", l)
	}
	direct = direct.Note(at(6), 2*time.Second, true, 0)
	if l := direct.Link(at(9)); l.BadFor != 4*time.Second || !l.Silent {
		t.Errorf("after a failed one: %+v", l)
	}
	if good, _ := other.Good(at(9)); direct.IsDetour(good, at(9)) {
		t.Error("a link that was good before the fault counts as a detour")
	}
	other = other.Note(at(8), ms, false, 0)
	if good, ok := other.Good(at(9)); !ok || !direct.IsDetour(good, at(9)) {
		t.Error("a link that has been good all the while does not")
	}
	healed := direct.Note(at(7), 20*ms, false, 0)
	if good, _ := other.Good(at(9)); !healed.Link(at(9)).Flaps || !healed.IsDetour(good, at(9)) ||
		healed.Link(at(40)).Flaps {
		t.Errorf("after two stalls: %+v", healed.Link(at(9)))
	}
	if _, ok := direct.Note(at(9), 300*ms, false, 100*ms).Good(at(10)); !ok {
		t.Error("the link is blamed for a starved process")
	}
}
