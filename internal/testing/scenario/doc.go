// Package scenario holds the tests of how nodes behave together: the numbered scenarios that a
// replicated store may get wrong (README.md lists them), failovers, joins and syncs, the
// procedures of docs/tasks/operate.md, killed processes, and data that earlier releases have left.
// Most run in virtual time. Those with real processes or sockets run in real time. With -disk nodes
// keep their data on disk, and with -raft voters decide:
//
//	go test ./internal/testing/scenario -run Scenario -args -disk
package scenario
