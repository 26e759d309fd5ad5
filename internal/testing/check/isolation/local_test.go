//go:build heavy

package isolation

import (
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

var (
	lossy      = world{faults: resending, absent: x}
	failingNoX = world{faults: failovers, maxFaults: 1, absent: x}
	failsTwice = world{faults: failovers, maxFaults: 2}

	early        = world{early: true}
	earlyFailing = world{early: true, faults: failovers, maxFaults: 1}
	earlyNoX     = world{early: true, faults: failovers, maxFaults: 1, absent: x}
	earlySplit   = world{early: true, faults: splits, maxFaults: 1}
	earlyLossy   = world{early: true, faults: resending | failovers, maxFaults: 1, absent: x}
)

// Calls that read are local runs. The others go to the primaries.
const (
	localCalls = `w:x, d:x, w:xz, w:xy, if:y w:z, if:z w:x, r:x, r:x r:z, r:z r:x, r:x r:y, r:y r:x,
		r:x w:x, r:x w:z, r:z d:x, r:x w:y`
	resentCalls = `w:x, d:x, r:x, r:x w:x, r:x w:z, r:z d:x`
	plainCalls  = `w:xz, d:xz, w:z, r:x plain:z, r:x plain:z w:x, r:x plain:z w:y, r:x plain:z r:y`
)

// Each mix of two calls is serializable, and at the long size each mix of three.
func TestEveryMixWithLocalRunsIsSerializable(t *testing.T) {
	for _, c := range []struct {
		name string
		in   world
		menu string
	}{
		{"a failover", failing, localCalls},
		{"a failover without x", failingNoX, localCalls},
		{"a split", splitting, localCalls},
		{"resent commits", lossy, resentCalls},
		{"early reads", early, localCalls},
		{"early reads and a failover", earlyFailing, localCalls},
		{"early reads and a failover without x", earlyNoX, localCalls},
		{"early reads and a split", earlySplit, localCalls},
		{"early reads and resent commits", earlyLossy, resentCalls},
		{"reads that lag", early, plainCalls},
		{"reads that lag and a failover", earlyFailing, plainCalls},
	} {
		t.Run(c.name, func(t *testing.T) {
			holdsIn(t, searchLocal, c.in, mixes(parse(c.menu), testkit.BySize(2, 2, 3)))
		})
	}
}

// The calls are serializable without the defect, and not with it.
func TestPlantedDefectsOfLocalRuns(t *testing.T) {
	for _, d := range []struct {
		name  string
		in    world
		calls string
	}{
		{"a local read is fetched before it is registered", world{}, "w:xz, r:x r:z"},
		{"a record breaks no local run", world{}, "w:xz, r:x r:z"},
		{"a local read passes an intent", world{}, "w:xy, if:y w:z, r:z r:x"},
		{"an intent breaks no local run", world{}, "w:xy, if:y w:z, r:x r:z"},
		{"a read passes the commit point", failing, "w:x, r:x"},
		{"the copy forgets an uncommitted deletion", failing, "d:x, r:x"},
		{"what a sync brings counts as committed", failsTwice, "w:x, r:x"},
		{"the copy looks for no intents after a sync", failing, "w:xy, if:y w:z, r:z r:x"},
		{"a run goes on after a sync", failing, "w:xz, r:x r:z"},
		{"the copy goes by its own view alone", splitting, "w:z, if:z w:x, r:x r:z"},
		{"a run goes on in another view", splitting, "w:z, if:z w:x, r:z r:x"},
		{"a run reads at a primary without an adoption", world{}, "w:xy, r:x r:y"},

		{"a run that writes nothing is not adopted", world{}, "w:x, r:x"},
		{"an adoption compares nothing", world{}, "w:x, r:x w:x"},
		{"an adoption passes an intent", world{}, "w:xy, r:y, r:x"},
		{"an adoption skips slots that have left", splitting, "w:z, r:z"},
		{"an adoption does not check the earlier ones", world{}, "r:z w:x, r:x r:z w:z"},
		{"an adoption does not wait for the commit point", failingNoX, "w:x, d:x, r:x"},
		{"a failed comparison skips the receipt", lossy, "r:x w:x"},
		{"a failed comparison stores no refusal", lossy, "w:x, d:x, r:x w:z"},

		{"a run that writes nothing does not pay", earlyFailing, "w:x, r:x"},
		{"a debt is paid in a later term", earlyFailing, "w:x, w:z, r:x"},
		{"a run reads a second group with a debt", earlyFailing, "w:x, r:x r:y"},
		{"a run commits in another group with a debt", earlyFailing, "w:x, r:x w:y"},

		{"a read that lags breaks no run", early, "w:xz, r:x plain:z"},
		{"a read that lags breaks only the runs at the primary", early, "w:xz, r:x plain:z w:x"},
		{"a run that has paid ignores a read that has lagged", early, "w:xz, r:x plain:z r:y"},
	} {
		t.Run(d.name, func(t *testing.T) {
			calls := parse(d.calls)
			holdsIn(t, searchLocal, d.in, [][]call{calls})
			r := searchLocal(d.in, calls, d.name)
			if t.Log(r); r.Broken != notSerial && r.Broken != fellBehind {
				t.Error("the defect was not found")
			}
		})
	}
}
