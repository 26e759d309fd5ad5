//go:build heavy

package badger

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hessonite/kv/internal/testing/compat/fixture"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestCompatKillAtEachStepOfTheIndex(t *testing.T) {
	testkit.Slow(t)
	const releases = "../../testing/compat/testdata/*/files.tar.gz"
	files, _ := filepath.Glob(releases) // the pattern is valid
	if len(files) == 0 {
		t.Fatalf("no file matches %s", releases)
	}
	for _, file := range files {
		archive, err := os.ReadFile(file)
		check(t, err)
		release := filepath.Base(filepath.Dir(file))
		for _, name := range []string{"closed", "killed"} {
			t.Run(release+"/"+name, func(t *testing.T) {
				dir, most := t.TempDir(), 0
				fixture.Unpack(t, archive, name, dir)
				stores, _ := filepath.Glob(filepath.Join(dir, "a", "data*")) // the pattern is valid
				for _, store := range stores {
					o := Options{Dir: store, Member: true, MinFree: -1}
					most = max(most, upgradeWithKills(t, o))
				}
				if most < 2 {
					t.Errorf("the builds of %d stores had up to %d steps", len(stores), most)
				}
			})
		}
	}
}
