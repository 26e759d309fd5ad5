package txnsim

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/internal/testing/testsetup"
	"github.com/hessonite/kv/internal/testing/testsize"
)

var (
	seedCount = flag.Int("seeds", testsize.Pick(1, 12, 200), "how many seeds TestSeeds runs")
	firstSeed = flag.Uint64("first", 1, "the first of these seeds")
	onHosts   = flag.Bool("hosts", false, "the seeds count from the first one on kvhost")
	onlySeed  = flag.Uint64("seed", 0, "the one seed that TestSeeds runs; 0: see -seeds")
)

const (
	crossCommits = "commits across groups"
	lostRuns     = "lost runs"
	splits       = rig.Splits
	failovers    = rig.Failovers
	timerSettles = "intents settled by a timer"

	lastCommits     = "commits sent to a last agent"
	preparedCommits = "commits sent to a home that has prepared"

	localCommits = "commits of runs that have read a copy"
	adoptions    = "adoptions without a commit"
	locksAhead   = "requests that lock ahead"
	earlyRuns    = "runs that may have read early"
)

// mustReach says from how many seeds on a batch must have something at least once.
var mustReach = map[string]int{crossCommits: 5, lostRuns: 5, splits: 5, failovers: 12,
	timerSettles: 50, lastCommits: 5, preparedCommits: 5, localCommits: 5, adoptions: 5,
	locksAhead: 12, earlyRuns: 50}

func TestMain(m *testing.M) {
	testsetup.ManyStores()
	os.Exit(m.Run())
}

// TestSeeds runs the seeds that the flags select. Without flags it runs some on bare nodes, and
// some on kvhost.
func TestSeeds(t *testing.T) {
	selected := false
	flag.Visit(func(f *flag.Flag) { selected = selected || f.Name == "seeds" || f.Name == "first" })
	switch {
	case *onlySeed != 0:
		runSeeds(t, *onlySeed, 1)
	case *onHosts:
		runSeeds(t, rig.FirstHostSeed+*firstSeed, *seedCount)
	case selected:
		runSeeds(t, *firstSeed, *seedCount)
	default:
		runSeeds(t, *firstSeed, *seedCount)
		runSeeds(t, rig.FirstHostSeed+*firstSeed, testsize.Pick(1, 6, 200))
	}
}

// runSeeds runs one seed after the other, so that -failfast ends it at the first failure.
func runSeeds(t *testing.T, first uint64, count int) {
	var total tally
	for seed := first; seed < first+uint64(count); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { runSeed(t, seed, &total) })
	}
	t.Logf("%d seeds from %d: %v", count, first, &total)
	for what, least := range mustReach {
		if first >= rig.FirstHostSeed && what == splits {
			least = 50 // hosts split only when one is added, and not always then
		}
		if count >= least && total.counts[what] == 0 && !t.Failed() {
			t.Errorf("the seeds had no %s", what)
		}
	}
}

func runSeed(t *testing.T, seed uint64, total *tally) {
	w := newWorld(seed, total)
	defer func() {
		if t.Failed() {
			w.trace.Print(t)
			t.Logf("again: go test ./internal/testing/txnsim -run Seeds -count 20 -seed %d", seed)
		}
	}()
	synctest.Test(t, w.run)
}

// tally counts what seeds have reached.
type tally struct {
	mu     sync.Mutex
	counts map[string]int
}

func (c *tally) add(what string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil {
		c.counts = map[string]int{}
	}
	c.counts[what]++
}

func (c *tally) String() string {
	var b strings.Builder
	for _, what := range slices.Sorted(maps.Keys(c.counts)) {
		fmt.Fprintf(&b, "\n%9d %s", c.counts[what], what)
	}
	return b.String()
}
