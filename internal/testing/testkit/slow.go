package testkit

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// Slow leaves a test out of the quick size. It is for a test that takes more than about 150 ms
// of processor time, unless it is one of the central tests of its package. Call it in the test's
// first line. .ci/run runs the test all the same.
//
// The test does run if the command line has -run, or a flag of the package such as -seed. Otherwise
// a command that is meant to repeat a failure could pass without running the test.
func Slow(t *testing.T) {
	t.Helper()
	leaveOut(t, "slow")
}

// RealTime is like Slow, for a test on sockets or processes, which a stalled machine could fail.
func RealTime(t *testing.T) {
	t.Helper()
	leaveOut(t, "in real time")
}

func leaveOut(t *testing.T, why string) {
	t.Helper()
	selects := func(arg string) bool {
		return strings.HasPrefix(arg, "-test.run") || !strings.HasPrefix(arg, "-test.")
	}
	if size == 0 && !slices.ContainsFunc(os.Args[1:], selects) {
		t.Skipf("%s: select it with -run, or use -tags=medium", why)
	}
}
