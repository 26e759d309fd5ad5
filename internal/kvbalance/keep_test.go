//go:build heavy

package kvbalance_test

import (
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
)

func TestFirstPlacementKeepsTheCopiesThatExist(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		f := newFleet(t, cluster.Placement{Copies: 3})
		f.start(3, 4, 5, 6) // no peer runs, so there is no placement yet
		for i := 3; i <= 6; i++ {
			n := f.machines[i].Load().Nodes()[0]
			tc.Must(t, n.Join(tc.Within(t, time.Minute), "test"))
		}
		f.start(0, 1, 2)
		time.Sleep(5 * time.Second)
		v := f.Coordinator.View()
		if g, _ := v.Owner(0); len(g.InSync()) != 4 || v.Placement.Copies != 4 {
			t.Fatalf("%d copies of 4 are left, with %+v", len(g.InSync()), v.Placement)
		}
	})
}
