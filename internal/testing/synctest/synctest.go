package synctest

import (
	"runtime"
	"testing"
	"testing/synctest"
)

// Test runs f in a bubble. Under the race detector the process has one processor meanwhile. After a
// parallel test it stays at one, because other bubbles may still run.
func Test(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	if raceEnabled {
		if before := runtime.GOMAXPROCS(1); before > 1 && runsAlone(t) {
			defer runtime.GOMAXPROCS(before)
		}
	}
	synctest.Test(t, f)
}

// Wait blocks until every other goroutine of the bubble is durably blocked.
func Wait() { synctest.Wait() }

// runsAlone reports whether neither t nor one of its ancestors is parallel. Package testing shows
// that in one way only: Setenv panics in such a test.
func runsAlone(t *testing.T) (alone bool) {
	defer func() { alone = recover() == nil }()
	t.Setenv("HESSONITE_BUBBLE", "1")
	return
}
