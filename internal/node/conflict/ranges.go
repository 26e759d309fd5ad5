package conflict

import (
	"errors"
	"fmt"

	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/kverr"
)

// MaxRanges is how many ranges the table keeps. Each write has to look at all of them.
const MaxRanges = 1024

// errNoRoom is a loss like any other, and not ErrOverloaded: the next run may well find room.
var errNoRoom = fmt.Errorf("%w: %w: %s", ErrBroken, kverr.ErrBusy, admit.Ranges.Describe(""))

// FoundNoRoom reports whether a run was broken because a table had too many ranges. The error may
// be that of another node.
func FoundNoRoom(err error) bool {
	return errors.Is(err, kverr.ErrConflict) && errors.Is(err, kverr.ErrBusy)
}

// makeRoom breaks a run if the table has no room for one more range of the newcomer.
func (t *Table) makeRoom(newcomer *holder) {
	if len(t.ranges) < MaxRanges {
		return
	}
	loser := t.whoYields(newcomer)
	loser.why = errNoRoom
	t.breakAll([]*holder{loser})
	_ = t.refuse(admit.Ranges)
}

// whoYields returns one of the runs with the most ranges, or the newcomer if none has over twice
// as many as that would. Of those that are about equally large it takes the youngest. Otherwise
// they would break each other in turn, and none would get to its end.
func (t *Table) whoYields(newcomer *holder) *holder {
	counts := map[*holder]int{}
	most := 0
	for _, e := range t.ranges {
		if h := e.of; !h.waits && h.mode < Cut {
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
