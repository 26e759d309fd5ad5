// Package clustertime provides the cluster's time: the time of day on which most voters agree.
// Everything that is stored, or compared between hosts, goes by it. Leases and time-outs do not.
//
// Each host has one [Clock]. It holds the cluster's time as an offset from the monotonic clock, so
// setting the host's date does not move it. A round of questions to the voters corrects the offset
// each second, and at once after the host's own wall clock has jumped. decide.go has the rules, as
// a pure function. unknown.go says when the time counts as unknown, so that whatever needs it waits.
// docs/internals/protocol.md says why all this keeps one wrong clock from doing harm.
package clustertime
