//go:build heavy

package consensus_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// When messages are slow, both followers of a dead leader often stand for election at once. A split
// vote would cost another time-out, which lasts for seconds beside a busy service.
func TestTwoCandidatesDoNotSplitTheVote(t *testing.T) {
	testkit.Slow(t)
	const delay = 70 * time.Millisecond
	for range 30 { // about one election in ten has such a tie
		synctest.Test(t, func(t *testing.T) {
			g := newGroup(t, 3, "", func(o *consensus.Options) { o.Timing = consensus.ForLAN() })
			g.all()
			decide(t, g.members["v1"], announce("a"))
			time.Sleep(time.Second)
			old := g.leaderOf(t)
			term, others := g.members[old].Status().Term, g.besides(old)
			g.network.Delay(cluster.NodeID(others[0]), cluster.NodeID(others[1]), delay)

			g.kill(old)

			if now := g.members[g.leaderOf(t)].Status().Term; now != term+1 {
				t.Errorf("the election has taken %d terms", now-term)
			}
		})
	}
}

// The followers of a far leader answer more rarely than a heartbeat's time-out. The leader must
// still count them as present, or it would never find that it is far from all of them.
func TestAFarLeaderHandsTheLeadOver(t *testing.T) {
	testkit.Slow(t)
	for run := range 40 {
		synctest.Test(t, func(t *testing.T) {
			delay := time.Duration(250+3*run) * time.Millisecond
			g := newGroup(t, 3, "", func(o *consensus.Options) { o.Timing = consensus.ForLAN() })
			g.all()
			decide(t, g.members["v1"], announce("a"))
			time.Sleep(time.Second)
			old := g.leaderOf(t)
			term := g.members[old].Status().Term

			// Raft would make the leader step down after a sudden delay, or while it is idle.
			var proposals sync.WaitGroup
			defer proposals.Wait()
			ctx := within(t, 7*time.Second)
			for i := 1; ctx.Err() == nil; i++ {
				for _, other := range g.besides(old) {
					g.network.Delay(cluster.NodeID(old), cluster.NodeID(other),
						min(delay, time.Duration(i)*100*time.Millisecond))
				}
				proposals.Go(func() { _, _ = g.members[old].Propose(ctx, announce(fmt.Sprint(i))) })
				time.Sleep(300 * time.Millisecond)
			}

			if g.members[old].Status().Term == term {
				t.Errorf("%s still leads, %v from the others", old, delay)
			}
		})
	}
}
