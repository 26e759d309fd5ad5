//go:build heavy

package sim

import (
	"flag"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// Unless flags select the seeds, TestSeeds runs some of each range. The first twenty on bare nodes
// have every kind of plan.
var simSeeds = rig.SeedFlags(testkit.BySize(1, 20, 200))

var (
	simOnly  = flag.String("only", "", "with -seed: run only these of its faults, as 3,7,12; none: -")
	simTrace = flag.Bool("trace", false, "print to stderr what happens as it happens, as for a run that does not end")
	simPairs = flag.Bool("pairs", false, "say at the end which pairs of the table of states and events no run reached")
	simLocks = flag.Bool("locks", false, "of the clients, run only those that contend for a lock")
	simPlan  = flag.String("plan", "", "only seeds whose plan has these properties, as raft,!disk: "+
		"raft, disk, damage, lossy, wander, split, spare, narrow, bulk, auto, jumps, follow, "+
		"cache, restore, sweep, starve, starved, misreport, hosts, grows, archive, bursts, one-voter, "+
		"liveness; and of liveness runs: sick-primary, sick-leader, calm, small-log, long, "+
		"one-fault, or a fault as hung-disk")
)

// TestSeeds runs a whole cluster in virtual time, a seed a run; doc.go says what it does to it and
// what must hold.
func TestSeeds(t *testing.T) {
	t.Parallel()
	if rig.FlagGiven("seed") {
		simSeeds.Run(t, runSeed)
		return
	}
	runSeeds(t, firstOf(*simPlan, simSeeds.First), simSeeds.Count)
	if rig.FlagGiven("plan", "first", "seeds") {
		return
	}
	runSeeds(t, firstOf("hosts", 1), testkit.BySize(1, 8, 200))
	runSeeds(t, firstOf("one-voter", 1), testkit.BySize(1, 2, 24))
	runSeeds(t, firstOf("liveness", 1), testkit.BySize(1, 2, 2))
	runSeeds(t, firstOf("split", 1), testkit.BySize(1, 2, 12))
	runSeeds(t, firstOf("starved", 1), testkit.BySize(1, 1, 24))
}

// runSeeds runs the first count seeds whose plans have the properties of -plan, side by side.
func runSeeds(t *testing.T, first uint64, count int) {
	for seed, left := first, count; left > 0; seed++ {
		if !newPlan(seed).has(*simPlan) {
			continue
		}
		left--
		rig.RunSeed(t, seed, func(t *testing.T, seed uint64) {
			t.Parallel()
			runSeed(t, seed)
		})
	}
}

func runSeed(t *testing.T, seed uint64) {
	w := &trial{seed: seed, plan: newPlan(seed)}
	w.plan.keep(*simOnly)
	if *simLocks {
		w.plan.extras, w.plan.bulk = extras{}, 0
	}
	defer func() {
		if t.Failed() {
			w.trace.Print(t)
			t.Logf("plan: %+v", w.plan)
			if w.plan.live != nil {
				t.Logf("and for good: %+v", *w.plan.live)
			}
			t.Logf("to find the faults that it needs: -run TestShrink -v -seed %d", seed)
		}
	}()
	if w.plan.needsDir() {
		w.dir = t.TempDir() // not of the bubble: it outlives it
	}
	synctest.Test(t, w.run)
	if !t.Failed() && !w.plan.lossy {
		w.undecided = w.history.Check(t)
	}
	total.add(w)
}

var within = testcluster.Within

var must = testkit.Must

// numbers reads a list such as 3,7,12.
func numbers(list string) (out []int, err error) {
	for _, s := range strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == '-' }) {
		n, err := strconv.Atoi(s)
		if err != nil {
			return nil, err
		}
		out = append(out, n)
	}
	slices.Sort(out)
	return out, nil
}
