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
// A node follows the first rule that applies to its own role, and a primary then does the same for
// each replica. An heir is an in-sync member that would lead better than the primary, and to which
// no hold-down forbids giving way. A healthy primary has an heir only if it is outside the primary
// zone. A replica is lost if its store has failed, if it has made no progress for LagTimeout, or if
// neither the coordinator nor the primary hears from it.
//
// A verdict decides only who does what. Members enter and leave the in-sync set, and primaries
// change, by the same steps as always. So a wrong verdict costs time, and never a write.
//
// # Why sickness is relative
//
// On a poor network, on cloud disks or with throttled processors, some member is the worst at any
// moment, and removing it gains nothing. So a member is sick only if it is much worse than the
// others have been lately. The price is that a fault is found later after another member has had
// one.
//
// Nor does load make a member sick. When writers are as fast as the group, their whole queue forms
// at the slowest member, however little slower that is. So time in a queue counts against a member
// only if the others are clearly faster, which shows in their idle time.
//
// # A sick replica
//
// The primary sidelines a slow replica only if at least two hosts remain, at least MinInSync, and a
// majority of those that hold a copy. A replica that blocks writers completely is removed however
// few remain, with two precautions:
//
//   - If C is sidelined and B dies, A first recalls C: writers wait for C again. A removes B only
//     when C is back in the set, unless C is not connected.
//   - If A stops hearing from half of all hosts at once, the fault is probably its own. It then
//     delays the removal of the last replica, which can thus still take over.
//
// A primary whose port is closed can still end up alone in the set. Replicas dial their primary, so
// none could return. The primary then dials them, and hands over once one is in sync.
//
// A sidelined replica returns after its probation. The primary does not throttle writers to let it
// catch up, unless it was merely away. But a recall stops writes until the replica has its whole
// backlog, and nothing bounds that backlog: a throttle would make all writers pay for one sick
// host. The report says how long a recall would take. The primary keeps that estimate for the
// member, across its links and syncs, until it measures anew.
//
// # A sick primary
//
// A sick primary normally hands its role over. But a hand-over depends on the primary's disk, links
// and processors, whereas a failover does not. So a primary that cannot hand over declines its role
// in the view. That request may get lost on a bad link. So the primary also stops its heartbeats
// until the view shows the request, and the coordinator replaces it either way.
//
// The failover takes the usual steps, with these additions:
//
//   - A cannot withdraw its request, because without a lease it cannot tell whether it is still
//     sick.
//   - A keeps replicas that it cannot reach in the in-sync set for a while, so that one can be
//     promoted.
//   - A promises not to rely on an extended lease, which shortens the wait. No lease is granted
//     during a failover, so even a new leader can trust that promise.
//   - The coordinator needs A's seal only to check the successor. It does not wait for it if
//     healthy members on two other hosts have sealed and have not restarted.
//   - If A's disk hangs, A cannot seal. So it declines only if a successor has passed that check,
//     and has not restarted since.
//   - If no healthier member provably has every acknowledged write, the coordinator promotes A
//     again. A failover stops writes, so an A that still serves waits ever longer before it
//     declines again.
//
// Two sick hosts could pass the role back and forth forever. So a member that gives it up begins a
// hold-down, which doubles each time. During its hold-down, a primary gives way only to a member
// that has none. A primary that serves no writes at all waits much less.
//
// # A sick leader of the voters
//
// Every lease and every command goes through the leader. A sick leader therefore asks each other
// voter for a trial write, and asks the first that finishes to stand for election. These steps
// bypass Raft's main loop, which may be waiting for the disk. A leader whose disk every majority
// needs stays, because another leader would wait for that disk too.
//
// A vote takes three writes on the voter's disk, and a candidate knows only the speed of its own.
// So a vote that comes late lengthens the candidate's time-outs, until there is a leader again.
//
// A voter refuses a candidate whose log is shorter than its own. So the leader first gives its
// successor a head start, in which it sends new entries to nobody else. With more than three
// voters, leases wait meanwhile, so a leader gives only one head start in a Raft term. The election
// can still fail if the successor needs the vote of the leader, whose own log may be longer.
//
// The leader also gives way if it is far from the other voters, or if another voter can reach a
// host that it cannot. Before a failover that would leave only the leader's own host in sync, it
// briefly looks for such a voter, because the bad links may be its own. For the same reason, a
// leader that gets no heartbeats from any other voter's host starts no failover. A voter with a
// slow disk stands for election late, so that a faster one wins.
package health
