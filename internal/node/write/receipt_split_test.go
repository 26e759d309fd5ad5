package write

import (
	"testing"

	"github.com/hessonite/kv/cluster"
)

func TestTryBeforeASplitIsJudged(t *testing.T) {
	a, b := cluster.GroupID{1}, cluster.GroupID{2}
	h := cluster.History{Group: b,
		Reigns: []cluster.Reign{{Epoch: 2, First: 1, Group: a}, {Epoch: 3, First: 9}}}
	for try, want := range map[cluster.Version]bool{
		cluster.NewVersion(a, 1, 5):                  false,
		cluster.NewVersion(a, 2, 5):                  true,
		cluster.NewVersion(a, 3, 9):                  false,
		cluster.NewVersion(b, 3, 9):                  true,
		cluster.NewVersion(cluster.GroupID{3}, 2, 5): false,
	} {
		if canJudge(h, try) != want {
			t.Errorf("%v: want %t", try, want)
		}
	}
}
