package sim

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/internal/testing/testsize"
)

// Unless flags select the seeds, TestSeeds runs so many of each range. The first twenty on bare
// nodes have every kind of plan.
var (
	defaultSeeds   = testsize.Pick(1, 20, 200)
	defaultSplits  = testsize.Pick(1, 2, 12)
	defaultStarved = testsize.Pick(1, 1, 24)
	defaultHosts   = testsize.Pick(1, 8, 200)
)

const defaultFirst = 1

var (
	simSeeds = flag.Int("seeds", defaultSeeds, "how many seeds TestSeeds runs, from -first on")
	simFirst = flag.Uint64("first", defaultFirst, "the first seed that TestSeeds runs")
	simSeed  = flag.Uint64("seed", 0, "the one seed that TestSeeds runs, for instance one that failed; 0: all")
	simOnly  = flag.String("only", "", "with -seed: run only these of its faults, as 3,7,12; none: -")
	simTrace = flag.Bool("trace", false, "print to stderr what happens as it happens, as for a run that does not end")
	simPairs = flag.Bool("pairs", false, "say at the end which pairs of the table of states and events no run reached")
	simLocks = flag.Bool("locks", false, "of the clients, run only those that contend for a lock")
	simPlan  = flag.String("plan", "", "only seeds whose plan has these properties, as raft,!disk: "+
		"raft, disk, damage, lossy, wander, split, spare, narrow, bulk, auto, jumps, follow, "+
		"cache, restore, starve, starved, misreport, hosts, grows, archive, bursts, one-voter, "+
		"liveness; and of liveness runs: sick-primary, sick-leader, calm, small-log, long, "+
		"one-fault, or a fault as hung-disk")
)

// TestSeeds runs a whole cluster in virtual time, a seed a run; doc.go says what it does to it and
// what must hold.
func TestSeeds(t *testing.T) {
	t.Parallel()
	if *simSeed != 0 {
		runSeed(t, *simSeed)
		return
	}
	runSeeds(t, firstOf(*simPlan, *simFirst), *simSeeds)
	if !seedsAreSelected() {
		runSeeds(t, firstOf("hosts", defaultFirst), defaultHosts)
		runSeeds(t, firstOf("one-voter", defaultFirst), testsize.Pick(1, 2, 24))
		runSeeds(t, firstOf("liveness", defaultFirst), testsize.Pick(1, 2, 2))
		runSeeds(t, firstOf("split", defaultFirst), defaultSplits)
		runSeeds(t, firstOf("starved", defaultFirst), defaultStarved)
	}
}

// seedsAreSelected reports whether a flag says which seeds to run.
func seedsAreSelected() (selected bool) {
	flag.Visit(func(f *flag.Flag) {
		selected = selected || f.Name == "plan" || f.Name == "first" || f.Name == "seeds"
	})
	return selected
}

func runSeeds(t *testing.T, first uint64, count int) {
	for seed, left := first, count; left > 0; seed++ {
		if !newPlan(seed).has(*simPlan) {
			continue
		}
		left--
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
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
			t.Logf("to run this seed again: go test -run 'TestSeeds$' -count 20 ./internal/testing/sim -seed %d; with fewer faults: -run TestShrink -v", seed)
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

// within is a context that ends after d.
func within(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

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
