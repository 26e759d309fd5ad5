package synctest

import (
	"testing"
	"testing/synctest"
)

// Test runs f in a bubble.
func Test(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, f)
}

// Wait blocks until every other goroutine of the bubble is durably blocked.
func Wait() { synctest.Wait() }
