package testkit

import "testing"

// Slow marks a test that takes more than about 150 ms of processor time. Call it in the test's
// first line, in a file with the build tag heavy.
//
// The flag -short skips such a test. The check passes that flag together with the race detector,
// which makes a test ten times as slow, and runs the test without the detector too.
func Slow(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("this test is slow")
	}
}

// RealTime is like Slow, for a test on sockets or processes, which a stalled machine could fail.
func RealTime(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("this test runs in real time")
	}
}
