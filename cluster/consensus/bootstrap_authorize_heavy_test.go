//go:build heavy

package consensus_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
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
