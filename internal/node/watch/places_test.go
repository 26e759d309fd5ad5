package watch

import (
	"testing"

	"github.com/hessonite/kv/cluster"
)

// A scan may have shown the keys of a group that no view of the watch shows.
func TestGroupThatComesAndGoesIsAGap(t *testing.T) {
	a, b, c, all := cluster.GroupID{1}, cluster.GroupID{2}, cluster.GroupID{3}, cluster.AllSlots()
	leftBy := func(g cluster.GroupID) cluster.View {
		return cluster.View{Version: 9, Level: cluster.MaxLevel,
			Former: []cluster.FormerOwner{{Group: g, Slots: all}}}
	}
	owned := cluster.View{Version: 9, Level: cluster.MaxLevel,
		Groups: map[cluster.GroupID]cluster.Group{c: {ID: c, Slots: all}}}
	first, afterA := &Places{View: 1}, (&Places{View: 1}).withFormer(leftBy(a))
	for _, row := range []struct {
		name string
		at   *Places
		now  cluster.View
		gap  bool
	}{
		{"nothing has happened", afterA, leftBy(a), false},
		{"another group has come and gone", afterA, leftBy(b), true},
		{"it may have, before the present one", afterA, owned, true},
		{"the first group has come", first, owned, false},
		{"the first group has come and gone", first, leftBy(a), true},
		{"a group has ended that the position did not cover",
			&Places{View: 1, Groups: []Place{{Group: a, Slots: all}}}, leftBy(a), true},
		{"a watch from the start", &Places{}, leftBy(a), false},
	} {
		at, err := row.at.under(row.now, all)
		if err == nil {
			_, err = at.under(row.now, all)
		}
		if (err != nil) != row.gap {
			t.Errorf("%s: %v", row.name, err)
		}
	}
	if sameLayout(leftBy(a), leftBy(b)) {
		t.Error("a running watch is not woken")
	}
}
