package testsize

import (
	"flag"
	"testing"
)

// Slow leaves a test out of the quick size, unless the flag -run selects the tests. It is for a
// test that takes about a second or more, and has no smaller size. Call it in the test's first
// line: .ci/run finds it there, and runs the test on every change.
func Slow(t *testing.T) {
	t.Helper()
	if size == 0 && flag.Lookup("test.run").Value.String() == "" {
		t.Skip("slow: name it with -run, or use -tags=medium")
	}
}
