//go:build heavy && unix

package kvarchive

import (
	"path/filepath"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// The store of an earlier drill still runs if its disk has hung, and Close has given up.
func TestDrillKeepsAFolderInUse(t *testing.T) {
	testkit.Slow(t)
	inRig(t, 1, 1, func(r *rig) {
		r.options.Name, r.options.DrillDir, r.options.DrillEvery = "x", r.TempDir(), 8*every
		dir := filepath.Join(r.options.DrillDir, "kvarchive-drill-x")
		earlier, err := kv.Open(r.Context(), kv.Options{Dir: dir})
		must(r.T, err)
		defer earlier.Close()
		r.run(0)
		r.work(0, 2)
		r.awaitTrouble(0, 5*every, "a drill has failed", "still runs")
		must(r.T, earlier.Close())
		r.awaitTrouble(0, 5*every)
	})
}
