package sim

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/synctest"
	"github.com/hessonite/kv/internal/testing/testsize"
)

// Unless flags select the seeds, TestSeeds runs so many of each range. The first twenty on bare
// nodes have every kind of plan. .ci/run runs the quick size too, so the medium size goes on from
// there, and repeats only one of the regressions.
var (
	defaultSeeds   = testsize.Pick(20, 12, 200)
	defaultSplits  = testsize.Pick(2, 2, 12)
	defaultStarved = testsize.Pick(1, 1, 24)
	defaultHosts   = testsize.Pick(8, 6, 200)
	defaultFirst   = testsize.Pick[uint64](1, 23, 1)

	regressionCount = testsize.Pick(len(regressions), 1, len(regressions))
)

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
		"cache, restore, starve, starved, misreport, hosts, grows, archive, liveness; "+
		"and of liveness runs: sick-primary, sick-leader, calm, small-log, long, one-fault, "+
		"or a fault as hung-disk")
)

// regressions are seeds that failed once, with what they found. A seed fixes what the nemesis and
// the clients plan, but not how the goroutines of a bubble take turns. So an old seed finds an old
// defect often, but not always.
var regressions = []struct {
	seed  uint64
	found string
}{
	{10092, "a primary's log let go what its disk had yet to commit: a replica got one empty delta after the other, without a pause"},
	{1567, "writers that a hand-over held looked again without a pause once the reign was fenced, until the driver had said so"},
	{243, "a primary that had been stopped answered a stale read from its store, before it noticed that its lease was over"},
	{2723, "a large value that was sent again was taken for a sync that does not get on, by this package's own check"},
	{2937, "a replica lagged while its entry into the in-sync set was lost, and stayed out"},
	{1005166, "the dropper asked the coordinator for its view while it held the locks of shards"},
	{1000667, "this package's own fault ended the only member of a new group in memory"},
	{2583, "a quorum came back just before Open gave up waiting for it, and Open took its own former self for another process"},
	{17004, "a node that was named primary and never came to lead did not answer the next failover, which stayed open for ever"},
	{8238, "a Replicate that was cut off had not seen yet that it was decided: the node said that it is no member, and became one"},
	{19532, "this package's own operator gave a sync over a slow link too little time, each time anew"},
	{22603, "writers that were as fast as a replica's link kept it out for as long as they wrote"},
	{531092, "this package's own check counted what a starved disk had yet to commit"},
	{222, "damage brought back records that a failover had dropped, and they stopped the group"},
	{713592, "Detach succeeded before a restarted node had a view, and the node followed again"},
	{350177, "this package's own operator never reset the last, damaged copy of the spare slots"},
	{350772, "large values delayed all replicas, and each began a sidelined one's probation anew"},
	{371469, "this package's own operator did not adopt slots whose last record nobody knew"},
	{2000730, "a watch on a host that had just restarted did not wait for the first view"},
	{11079023, "a sick primary kept its role, because its only heir had lately had a full disk"},
	{21000123, "a primary handed over to a slow host, for its better link to a full replica"},
	{22000773, "a primary whose links flapped was back in time to win each failover"},
	{27002266, "a replica kept a staging store that no longer fitted its base, and never synced"},
	{27003288, "a far leader counted its followers as missing between two answers, and led on"},
	{28001985, "writers were throttled again and again for a former primary whose link flapped"},
}

func TestRegressions(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	for _, r := range regressions[:regressionCount] {
		t.Run(fmt.Sprintf("seed=%d", r.seed), func(t *testing.T) {
			t.Parallel()
			runSeed(t, r.seed)
		})
	}
}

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
		runSeeds(t, firstOf("liveness", defaultFirst), 2)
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
