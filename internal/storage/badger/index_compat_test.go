//go:build heavy

package badger_test

import (
	"path/filepath"
	"testing"

	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/testing/compat"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestCompatKillAtEachStepOfTheIndex(t *testing.T) {
	testkit.Slow(t)
	for _, release := range compat.Releases() {
		for _, name := range []string{"closed", "killed"} {
			t.Run(string(release)+"/"+name, func(t *testing.T) {
				dir, most := t.TempDir(), 0
				release.Unpack(t, name, dir)
				stores, _ := filepath.Glob(filepath.Join(dir, "a", "data*")) // the pattern is valid
				for _, store := range stores {
					o := badger.Options{Dir: store, Member: true, MinFree: -1}
					most = max(most, badger.UpgradeWithKills(t, o))
				}
				if most < 2 {
					t.Errorf("the builds of %d stores had up to %d steps", len(stores), most)
				}
			})
		}
	}
}
