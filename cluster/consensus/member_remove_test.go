//go:build heavy

package consensus_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
)

// oneIsDown returns three voters of which v3 is down.
func oneIsDown(t *testing.T) (g *group, leader *consensus.Coordinator, follower string) {
	g = readmitting(t, 3)
	g.kill("v3")
	decide(t, g.members["v1"], announce("b"))
	id := g.leaderOf(t)
	return g, g.members[id], map[string]string{"v1": "v2", "v2": "v1"}[id]
}

func refused(t *testing.T, err error, text string) {
	t.Helper()
	if !errors.Is(err, cluster.ErrRefused) || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want a refusal with %s", err, text)
	}
}

// A first voter's request for a server ID arrives after the first voter has got in touch.
func TestLateClaimKeepsTheMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, leader, follower := oneIsDown(t)
		refused(t, consensus.ClaimServerID(g.members[follower]), `["v3"]`)
		decide(t, leader, announce("c"))
	})
}

func TestRemoveVoterKeepsTheMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, leader, follower := oneIsDown(t)
		ctx := within(t, time.Minute)
		for _, id := range []string{follower, g.leaderOf(t)} {
			refused(t, g.members[follower].RemoveVoter(ctx, id), `["v3"]`)
			decide(t, leader, announce("c"+id))
		}
		must(t, leader.RemoveVoter(ctx, "v3"))
		must(t, leader.RemoveVoter(ctx, follower))
		refused(t, leader.RemoveVoter(ctx, g.leaderOf(t)), "last voter")
		decide(t, leader, announce("d"))
	})
}

// growing returns a single voter, to which others can be added.
func growing(t *testing.T) (g *group, v1 *consensus.Coordinator) {
	g = newGroup(t, 1, t.TempDir(), func(o *consensus.Options) {
		if o.ID != "v1" {
			o.Voter, o.Dir = true, t.TempDir()
		}
	})
	v1 = g.open("v1")
	g.allVote(10 * time.Second)
	return g, v1
}

func (g *group) add(id string) {
	g.t.Helper()
	g.open(id)
	must(g.t, g.members["v1"].AddVoter(within(g.t, time.Minute),
		consensus.Peer{ID: id, Addr: g.ends[id].Addr()}))
}

// A voter that has just died has answered the last heartbeat.
func TestMoveVotesKeepsTheMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, v1 := growing(t)
		g.add("v2")
		g.add("v3")
		g.allVote(10 * time.Second)
		g.kill("v3")
		refused(t, v1.MoveVotes(within(t, time.Minute), []string{"v2"}, nil), `["v3"]`)
		decide(t, v1, announce("a"))
	})
}

// A new voter asks to be let in until it has the log, so a request can arrive after AddVoter.
func TestAddedVoterKeepsItsVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, v1 := growing(t)
		g.add("v2")
		v2 := g.members["v2"]
		if err := consensus.AskIn(v2); err != nil || !consensus.HasVote(v1, v2) {
			t.Errorf("the new voter has no vote: %v, %v", err, v2.Status())
		}
	})
}
