//go:build heavy

package consensus_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// The leader is busy, and its successor is further from it than the other followers are. They get
// each entry first, and would refuse their votes.
func TestSuccessorThatLagsWinsTheFirstElection(t *testing.T) {
	testkit.Slow(t)
	for _, voters := range []int{3, 5} {
		synctest.Test(t, func(t *testing.T) {
			g, ids, _ := quietGroup(t, voters)
			leader, successor := g.members[ids[0]], g.members[ids[1]]
			term := leader.Status().Term
			g.network.Delay(cluster.NodeID(ids[0]), cluster.NodeID(ids[1]), 40*time.Millisecond)
			keepBusy(t, leader)

			consensus.GiveWay(leader, ids[1])
			time.Sleep(100 * time.Millisecond)

			if s := successor.Status(); s.Term != term+1 || s.Leader != ids[1] {
				t.Errorf("of %d voters, %s should lead in term %d: %v", voters, ids[1], term+1, s)
			}
		})
	}
}
