package consensus_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/synctest"
)

// The leader is busy, and its successor is further from it than the other followers are. They get
// each entry first, and would refuse their votes.
func TestSuccessorThatLagsWinsTheFirstElection(t *testing.T) {
	for _, voters := range []int{3, 5} {
		synctest.Test(t, func(t *testing.T) {
			g, ids, _ := quietGroup(t, voters)
			leader, successor := g.members[ids[0]], g.members[ids[1]]
			term := leader.Status().Term
			g.network.Delay(cluster.NodeID(ids[0]), cluster.NodeID(ids[1]), 40*time.Millisecond)
			var proposals sync.WaitGroup
			defer proposals.Wait()
			ctx := within(t, 2*time.Second)
			proposals.Go(func() {
				for i := 0; ctx.Err() == nil; i++ {
					_, _ = leader.Propose(ctx, announce(fmt.Sprint(i)))
					time.Sleep(20 * time.Millisecond)
				}
			})
			time.Sleep(time.Second)

			consensus.GiveWay(leader, ids[1])
			time.Sleep(100 * time.Millisecond)

			if s := successor.Status(); s.Term != term+1 || s.Leader != ids[1] {
				t.Errorf("of %d voters, %s should lead in term %d: %v", voters, ids[1], term+1, s)
			}
		})
	}
}

// While a successor has its head start, a majority needs that successor.
func TestSuccessorDiesDuringItsHeadStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, ids, _ := quietGroup(t, 3)
		leader, successor := g.members[ids[0]], g.members[ids[1]]
		term := leader.Status().Term
		consensus.GiveHeadStart(leader, successor)
		g.kill(ids[1])

		_, err := leader.Propose(within(t, 500*time.Millisecond), announce("b"))

		if now := leader.Status().Term; err != nil || now != term {
			t.Errorf("the term has gone from %d to %d, and a command gets: %v", term, now, err)
		}
	})
}
