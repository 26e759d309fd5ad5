//go:build heavy

package forward_test

import (
	"fmt"
	"maps"
	"testing"
	"testing/synctest"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/testing/testnode"
)

// A request at a node that has yet to take the latest view over goes where that view says: whoever
// has assigned slots may ask any node for them at once.
func TestRequestByTheLatestView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := testnode.OpenPair(t)
		synctest.Wait()
		// As before the slots were assigned.
		g.Replica.State.Routes.Store(routing.New(cluster.View{Version: 1}))
		to, err := g.Replica.Peers.Target(7, 0, false)
		if err != nil || to.Node != "n1" {
			t.Errorf("it goes to %q: %v", to.Node, err)
		}
		// As while half of them were: a batch goes to one group, not to two.
		half := g.Coordinator.View()
		half.Version--
		half.Groups = maps.Clone(half.Groups)
		for id, group := range half.Groups {
			group.Slots = cluster.Slots(0, cluster.NumSlots/2)
			half.Groups[id] = group
		}
		g.Replica.State.Routes.Store(routing.New(half))
		var ops []request.Op
		for i := range 20 {
			ops = append(ops, request.Op{Kind: request.OpSet, Key: fmt.Append(nil, i),
				Value: []byte("v")})
		}
		if _, err := g.Replica.Writes.Write(t.Context(), ops, request.WriteOptions{}); err != nil {
			t.Error(err)
		}
	})
}
