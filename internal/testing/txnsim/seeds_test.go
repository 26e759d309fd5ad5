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

	"github.com/hessonite/kv/internal/testing/synctest"
	"github.com/hessonite/kv/internal/testing/testsetup"
	"github.com/hessonite/kv/internal/testing/testsize"
)

var (
	seedCount = flag.Int("seeds", testsize.Pick(12, 5, 200), "how many seeds TestSeeds runs")
	firstSeed = flag.Uint64("first", testsize.Pick[uint64](1, 13, 1), "the first of these seeds")
	onlySeed  = flag.Uint64("seed", 0, "the one seed that TestSeeds runs; 0: see -seeds")
)

const (
	crossCommits = "commits across groups"
	lostRuns     = "lost runs"
	splits       = "splits"
	failovers    = "failovers"
	timerSettles = "intents settled by a timer"

	lastCommits     = "commits sent to a last agent"
	preparedCommits = "commits sent to a home that has prepared"
)

// mustReach says from how many seeds on a batch must have something at least once.
var mustReach = map[string]int{crossCommits: 5, lostRuns: 5, splits: 5, failovers: 12,
	timerSettles: 50, lastCommits: 5, preparedCommits: 5}

func TestMain(m *testing.M) {
	testsetup.ManyStores()
	os.Exit(m.Run())
}

// TestSeeds runs its seeds one after the other, so that -failfast ends it at the first failure.
func TestSeeds(t *testing.T) {
	first, count := *firstSeed, *seedCount
	if *onlySeed != 0 {
		first, count = *onlySeed, 1
	}
	var total tally
	for seed := first; seed < first+uint64(count); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { runSeed(t, seed, &total) })
	}
	t.Logf("%d seeds from %d: %v", count, first, &total)
	for what, least := range mustReach {
		if count >= least && total.counts[what] == 0 && !t.Failed() {
			t.Errorf("the seeds had no %s", what)
		}
	}
}

func runSeed(t *testing.T, seed uint64, total *tally) {
	w := newWorld(seed, total)
	defer func() {
		if t.Failed() {
			t.Logf("what happened:\n%s", strings.Join(w.trace, "\n"))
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
