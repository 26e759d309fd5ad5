//go:build heavy

package consensus_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster/consensus"
)

// copyNow copies the directory of a voter while it does nothing.
func (g *group) copyNow(id string) {
	synctest.Wait()
	must(g.t, os.CopyFS(filepath.Join(g.dir, id+" before"), os.DirFS(filepath.Join(g.dir, id))))
}

// copyDisk copies the directory of a voter, and lets the others learn that it has stored more.
func (g *group) copyDisk(id string) {
	g.copyNow(id)
	consensus.AppendBarriers(g.members[g.leaderOf(g.t)], 1)
	time.Sleep(3500 * time.Millisecond)
}

func (g *group) putBack(id string) {
	g.lose(id)
	g.moveDisk(id+" before", id)
}

// A voter that was put back elects nobody with one that lags behind, if that one knows better. It
// stays without a vote across a restart, until the sound voter is back.
func TestPutBackVoterWaitsForTheSoundOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := readmitting(t, 3)
		sound := g.leaderOf(t)
		victim, lagging := g.besides(sound)[0], g.besides(sound)[1]
		g.copyDisk(victim)
		g.kill(lagging)
		decide(t, g.members[sound], announce("b"))
		g.kill(sound, victim)
		g.putBack(victim)
		g.open(lagging)
		for range 2 {
			g.open(victim)
			g.nobodyLeads()
			g.says(victim, consensus.ErrDamaged)
			g.kill(victim)
		}
		g.open(victim)
		g.open(sound)
		g.allSound()
		same(t, 2, g.members[victim], g.members[lagging], g.members[sound])
	})
}

// A leader knows each entry that a follower has acknowledged, and a follower each one that its
// leader has sent. So a single entry reveals the copy, and the voter has no say in between.
func TestPutBackByOneEntry(t *testing.T) {
	for _, leads := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g := readmitting(t, 3)
			witness := g.leaderOf(t)
			victim, away := g.besides(witness)[0], g.besides(witness)[1]
			if leads {
				victim, witness = witness, victim
			}
			g.kill(away)
			g.copyNow(victim)
			decide(t, g.members[victim], announce("b"))
			g.kill(victim)
			g.putBack(victim)
			g.open(victim)
			g.says(victim, consensus.ErrDamaged)
			g.open(away)
			g.allSound()
			same(t, 2, g.members[victim], g.members[away], g.members[witness])
		})
	}
}

// A copy is older than the server ID that its directory has got after damage, or after the same
// copy.
func TestPutBackToAnEarlierSeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := readmitting(t, 3)
		g.copyNow("v1")
		g.kill("v1")
		g.damageLog("v1")
		for range 2 {
			g.open("v1")
			g.allSound()
			g.kill("v1")
			g.lose("v1")
			before := os.DirFS(filepath.Join(g.dir, "v1 before"))
			must(t, os.CopyFS(filepath.Join(g.dir, "v1"), before))
		}
		g.open("v1")
		g.allSound()
	})
}

// Two voters that were put back are no majority, and all name the third.
func TestPutBackMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := readmitting(t, 3)
		g.copyNow("v1")
		g.copyDisk("v2")
		g.kill("v1", "v2")
		for _, id := range []string{"v1", "v2"} {
			g.putBack(id)
			g.open(id)
			g.says(id, consensus.ErrDamaged)
		}
		for id := range g.members {
			g.explains(id, consensus.ErrMajorityLost, `the state is on "v3"`)
		}
	})
}

// Without Readmit the voter stays out until an operator replaces it.
func TestPutBackWithoutReadmit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, t.TempDir(), nil)
		g.all()
		g.allVote(10 * time.Second)
		g.copyDisk("v1")
		g.kill("v1")
		g.putBack("v1")
		g.open("v1")
		decide(t, g.members["v2"], announce("a"))
		settle()
		g.says("v1", consensus.ErrDamaged)
		must(t, g.members["v2"].RemoveVoter(within(t, time.Minute), "v1"))
		must(t, g.members["v2"].AddVoter(within(t, time.Minute), g.peers[0]))
		g.allSound()
	})
}

// diverged returns voters of which two have elected a leader that lacks the command "b", because
// the lagging one knew nothing later than the copy of the other. The sound one is down.
func diverged(t *testing.T) (g *group, sound, lagging, victim string) {
	g = readmitting(t, 3)
	lagging = g.leaderOf(t)
	victim, sound = g.besides(lagging)[0], g.besides(lagging)[1]
	g.copyNow(victim)
	g.kill(lagging)
	decide(t, g.members[sound], announce("b"))
	consensus.AppendBarriers(g.members[g.leaderOf(t)], 5)
	time.Sleep(2500 * time.Millisecond)
	g.kill(victim, sound)
	g.putBack(victim)
	g.open(victim)
	g.open(lagging)
	g.leaderOf(t)
	return g, sound, lagging, victim
}

func (g *group) hasDiverged() bool {
	for _, c := range g.members {
		if errors.Is(c.Status().Err, consensus.ErrDiverged) {
			return true
		}
	}
	return false
}

// When the sound voter returns, the leader stops, and Recover still finds the command.
func TestLeaderThatLacksADecisionStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, sound, lagging, victim := diverged(t)
		for _, name := range []string{"c", "d"} { // in terms that the sound voter has not seen
			g.kill(victim)
			time.Sleep(time.Second)
			decide(t, g.open(victim), announce(name))
		}
		g.open(sound)
		g.until(15*time.Second, "a voter stops", g.hasDiverged)
		time.Sleep(3 * time.Second)
		g.kill(victim, lagging)
		g.shut(sound)
		g.recover(sound)
		g.lose(victim)
		g.lose(lagging)
		g.all()
		g.allSound()
		if v := consensus.Decided(g.members[lagging]); len(v.Nodes) != 2 || v.Nodes["b"].ID == "" {
			t.Errorf("recovered %v", v.Nodes)
		}
	})
}

// The two leaders usually have one term. The sound voter has the longer log and is elected, but the
// other has a barrier where the command is.
func TestTwoLeadersOfOneTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, sound, lagging, victim := diverged(t)
		consensus.AppendBarriers(g.members[g.leaderOf(t)], 3)
		time.Sleep(time.Second)
		g.kill(victim, lagging)
		g.open(sound)
		c := g.open(lagging)
		g.until(15*time.Second, "a voter stops, or both have the command", func() bool {
			return g.hasDiverged() || consensus.Decided(c).Nodes["b"].ID != ""
		})
	})
}
