package survey

import (
	"os"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
)

func TestAbsenceCountsFromTheLastSignOfLife(t *testing.T) {
	var a Absences
	var at time.Time
	for i, round := range []struct {
		err     error
		process cluster.Incarnation
		away    bool
	}{
		{os.ErrClosed, 1, false},
		{os.ErrClosed, 1, true},
		{os.ErrClosed, 2, false}, // it was restarted between the rounds
		{nil, 2, false},
		{os.ErrClosed, 2, false},
		{os.ErrClosed, 0, true}, // its node was forgotten
	} {
		at = at.Add(AwayAfter)
		r := Result{At: at, Answers: map[cluster.NodeID]Answer{"b": {Err: round.err}}}
		r.View.Nodes = map[cluster.NodeID]cluster.NodeInfo{"b": {Incarnation: round.process}}
		if got := a.Note(r)["b"]; got != round.away {
			t.Errorf("round %d: away is %t", i, got)
		}
	}
}
