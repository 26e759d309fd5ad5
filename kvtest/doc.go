// Package kvtest opens whole clusters for tests in one call, and injects faults into them.
//
// [NewHosts] runs package kvhost as production does, with voters on Raft and data on Badger. A test
// can kill, restart, add and drain its hosts, and degrade their links and disks:
//
//	kvtest.Bubble(t, func(t *testing.T) {
//		c := kvtest.NewHosts(t, 3)
//		c.Kill(c.Primary(key))
//		...
//	})
//
// [NewGroup] and [NewCluster] open bare nodes, in memory and with one coordinator in the process.
// They cost less, and are for programs that call kv.Open with parts of their own.
//
// Everything is closed when the test ends. That waits for the goroutines of the nodes, so a test
// does not pass if a node leaves one behind.
//
// # Virtual time
//
// All of it works in real time, and in the virtual time of a testing/synctest bubble, where a test
// does not wait for leases and time-outs. Virtual time still costs processor time, because each
// heartbeat is sent. An idle hour takes about half a minute with three hosts, and about a second
// with a group of three bare nodes. So shorten long periods in a test, such as that of a nightly
// job.
package kvtest
