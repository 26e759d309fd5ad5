//go:build heavy

package diagnose

import (
	"slices"
	"testing"

	"github.com/hessonite/kv/replica"
)

func TestHistoryIsBounded(t *testing.T) {
	h := &History{}
	for i := range 3 * historyLength {
		tr := replica.Transition{To: replica.Machine{Attempt: replica.Attempt(i)}}
		if i == 10 {
			tr.Dropped = 5
		}
		h.Add(tr)
	}
	list, gone := h.Last()
	if len(list) != historyLength || cap(h.list) > 2*historyLength || gone != 2*historyLength+5 ||
		list[0].To.Attempt != 3*historyLength-1 {
		t.Errorf("%d in the list, %d gone, the newest is %v", len(list), gone, list[0].To)
	}
	if !slices.IsSortedFunc(list,
		func(a, b replica.Transition) int { return int(b.To.Attempt) - int(a.To.Attempt) }) {
		t.Error("not the newest first")
	}
}
