//go:build heavy

package txnsim

import (
	"flag"
	"maps"
	"os"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/internal/testing/testkit"
)

var (
	seeds   = rig.SeedFlags(testkit.BySize(1, 12, 200))
	onHosts = flag.Bool("hosts", false, "the seeds count from the first one on kvhost")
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
	testkit.ManyStores()
	os.Exit(m.Run())
}

// TestSeeds runs the seeds that the flags select. Without flags it runs some on bare nodes, and
// some on kvhost.
func TestSeeds(t *testing.T) {
	hosted := rig.Seeds{First: rig.FirstHostSeed + seeds.First, Count: seeds.Count}
	if *onHosts && !rig.FlagGiven("seed") {
		runSeeds(t, hosted)
		return
	}
	runSeeds(t, *seeds)
	if !rig.FlagGiven("seed", "seeds", "first") {
		hosted.Count = testkit.BySize(1, 6, 200)
		runSeeds(t, hosted)
	}
}

// runSeeds runs a batch of seeds, and checks that it has reached what one of its size must.
func runSeeds(t *testing.T, batch rig.Seeds) {
	var total rig.Tally
	batch.Run(t, func(t *testing.T, seed uint64) {
		w := newWorld(seed, &total)
		defer w.trace.PrintIfFailed(t)
		synctest.Test(t, w.run)
	})
	t.Logf("%d seeds from %d: %v", batch.Count, batch.First, &total)
	if t.Failed() {
		return
	}
	for _, what := range total.Missing(slices.Sorted(maps.Keys(mustReach))...) {
		least := mustReach[what]
		if batch.First >= rig.FirstHostSeed && what == splits {
			least = 50 // hosts split only when one is added, and not always then
		}
		if batch.Count >= least {
			t.Errorf("the seeds had no %s", what)
		}
	}
}
