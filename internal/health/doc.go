// Package health judges which hosts are sick, and what the others should do about that.
//
// [Judge] is a pure function. It gets the signs that one node sees at one moment, and what it has
// returned as its memory the last time. [Meter] and [Path] turn events into such signs. Nothing
// here has a clock, a goroutine or a disk.
//
// A host is sick only if it is worse than the others have been lately (measure.go). What follows
// from that stands in two tables: role.go for the node's own role, and member.go for each replica
// of a primary. The scripts in testdata replay both, and a rule that no script needs fails a test.
//
// A verdict decides only who does what. Members enter and leave the in-sync set, and primaries
// change, by the same steps as always. So a wrong verdict costs time, and never a write.
package health

//go:generate go test -run TestPageIsCurrent . -update
