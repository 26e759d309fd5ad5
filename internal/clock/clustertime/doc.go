// Package clustertime provides the cluster's time: the time of day on which most voters agree.
// Everything that is stored, or compared between hosts, goes by it. Leases and time-outs do not.
//
// Each host has one [Clock]. It holds the cluster's time as an offset from the monotonic clock, so
// setting the host's date does not move it. A round of questions to the voters corrects the offset
// each second, and at once after the host's own wall clock has jumped. decide.go has the rules, as
// a pure function. unknown.go says when the time counts as unknown, so that whatever needs it waits.
//
// # Why one wrong clock does no harm
//
// In each round, a host asks the voters for their wall clocks and for the time that they hold.
//
//   - If most voters' clocks agree, the host takes their median.
//   - If they do not, but the host or a peer holds a time that lies between them, the host keeps or
//     adopts that time, and ties it to the clock that agrees with it.
//   - If nobody holds such a time, the host is in a dispute. Up to three seconds, it stamps entries
//     by the latest clock, and expires them by the earliest. Beyond that, the time is unknown.
//   - If most voters are silent, the host keeps its time, or adopts a peer's.
//
// Of two held times the later one wins, because a monotonic clock may stop in a pause, but never
// runs ahead. A wall clock that is close to the cluster's time is used as it is, so Now equals
// time.Now on a healthy host.
//
// A jump of the wall clock may be right, as after a pause. So the host asks again before it stamps
// an entry. After a jump ahead, the time is unknown until a voter answers, and the host passes its
// held time to nobody. Expiry need not wait for that, because the held time can only be behind. A
// primary gets no lease before a voter has answered, but a dispute counts as an answer.
//
// While the time is unknown, a write with an expiry waits on its caller's node, so that it takes
// none of the primary's workers. A run that needs the time is spoiled, and its call waits without
// locks. IDs and ages go by the latest clock, so that no receipt is dropped early. Each voter notes
// the agreed time on its disk once a minute, and tells it to those that ask. It is the least that
// Node.Now returns.
package clustertime
