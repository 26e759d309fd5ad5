// Package replica is the state machine of a node. It defines what a node can be doing, and how
// events change that. The package is pure: it has no clock, no network and no goroutine.
//
// A service needs it only to name the State in a kv.Status.
//
// A [Machine] is the node's whole state, as one comparable value. Only [Next] produces new ones:
//
//	machine, actions, err := replica.Next(machine, event)
//
// The driver, which is one goroutine of the node, turns everything that happens into events and
// presents them one at a time:
//
//   - Differences between the view (the cluster's configuration) and the machine: Follow, Lead,
//     Unlisted, Sealed, and so on.
//   - Reports of the lease keeper, of the current attempt and of the operator.
//   - Deadlines that have passed.
//
// The driver carries out the returned actions in order, each to its end, before it presents the
// next event.
//
// # Vocabulary
//
//   - Base: the node's data, if it is of its group. It is a prefix of the group's history, perhaps
//     followed by records that a failover has dropped.
//   - Attempt: one try of a replica to catch up with its primary.
//   - Staging store: where an attempt collects new data before the data replaces the base.
//   - Install: the switch from the old base to the staging store.
//   - Reign: a leader term, as in package cluster.
//
// # The two tables
//
// Everything else follows from two tables, which are plain data:
//
//   - The table of states (lines in info.go). Each row is a state, and for some states also a phase
//     of an attempt. It tells the role, whether the node is recovering, what it may read and write,
//     the deadline, who ends the state, and which actions it takes to leave. [State.Info] and
//     [Machine.Info] return a row. None of this is stored anywhere else.
//   - The table of events (table in table.go). For each event and each row of the first table it
//     tells what to do: move to another row and carry out actions, ignore the event, refuse it, or
//     present it again later. Stale events are dropped before they reach the table (freshness.go).
//
// The page docs/internals/states.md shows both tables with a diagram. It is generated from them.
//
// # What always holds
//
// Each row that waits for something has a deadline, one owner and one way to leave it. Only rows in
// which the node can rest have no deadline.
//
// Close takes effect at once from every row except opening and installing, which end by their
// deadlines. So does Detach, except in a failed or closed node.
//
// Attempts are numbered. The number never goes down, every attempt that was started is stopped
// exactly once, and late reports of an old attempt are dropped.
//
// A node always becomes Primary in the same way: the view names it, which makes it Fenced, and a
// lease then makes it Primary.
//
// # Tests
//
// The tests of this package visit every pair of row and event. Package internal/testing/check tests
// the machine in a cluster in which messages are lost and nodes die.
package replica

//go:generate go run ./gen -o ../docs/internals/states.md
