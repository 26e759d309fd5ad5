//go:build heavy

package consensus_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster/consensus"
)

func (g *group) explains(id string, want error, text string) {
	g.t.Helper()
	g.until(10*time.Second, id+" explains: "+text, func() bool {
		err := g.members[id].Explain()
		return errors.Is(err, want) && strings.Contains(err.Error(), text)
	})
}

func (g *group) recover(id string) {
	o := consensus.Options{ID: id, Dir: filepath.Join(g.dir, id), Transport: g.ends[id],
		Peers: g.peers}
	must(g.t, consensus.Recover(within(g.t, time.Minute), o))
}

// All hosts name the survivor. The emptied ones found nothing while it is down, and come in after
// Recover. In the second round, the survivor is one that was readmitted.
func TestMajorityLostAndRecovered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := readmitting(t, 3)
		for _, ids := range [][]string{{"v3", "v1", "v2"}, {"v1", "v2", "v3"}} {
			g.empty(ids[1:]...)
			for _, id := range ids {
				g.explains(id, consensus.ErrMajorityLost, `the state is on "`+ids[0]+`"`)
			}
			g.shut(ids[0])
			g.kill(ids[1])
			g.open(ids[1])
			g.nobodyLeads()
			g.recover(ids[0])
			g.open(ids[0])
			g.allVote(10 * time.Second)
			for _, c := range g.members {
				same(t, 1, c)
				must(t, c.Explain())
			}
		}
	})
}

// A voter that is only down may come back. The loss is reported without Options.Readmit too.
func TestMajorityIsLostOnlyWhenThatIsKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := readmitting(t, 3)
		g.opts = func(o *consensus.Options) { o.Timing = consensus.ForLAN() }
		g.kill("v2")
		g.empty("v1")
		time.Sleep(10 * time.Second)
		for id, c := range g.members {
			if err := c.Explain(); errors.Is(err, consensus.ErrMajorityLost) {
				t.Errorf("%s: %v", id, err)
			}
		}
		g.lose("v2")
		g.open("v2")
		for id := range g.members {
			g.explains(id, consensus.ErrMajorityLost, `the state is on "v3"`)
		}
	})
}

// Two emptied hosts bootstrap a cluster while the survivor is down. It returns before their first
// election, or after it.
func TestSurvivorStaysOutOfASecondCluster(t *testing.T) {
	for _, early := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			g := readmitting(t, 3)
			was := g.members["v3"].Status()
			g.kill("v1", "v2", "v3")
			g.lose("v1")
			g.lose("v2")
			v1, v2 := g.open("v1"), g.open("v2")
			g.until(time.Minute, "they found", func() bool {
				return v1.Status().Last > 0 && v2.Status().Last > 0
			})
			if early {
				g.network.Partition("v1", "v2")
			} else {
				g.leaderOf(t)
			}
			v3 := g.open("v3")
			time.Sleep(3 * time.Second)
			g.network.Heal()
			decide(t, v1, announce("b"))
			g.explains("v3", consensus.ErrMajorityLost, "have bootstrapped another cluster")
			if s := v3.Status(); s.Generation != was.Generation || s.Last != was.Last ||
				s.View != 0 {
				t.Errorf("the survivor is %v, and was %v", s, was)
			}
			g.until(time.Second, "v1 has applied the generation", func() bool {
				return !v1.Generation().IsZero()
			})
			if err := v1.Missing(t.Context()); !errors.Is(err, consensus.ErrOtherCluster) {
				t.Errorf("the second cluster misses: %v", err)
			}
			g.shut("v3")
			g.recover("v3")
			g.open("v3")
			g.empty("v1", "v2")
			g.allVote(10 * time.Second)
			if v := consensus.Decided(g.members["v1"]); len(v.Nodes) != 1 || v.Nodes["a"].ID == "" {
				t.Errorf("recovered %v", v.Nodes)
			}
		})
	}
}
