//go:build heavy

package badger

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/budget"
)

// upgradeWithKills opens the directory of an earlier release, and kills the engine after each step
// that builds or converts its key index. The later processes have little memory.
func upgradeWithKills(t *testing.T, o Options) (steps int) {
	synctest.Test(t, func(t *testing.T) {
		var g gate
		o.Hooks.Step = func(step string) error {
			return g.hook(strings.Replace(step, "index: tidy", "index: step", 1))
		}
		e := openTest(t, o)
		facts := describe(t, e)
		if e.Index().State == storage.IndexReady { // it has an entry for each key, which will do
			checkIndexed(t, e)
			asEarlierRelease(t, e) // so that it is built all the same
		}
		check(t, e.secure(e.cur.Load()))
		o.Dir, o.Memory = copyOf(t, o.Dir), budget.New(64<<20, 0)
		check(t, e.Close())
		e = openTest(t, o)
		for ; ; steps++ {
			e = restarted(t, e, true)
			if got := describe(t, e); !bytes.Equal(got, facts) || steps > 9 {
				t.Fatalf("after %d steps, the store has\n%.2000s\nwant\n%.2000s", steps, got, facts)
			}
			ready, entries := e.Index().State == storage.IndexReady, len(indexEntries(e))
			if ready {
				checkIndexed(t, e)
			}
			g.pass(1)
			if ready && len(indexEntries(e)) == entries {
				return
			}
		}
	})
	return steps
}

func TestKillAtEachStepOfAGoldenDirectorysIndex(t *testing.T) {
	for _, name := range []string{"closed", "killed"} {
		b, err := os.ReadFile(filepath.Join(goldenDir, name+".tar.gz"))
		check(t, err)
		if steps := upgradeWithKills(t, goldenOptions(unpack(t, b))); steps < 2 {
			t.Errorf("%s: the build had %d steps", name, steps)
		}
	}
}
