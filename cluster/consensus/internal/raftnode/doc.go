// Package raftnode runs hashicorp/raft for one voter. Only this package and those below it import
// that library: raftstore has the voter's files, and raftnet its connections.
//
// A Node offers what package consensus needs, in types of its own, and works around the library's
// known faults. Each workaround names the fault that it answers:
//
//   - inbox.go: heartbeats change the term outside Raft's main loop, and a candidate ignores a
//     request to take the lead.
//   - sender.go: long pauses after failures, refused votes, candidates that keep a dead leader.
//   - rival.go: two candidates grant each other's pre-vote, and split the vote.
//   - snapshotend.go: a follower gets the same snapshot again and again.
//   - calls.go: a call during shutdown is never answered.
//   - handover.go: LeadershipTransfer may pick a voter that is gone.
//   - timeouts.go: the leader's time-out cannot be changed, and followers notice silence late.
//   - logger.go: ordinary events are logged as errors.
//
// Two more faults concern what is stored. The library stores a vote in two writes, so a crash can
// give the new vote to an earlier candidate. The voter erases the candidate with the first write.
// And the library can leave uncommitted entries behind when it installs a snapshot. The voter drops
// them.
//
// The package knows nothing of views, leases, or who may become a voter.
package raftnode
