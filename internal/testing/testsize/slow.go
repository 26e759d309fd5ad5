package testsize

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// Slow leaves a test out of the quick size. It is for a test that takes about a second or more, and
// has no smaller size. Call it in the test's first line: .ci/run finds it there, and runs the test
// on every change.
//
// The test does run if the command line has -run, or a flag of the package such as -seed. Otherwise
// a command that is meant to repeat a failure could pass without running the test.
func Slow(t *testing.T) {
	t.Helper()
	selects := func(arg string) bool {
		return strings.HasPrefix(arg, "-test.run") || !strings.HasPrefix(arg, "-test.")
	}
	if size == 0 && !slices.ContainsFunc(os.Args[1:], selects) {
		t.Skip("slow: select it with -run, or use -tags=medium")
	}
}
