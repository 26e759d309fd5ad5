package kvtest

import (
	"testing"

	"github.com/hessonite/kv/internal/testing/synctest"
)

// Bubble runs f in virtual time, as Test of testing/synctest does. Under the race detector it sets
// GOMAXPROCS to 1 meanwhile: the detector of Go 1.26 can crash when timers of one bubble fire on
// two processors at once.
//
// A parallel test must call t.Parallel first. After such a test GOMAXPROCS stays at 1, because
// other bubbles may still run.
func Bubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, f)
}
