package membership

import (
	"errors"
	"strings"
	"testing"
)

func eachPair(f func(s State, e Event)) {
	for seat := range NumSeats {
		for standing := range NumStandings {
			for e := range NumEvents {
				f(State{seat, standing}, e)
			}
		}
	}
}

// What must hold of each pair, whatever the table says. The generated page pins the table itself.
func TestEveryPair(t *testing.T) {
	finding := errors.New("finding")
	eachPair(func(s State, e Event) {
		next, taken := Next(s, e)
		life := Life{State: s}.After(e, finding)
		fail := func(why string) { t.Errorf("%v + %s = %v: %s", s, e.Rule().Name, next, why) }
		row, err := next.Standing.Row(), life.StandingErr
		if e.OfSeat() {
			row, err = next.Seat.Row(), life.SeatErr
		}
		switch again, _ := Next(next, e); {
		case life.State != next || !taken && next != s:
			fail("the two functions disagree")
		case e.OfSeat() && next.Standing != s.Standing || !e.OfSeat() && next.Seat != s.Seat:
			fail("one part has changed the other")
		case again != next:
			fail("the event may be reported twice")
		case s.Seat.Stopped() && next.Seat != s.Seat:
			fail("a voter that has stopped never goes on")
		case !e.OfSeat() && !taken:
			fail("no seat may hide a doubt, or keep one")
		case e >= WriteFailed && e <= Contradicted && !next.Seat.Stopped():
			fail("it must stop")
		case s.Seat == PutBack && next.Seat != PutBack && e != DroppedID && !next.Seat.Stopped():
			fail("it must first drop its ID")
		case next.Seat.Row().May.Has(Vote) && !s.Seat.Row().May.Has(Vote) &&
			(e != HasVote && e != FirstEntry || s.Seat.Unlisted()):
			fail("only the log gives a vote, and not against the word of a leader")
		case taken && row.Fault != errors.Is(err, finding):
			fail("a fault has a reason, and nothing else has")
		case taken && row.Fault && !strings.Contains(err.Error(), row.Remedy):
			fail("the error lacks the remedy")
		}
	})
}

// Nothing stays stuck in silence: from each seat events lead to a vote, or it names a remedy.
func TestEverySeatIsReachedAndLeft(t *testing.T) {
	reach := func(from Seat) seatSet {
		set := seatSet(1) << from
		for range NumSeats {
			eachPair(func(s State, e Event) {
				if next, _ := Next(s, e); set.has(s.Seat) {
					set |= 1 << next.Seat
				}
			})
		}
		return set
	}
	all := reach(Watching)
	for s := range NumSeats {
		if !all.has(s) || !anySeat.has(s) || s.Row().Name == "" {
			t.Errorf("seat %d cannot be reached, or has no row", s)
		}
		if !reach(s).has(Voting) && s.Row().Remedy == "" {
			t.Errorf("%s leads nowhere, and names no remedy", s.Row().Name)
		}
	}
}

func TestWhoeverRefusesRequestsSaysWhy(t *testing.T) {
	finding := errors.New("finding")
	eachPair(func(s State, e Event) {
		if life := (Life{State: s}).After(e, finding); !e.OfSeat() && !life.May().Has(Forward) &&
			(!errors.Is(life.Lacks(Forward), finding) || life.May().Has(Serve)) {
			t.Errorf("%v: %v", life.State, life.Lacks(Forward))
		}
	})
}
