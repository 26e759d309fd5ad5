// Package kvtest makes whole clusters for tests in one call. A cluster has nodes in memory, an
// in-process network with faults, and an in-process coordinator.
//
//	c := kvtest.NewGroup(t, 3)
//	primary, replica := c.Node(0), c.Node(1)
//
// With [Split], the slots are divided among several such groups.
//
// It works inside a testing/synctest bubble, where hours of leases and time-outs take no time, and
// outside of one. Everything is closed when the test ends. That waits for the goroutines of the
// nodes, so a test does not pass if a node leaves one behind.
//
// Begin a bubble with [Bubble] instead of synctest.Test. The race detector of Go 1.26 can crash in
// a bubble that runs on several processors, and Bubble prevents that. So does go test -race -cpu 1.
package kvtest
