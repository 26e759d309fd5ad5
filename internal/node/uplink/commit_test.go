package uplink

import (
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
)

// The member has heard that epoch 2, which began after record 100, has committed record 150.
func TestMissingIn(t *testing.T) {
	group := cluster.GroupID{1}
	term := func(e cluster.Epoch, first cluster.LSN) cluster.Reign {
		return cluster.Reign{Epoch: e, ID: cluster.NewUnforcedReignID(), First: first}
	}
	one, two := term(1, 1), term(2, 101)
	type terms = []cluster.Reign
	for name, c := range map[string]struct {
		primary, member terms
		end             cluster.LSN // of the member
		want            uint64
	}{
		"the primary has all":     {terms{one, two, term(3, 151)}, terms{one, two}, 160, 0},
		"the primary is put back": {terms{one, two, term(3, 141)}, terms{one, two}, 160, 10},
		"damage has brought back a dropped tail": {
			terms{one, two, term(3, 151)}, terms{one}, 108, 0},
		"both are back in epoch 1": {terms{one, term(3, 51)}, terms{one}, 90, 40},
	} {
		heard := lastCommit{point: storage.CommitPoint{Group: group, Epoch: 2, LSN: 150}}
		got := heard.MissingIn(
			&wire.Answer{Stamp: wire.Stamp{Group: group}, End: 200,
				History: cluster.History{Group: group, Reigns: c.primary}},
			storage.Base{History: cluster.History{Group: group, Reigns: c.member}, LSN: c.end})
		if got != c.want {
			t.Errorf("%s: %d records are missing, want %d", name, got, c.want)
		}
	}
}
