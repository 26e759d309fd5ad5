package raftnode

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
)

// A voter that has handed the lead over may lead again later, and then needs a new head start.
func TestEachTermHasOneHeadStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h headStart
		var end raftstore.Position
		holdsNextEntryBack := func() bool {
			end.Index++
			return h.admit("other", end) > 0
		}
		for end.Term = 1; end.Term <= 2; end.Term++ {
			if holdsNextEntryBack() {
				t.Fatalf("the first entry of term %d is held back", end.Term)
			}
			for _, first := range []bool{true, false} {
				h.begin("successor", time.Second)
				if held := holdsNextEntryBack(); held != first {
					t.Errorf("term %d, first hand-over %t: held back %t", end.Term, first, held)
				}
				time.Sleep(time.Second)
			}
		}
	})
}
