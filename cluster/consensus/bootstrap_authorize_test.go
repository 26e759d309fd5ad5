//go:build heavy

package consensus_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
)

var (
	lossSeeds = flag.Uint64("loss-seeds", testkit.BySize[uint64](8, 8, 400),
		"how many seeds TestMajorityOfDisksIsLost runs")
	firstLossSeed = flag.Uint64("loss-seed", 0, "the first seed of TestMajorityOfDisksIsLost")
)

// A majority of the voters loses its disks. All come back in any order, on slow and broken links.
// A seed fixes the options and the faults, but not Raft's timeouts. Eight seeds in a row cover
// three and five voters, with and without Readmit and Returning.
func TestMajorityOfDisksIsLost(t *testing.T) {
	testkit.Slow(t)
	for i := range *lossSeeds {
		seed := *firstLossSeed + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				t.Logf("to repeat: -loss-seed %d -loss-seeds 1", seed)
				l := newLoss(t, seed)
				l.loseMajority()
				l.comeBack()
				l.recoverSurvivor()
			})
		})
	}
}

type loss struct {
	*group
	r                  *rand.Rand
	readmit, returning bool

	first     cluster.ID                       // the generation before the loss
	survivors map[string]map[uint64]string     // their logs at the loss
	emptied   []string                         // in a random order
	decided   map[cluster.ID]map[uint64]string // the entries of each generation
}

func newLoss(t *testing.T, seed uint64) *loss {
	l := &loss{r: rand.New(rand.NewPCG(seed, 1)), readmit: seed&1 != 0, returning: seed&2 != 0,
		survivors: map[string]map[uint64]string{}, decided: map[cluster.ID]map[uint64]string{}}
	l.group = newGroup(t, 3+int(seed&4)/2, t.TempDir(), func(o *consensus.Options) {
		o.Timing, o.Readmit, o.Returning = consensus.ForLAN(), l.readmit, l.returning
	})
	l.all()
	l.allVote(15 * time.Second)
	for i := range 1 + l.r.IntN(4) {
		decide(t, l.members["v1"], announce(fmt.Sprint("old", i)))
	}
	l.watch(time.Second)
	l.first = l.members["v1"].Generation()
	return l
}

func (l *loss) shuffled() (ids []string) {
	for _, i := range l.r.Perm(len(l.peers)) {
		ids = append(ids, l.peers[i].ID)
	}
	return ids
}

func (l *loss) loseMajority() {
	ids := l.shuffled()
	l.emptied = ids[:len(ids)/2+1]
	for _, id := range ids[len(l.emptied):] {
		l.survivors[id], _ = consensus.Entries(l.members[id])
	}
	l.kill(ids...)
	for _, id := range l.emptied {
		l.lose(id)
	}
	for i, a := range ids {
		for _, b := range ids[:i] {
			l.network.Delay(cluster.NodeID(a), cluster.NodeID(b),
				time.Duration(l.r.IntN(20))*time.Millisecond)
		}
	}
}

// comeBack starts all voters. In most runs the survivors return when the others have just
// bootstrapped a cluster, or would have.
func (l *loss) comeBack() {
	order := l.shuffled()
	if l.r.IntN(4) > 0 {
		for _, id := range l.emptied {
			l.open(id)
			l.watch(l.pause())
		}
		for range 50 {
			if l.members[l.emptied[0]].Status().Last == 0 {
				l.watch(100 * time.Millisecond)
			}
		}
	}
	for step, id := range append(order, l.shuffled()...) {
		switch c, n := l.members[id], l.r.IntN(6); {
		case c == nil:
			l.open(id)
		case n == 0:
			l.kill(id)
			l.open(id)
		case n == 1:
			l.network.Partition(cluster.NodeID(id), cluster.NodeID(l.shuffled()[0]))
		case n == 2:
			_, _ = c.Propose(within(l.t, l.pause()), announce(fmt.Sprint("new", step)))
		}
		l.watch(l.pause())
	}
	l.network.Heal()
	l.watch(3 * time.Second)
	for _, id := range l.emptied {
		_, _ = l.members[id].Propose(within(l.t, 500*time.Millisecond), announce("new"+id))
	}
	l.watch(time.Second)
}

func (l *loss) pause() time.Duration {
	return time.Duration(1+l.r.IntN(1<<(3+l.r.IntN(8)))) * time.Millisecond
}

// watch lets time pass, and checks all voters meanwhile.
func (l *loss) watch(d time.Duration) {
	for ; d > 0; d -= 250 * time.Millisecond {
		time.Sleep(min(d, 250*time.Millisecond))
		for id, c := range l.members {
			l.check(id, c)
		}
	}
}

