package vlog

import (
	"cmp"
	"slices"
)

// Usage says how much of the disk a finished log takes, and about how much of that is live.
type Usage struct {
	ID         uint64
	Size, Live int64
}

func (u Usage) liveShare() float64 { return float64(u.Live) / float64(max(u.Size, 1)) }

// Urgency is the largest share of a log that may be live if the log is to be cleaned.
type Urgency float64

// The longer a log waits, the less of it has to be written again.
const (
	Busy Urgency = 0.125 // others write, and the disk has space
	Calm Urgency = 0.5
	Full Urgency = 0.9 // the disk refuses writes
)

// spareLogs keeps a small store from renewing values that are about to be replaced anyway.
const spareLogs = 3

// Choose returns the logs to clean now, the deadest first. Their live values fit into space. more
// reports that a log was left out for lack of it.
//
// Whatever the urgency, it takes as many as bring the logs down to twice their live values, plus
// spareLogs logs.
func Choose(logs []Usage, urgency Urgency, space int64) (ids []uint64, more bool) {
	excess, largest := int64(0), int64(0)
	for _, u := range logs {
		excess, largest = excess+u.Size-2*u.Live, max(largest, u.Size)
	}
	excess -= spareLogs * largest
	slices.SortFunc(logs, func(a, b Usage) int {
		return cmp.Or(cmp.Compare(a.liveShare(), b.liveShare()), cmp.Compare(a.ID, b.ID))
	})
	for _, u := range logs {
		switch share := Urgency(u.liveShare()); {
		case share > urgency && (excess <= 0 || share > Calm):
		case u.Live > space:
			more = true
		default:
			ids = append(ids, u.ID)
			space -= u.Live
			excess -= u.Size - u.Live
		}
	}
	return ids, more
}
