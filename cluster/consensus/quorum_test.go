//go:build heavy

package consensus_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
)

// finds waits until a coordinator finds that many votes, and a leader if they are a majority.
func (g *group) finds(id string, voting, all int) (q cluster.Quorum) {
	g.t.Helper()
	defer func() { g.t.Logf("%s finds %+v", id, q) }()
	g.until(time.Minute, "the votes are found", func() bool {
		var err error
		q, err = g.members[id].Quorum(g.t.Context())
		must(g.t, err)
		v, a := q.Count()
		return v == voting && a == all && (q.Leader != "") == (voting > all/2)
	})
	return q
}

func TestQuorumWhileVotersFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, f := asker(t)
		first := g.finds("f", 3, 3)
		if first.Leader != g.leaderOf(t) || first.LeaderChanges != 0 {
			t.Fatal("wrong leader, or a change")
		}
		g.kill(first.Leader)
		var next cluster.Quorum
		g.until(time.Minute, "another leads", func() bool {
			next = g.finds("f", 2, 3)
			return next.Leader != first.Leader
		})
		if next.Term <= first.Term || next.LeaderChanges != 1 ||
			g.finds(next.Leader, 2, 3).LeaderChanges == 0 {
			t.Error("the change does not show")
		}
		g.hang(next.Leader)
		for _, v := range g.finds("f", 1, 3).Voters {
			if v.Answers != (v.ID != first.Leader && v.ID != next.Leader) ||
				v.Answers != (v.Err == nil) {
				t.Errorf("wrong: %+v", v)
			}
		}
		must(t, f.Close())
		if _, err := f.Quorum(t.Context()); !errors.Is(err, cluster.ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
	})
}

func TestQuorumGoesByTheLogAndNotByPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, f := asker(t)
		g.finds("f", 3, 3)
		g.until(time.Minute, "v3 is removed", func() bool {
			return f.RemoveVoter(within(t, time.Second), "v3") == nil
		})
		for _, id := range []string{"f", "v1", "v3"} {
			g.finds(id, 2, 2)
		}
	})
}

func TestQuorumWithLostDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, t.TempDir(), nil)
		g.all()
		g.finds("v1", 3, 3)
		decide(t, g.members["v1"], announce("a"))
		time.Sleep(10 * time.Second) // the voters meet
		g.empty("v3")
		g.until(time.Minute, "v3 shows as emptied", func() bool {
			q := g.finds("v1", 2, 3)
			return q.Voters[2].Emptied && q.Lost == nil
		})
		g.empty("v2")
		g.until(time.Minute, "the majority is lost", func() bool {
			return errors.Is(g.finds("v1", 1, 3).Lost, consensus.ErrMajorityLost)
		})
	})
}