func (l *loss) check(id string, c *consensus.Coordinator) {
	generation := consensus.LogGeneration(c)
	entries, decided := consensus.Entries(c)
	switch was := l.survivors[id]; {
	case was != nil && (generation != l.first || !maps.Equal(was, entries)):
		l.t.Fatalf("the survivor %s has changed: %v", id, c.Status())
	case was == nil && len(l.survivors) > 0 && len(entries) > 0 &&
		(l.returning || generation == l.first):
		l.t.Fatalf("the emptied voter %s has a log: %v", id, c.Status())
	case generation.IsZero():
		return
	case l.decided[generation] == nil:
		l.decided[generation] = map[uint64]string{}
	}
	for i, entry := range entries {
		if i > decided {
			continue
		}
		if other, ok := l.decided[generation][i]; ok && other != entry {
			l.t.Fatalf("entry %d is %s on %s, and %s on another voter", i, entry, id, other)
		}
		l.decided[generation][i] = entry
	}
}

// recoverSurvivor checks that Recover brings back the first cluster's view, and nothing else.
func (l *loss) recoverSurvivor() {
	ids := l.shuffled()
	l.kill(ids...)
	for _, id := range ids {
		if l.survivors[id] == nil {
			continue
		}
		l.ends[id] = l.network.Node(cluster.NodeID(id))
		l.recover(id)
		c := l.open(id)
		decide(l.t, c, announce("last"))
		for name := range c.View().Nodes {
			if name[:3] == "new" {
				l.t.Errorf("%s is of the second cluster", name)
			}
		}
		if c.View().Nodes["old0"].ID == "" {
			l.t.Errorf("recovered %v", c.View().Nodes)
		}
		return
	}
}

// Without Readmit, the survivor returns before the first election of a second cluster.
func TestSurvivorStaysOutWithoutReadmit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := lag(t)
		g.lose("v1")
		g.lose("v2")
		v1, v2 := g.open("v1"), g.open("v2")
		g.until(time.Minute, "they found", func() bool {
			return v1.Status().Last > 0 && v2.Status().Last > 0
		})
		g.network.Partition("v1", "v2")
		v3 := g.open("v3")
		was, _ := consensus.Entries(v3)
		time.Sleep(5 * time.Second)
		if v1.Generation() == v3.Generation() {
			t.Errorf("a first voter follows the survivor: %v", v1.Status())
		}
		g.network.Heal()
		decide(t, v1, announce("new"))
		time.Sleep(time.Second)
		if now, _ := consensus.Entries(v3); !maps.Equal(was, now) {
			t.Errorf("the survivor's log has changed: %v", v3.Status())
		}
	})
}

// The survivor died before it applied its log, so it cannot tell its generation.
func TestSurvivorWithoutAGenerationStaysOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := lag(t)
		must(t, consensus.ForgetGeneration(filepath.Join(g.dir, "v3")))
		g.lose("v1")
		g.lose("v2")
		g.open("v1")
		decide(t, g.open("v2"), announce("new"))
		v3 := g.open("v3")
		was, _ := consensus.Entries(v3)
		time.Sleep(5 * time.Second)
		if now, decided := consensus.Entries(v3); !maps.Equal(was, now) || decided > 0 {
			t.Errorf("the survivor has joined the second cluster: %v", v3.Status())
		}
	})
}

// v3 bootstrapped with v1 alone, and died at once. Without Readmit, only v1 can tell it that v2 is
// of the same cluster.
func TestFounderFollowsALeaderThatItNeverMet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, t.TempDir(), nil)
		must(t, consensus.Bootstrapped(g.dir, "v3", g.peers))
		g.open("v1")
		decide(t, g.open("v2"), announce("a"))
		must(t, consensus.BootstrappedWith(filepath.Join(g.dir, "v3"), "v3", g.members["v1"]))
		for g.leaderOf(t) != "v2" {
			g.shut("v1")
			g.open("v1")
		}
		v3 := g.open("v3")
		g.until(10*time.Second, "v3 has the log", func() bool {
			return len(consensus.Decided(v3).Nodes) == 1
		})
	})
}

// After Recover, a voter comes back under its ID with an empty disk.
func TestEmptiedFounderIsAddedAfterRecover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := lag(t)
		g.lose("v1")
		g.recover("v2")
		v2 := g.open("v2")
		g.leaderOf(t)
		v1 := g.open("v1")
		must(t, v2.AddVoter(within(t, time.Minute), g.peers[0]))
		decide(t, v1, announce("c"))
		same(t, 3, v1, v2)
	})
}

// A first voter dies before it learns the generation. When it returns, only a voter with which it
// bootstrapped can tell it that the others are of its own cluster.
func TestFounderSaysWhyItWaitsForItsCompanion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, t.TempDir(), nil)
		must(t, consensus.Bootstrapped(g.dir, "v3", g.peers))
		g.open("v1")
		decide(t, g.open("v2"), announce("a"))
		must(t, consensus.BootstrappedWith(filepath.Join(g.dir, "v3"), "v3", g.members["v1"]))
		g.kill("v1")
		v3 := g.open("v3")
		time.Sleep(5 * time.Second)
		if err := v3.Explain(); !strings.Contains(fmt.Sprint(err), `cannot tell whether "v2"`) {
			t.Errorf("it explains: %v", err)
		}
		g.open("v1")
		g.until(10*time.Second, "it has the log", func() bool {
			return consensus.Decided(v3).Nodes["a"].ID != ""
		})
	})
}
