package conflict

import (
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/kverr"
)

const (
	// MaxRanges is how many ranges make the table full. Each write has to look at all of them.
	MaxRanges = 1024
	// ReserveRanges is how many more a full table takes, of those that overlap fewer than
	// crowdedRange others. So callers that queue for one range leave room for everybody else.
	ReserveRanges = MaxRanges
	crowdedRange  = 8
	// StaleAfter is the age from which a full table takes a call for forgotten, or hung.
	StaleAfter = 10 * time.Second
)

// errNoRoom is a loss like any other, and not ErrOverloaded: the next run may well find room.
var errNoRoom = fmt.Errorf("%w: %w: %s", ErrBroken, kverr.ErrBusy, admit.Ranges.Describe(""))

// FoundNoRoom reports whether a run was broken because a table had too many ranges. The error may
// be that of another node.
func FoundNoRoom(err error) bool {
	return errors.Is(err, kverr.ErrConflict) && errors.Is(err, kverr.ErrBusy)
}

// makeRoom is called before a run gets one more range. If the table is full, it breaks a run, which
// may be the newcomer, unless the range may use the reserve.
func (t *Table) makeRoom(newcomer *holder, s *span) {
	if len(t.ranges) < MaxRanges {
		return
	}
	loser := t.oldestStale(newcomer)
	if loser == nil {
		overlaps, rivals := t.rivalsFor(newcomer, s)
		switch {
		case overlaps >= crowdedRange:
			// A flood on one range must not break the runs of others.
			loser = t.whoYields(newcomer, func(h *holder) bool { return rivals[h] })
		case len(t.ranges) < MaxRanges+ReserveRanges:
			return
		default:
			loser = t.whoYields(newcomer, func(*holder) bool { return true })
		}
	}
	loser.why = errNoRoom
	t.breakAll([]*holder{loser})
	_ = t.refuse(admit.Ranges)
}

// oldestStale returns the oldest optimistic run with a range whose call is older than StaleAfter, or
// nil. A run with locks is left alone, because its call may only have waited for its turn.
func (t *Table) oldestStale(newcomer *holder) *holder {
	var oldest *holder
	for _, e := range t.ranges {
		h := e.of
		if h != newcomer && h.mode == Optimistic && (oldest == nil || h.id.Beats(oldest.id)) {
			oldest = h
		}
	}
	if oldest == nil || oldest.id.Age.Time >= t.ageAt(time.Now().Add(-StaleAfter)) {
		return nil
	}
	return oldest
}

// rivalsFor returns how many ranges of others overlap that of the newcomer, and who has them.
func (t *Table) rivalsFor(newcomer *holder, s *span) (overlaps int, rivals map[*holder]bool) {
	rivals = map[*holder]bool{}
	for _, e := range t.ranges {
		if e.of != newcomer && e.span.meets(s) {
			overlaps++
			rivals[e.of] = true
		}
	}
	return overlaps, rivals
}

// whoYields returns one of the candidates with the most ranges, or the newcomer if none has over
// twice as many as that would. Of those that are about equally large it takes the youngest.
// Otherwise they would break each other in turn, and none would get to its end.
func (t *Table) whoYields(newcomer *holder, isCandidate func(*holder) bool) *holder {
	counts := map[*holder]int{}
	most := 0
	for _, e := range t.ranges {
		if h := e.of; !h.waits && h.mode < Cut && (h == newcomer || isCandidate(h)) {
			counts[h]++
			most = max(most, counts[h])
		}
	}
	large := max(2*(counts[newcomer]+1), most/2)
	loser := newcomer
	for h, count := range counts {
		if count > large && (loser == newcomer || loser.id.Beats(h.id)) {
			loser = h
		}
	}
	return loser
}
