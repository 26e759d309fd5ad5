//go:build heavy

package node

import (
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/replica"
)

// fleeting is a coordinator whose view is another one as soon as it was looked at.
type fleeting struct {
	cluster.Coordinator
	views []cluster.View
}

func (f *fleeting) View() cluster.View {
	v := f.views[0]
	if len(f.views) > 1 {
		f.views = f.views[1:]
	}
	return v
}

// Who was in sync when it was looked at has its place, whatever comes in the next moment. To say
// that it has none would make Replicate take the node out of the group again.
func TestPlaceIsLookedAtOnce(t *testing.T) {
	me, id := cluster.MemberID{Node: "n2", Store: cluster.StoreID{2}}, cluster.GroupID{1}
	view := func(inSync bool) cluster.View {
		return cluster.View{
			Nodes: map[cluster.NodeID]cluster.NodeInfo{me.Node: {ID: me.Node, Store: me.Store,
				Incarnation: 7}},
			Groups: map[cluster.GroupID]cluster.Group{id: {ID: id, Epoch: 1,
				Members: []cluster.Member{{MemberID: me, InSync: inSync}}}},
		}
	}
	n := bareNode().on(&fleeting{views: []cluster.View{view(true), view(false)}})
	n.inc, n.cfg.Incarnation = 7, 7
	n.cfg.ProposeTimeout = time.Second
	n.state.Identity.Store(&me)
	n.state.Store(&state.Snapshot{Machine: replica.Machine{State: replica.Following, Group: id,
		Epoch: 1}})
	if err := n.waitPlace(t.Context(), id, 0,
		func(*state.Snapshot) bool { return false }); err != nil {
		t.Error(err)
	}
}
