package survey

import (
	"time"

	"github.com/hessonite/kv/cluster"
)

// AwayAfter is how long a node or voter may be silent before a report says how to remove it. A
// restart or a reboot is over by then.
const AwayAfter = 10 * time.Minute

// Absences remembers since when the rounds of one node have missed others. The zero value is ready
// for use, by one round at a time.
type Absences struct{ since map[cluster.NodeID]absence }

type absence struct {
	at      time.Time
	process cluster.Incarnation
}

// Note takes the result of a round, and returns those that stay away. Rounds run only on demand, so
// it also believes the hosts, which ask each other all the time.
func (a *Absences) Note(r Result) map[cluster.NodeID]bool {
	away, since := map[cluster.NodeID]bool{}, map[cluster.NodeID]absence{}
	miss := func(id cluster.NodeID) {
		first, known := a.since[id]
		process := r.View.Nodes[id].Incarnation
		if !known || process != 0 && process != first.process { // it was back between two rounds
			first = absence{r.At, process}
		}
		since[id], away[id] = first, r.At.Sub(first.at) >= AwayAfter
	}
	for id, answer := range r.Answers {
		if answer.Err != nil {
			miss(id)
		}
	}
	if r.Quorum != nil {
		for _, v := range r.Quorum.Voters {
			if !v.Answers {
				miss(cluster.NodeID(v.ID))
			}
		}
	}
	for _, answer := range r.Answers {
		for _, host := range answer.Plan.Gone {
			if _, missed := since[cluster.NodeID(host)]; missed {
				away[cluster.NodeID(host)] = true
			}
		}
	}
	a.since = since
	return away
}
