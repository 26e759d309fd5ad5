package memory

import (
	"flag"
	"os"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// TestMain sets how many cases package rapid draws. The command line overrides that.
func TestMain(m *testing.M) {
	if checks := testkit.BySize("8", "8", ""); checks != "" { // long keeps rapid's default
		if err := flag.Set("rapid.checks", checks); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}
