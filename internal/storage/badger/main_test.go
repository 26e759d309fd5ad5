//go:build heavy

package badger

import (
	"flag"
	"os"
	"runtime/debug"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// diskTempDir is the directory for temporary files before TestMain has changed it.
var diskTempDir string

// TestMain also is the main of the processes that the crash tests kill. Databases take time to
// open, so package rapid draws fewer cases than it would, unless it is told how many.
func TestMain(m *testing.M) {
	if arg := os.Getenv(childEnv); arg != "" {
		child(arg)
		return
	}
	// Each database allocates megabytes that soon are garbage. With the default, the runtime
	// returns them to the kernel and faults them in again, for each database.
	debug.SetGCPercent(400)
	// Files in memory save a third of the time. The larger sizes use a real disk.
	diskTempDir = os.TempDir()
	if testkit.BySize(true, false, false) {
		testkit.ManyStores()
	}
	flag.Parse()
	set := false
	flag.Visit(func(f *flag.Flag) { set = set || f.Name == "rapid.checks" })
	if !set {
		checks := testkit.BySize("2", "2", "15")
		if testing.Short() {
			checks = "3"
		}
		if err := flag.Set("rapid.checks", checks); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}
