package property

import (
	"flag"
	"fmt"
	"testing"

	"github.com/hessonite/kv/internal/testing/testseed"
	"pgregory.net/rapid"
)

// Package rapid takes a seed only through its flag, which all tests of a process share.
var errSeed = flag.Set("rapid.seed", fmt.Sprint(testseed.Of("rapid")))

// Check is rapid.Check with a fixed seed. The flag -rapid.seed overrides that seed.
func Check(t *testing.T, holds func(*rapid.T)) {
	t.Helper()
	if errSeed != nil {
		t.Fatal(errSeed)
	}
	testseed.For(t) // Go's test cache heeds only the variables that a running test reads
	rapid.Check(t, holds)
}
