// Package health judges which hosts are sick, and what the others should do about that.
//
// [Judge] is a pure function. It gets the signs that one node sees at one moment, and what it has
// returned as its memory the last time. [Meter] and [Path] turn events into such signs. Nothing
// here has a clock, a goroutine or a disk.
//
// A host is sick only in comparison with others: if all are equally slow or full, nothing changes.
// A verdict decides only who does what. Members enter and leave the in-sync set, and primaries
// change, by the same steps as always. So a wrong verdict costs time, and never a write.
package health
