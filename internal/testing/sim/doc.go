// Package sim runs whole clusters in virtual time and disturbs them, a seed a run.
//
// A run is three nodes as they are (package kv, its engines, its coordinators) on an in-process
// network, in a bubble of testing/synctest: nine seconds of their life take a fraction of one. From
// the seed comes a plan: whether voters on Raft decide the views or one coordinator in the process,
// whether the nodes keep their data on disk, how long leases are and how small the log, how far
// clocks run apart; and a list of faults.
//
// # What happens to them
//
// Links are cut, partitioned (also one way), hung, stalled, slowed down, broken at random; a block
// is corrupted on its way. Ways to the coordinator are cut, the quorum is lost, answers are lost or
// come late, commands are decided twice, or long after their proposer has given up. Nodes are
// killed (in memory they come back empty, on disk with what the directory held at that moment),
// stopped for longer than a lease, as SIGSTOP would (gate), their clocks run at other rates or
// jump, their wall clocks are set; their stores fail, or are full. Steps of a sync fail or take
// long. And operators give commands at bad moments: attach, detach, fail over, hand over, reset,
// forget, assign and release slots, back up and restore, add and remove voters. A voter comes back
// without its directory, or after it was removed (outcast_test.go). In a third of the plans on Raft,
// each start of a host or a voter has another Lease.
//
// All the while clients write and read: registers, with conditions and with an expiry; batches that
// move money; keys written once, and the watch that follows them from node to node; pairs of keys,
// one after the other; what they wrote themselves, through another node; what is at most so old;
// and keys that are set and deleted once. Others count with Add, Update and Once
// (counters_test.go), contend for a lock and write guarded batches (locks_test.go), or read at once
// what they have written without waiting for a replica (shown_test.go).
//
// A share of the plans has further clients (extras_test.go). They keep copies with Follow and with
// a watch of all groups (trail_test.go), or keep the nodes full of evictable entries
// (cache_test.go). Some runs have a second part, in which a backup takes the place of the group
// while clients and faults go on (restore_test.go). At the end of others, the primary is cut off
// just as it sweeps receipts, and has to revert that (revert_test.go).
//
// In some plans slots wander to copies that are out of date (wander_test.go). In others links are
// narrow and values large, or the rate of a sync is limited and values take longer than a link may
// be silent (narrow_test.go).
//
// Seeds from 1,000,000 to 1,999,999 have four to seven nodes. Their group splits again and again,
// and copies move from node to node, while faults hit each step of that (split_test.go). There,
// each key counts once in all groups together, nothing is written to shards that have left, no
// shard is dropped while it is needed, and all others are in the end. The watch covers all groups.
// A client pages through scans, sorted or not: each key that stays comes once and in order
// (lister_test.go).
//
// In one of eleven plans, the goroutines of one host or of all wake up late at times, each time by
// up to seconds, as under a starved scheduler. Seeds from 500,000 to 999,999 make that half of
// their faults (starve_test.go). The hosts report that delay to each other, so leases and time-outs
// stretch. In three of seven such plans reports are missing or wrong (reports_test.go).
//
// In one of ten plans without splits, acknowledged writes may be lost: there the nemesis kills
// without looking, and operators promote by force. In all others it destroys a store only while
// another member holds everything.
//
// Seeds from 2,000,000 on run on package kvhost, as users do: with voters on Raft, the planner, a
// worker, and at times the archive (hosted_test.go). They have the same clients and checks. Their
// faults are those of rig.Fleet, and stops and starvation. In a third of them, one wall clock jumps
// by days and years. Half of them have the default time-outs, and a third have Spread. No operator
// repairs their groups. In two of seven, callers at times arrive faster than the links can carry
// their writes, and try again when they fail (burst_test.go). From 2,500,000 on, only the first
// host is a peer and votes. Each third fault kills it.
//
// Seeds from 3,000,000 on are liveness runs on kvhost. After a few such faults, a host falls sick
// for good, and the others must serve as if it were dead (liveness_test.go). Beside a slow disk,
// each other host then dies in turn (liveness_deaths_test.go).
//
// # What must hold
//
// At every moment: voters are of one cluster, which decides each view once, no two nodes answer for
// one slot, nobody is recovering but who joins, progress goes forward and ends at 100, nobody is
// past a deadline, logs are as long as they may be. To clients: registers are linearizable
// (porcupine, with writes of unknown outcome kept as such), nothing acknowledged is lost, what was
// refused did not happen, batches are whole, no two writes have one version and a later write has a
// later one, replicas show prefixes and nothing older than was asked for, a backup is one prefix, a
// watch shows each change once and in order. No call counts twice, a call with Once always gets its
// first answer, no guarded batch is applied after its lock was lost, and tokens only increase. No
// default read shows a write that is dropped later. When the faults have ended: within a minute all
// nodes are at rest with the help of a patient operator, replicas equal their primary byte for byte,
// on bare nodes with their tombstones and hidden records, and when everything is closed no goroutine
// is left.
//
// # Using it
//
// In this directory, after export GOFLAGS=-tags=heavy:
//
//	go test                                  20 seeds, 2 with splits, and 8 on kvhost
//	go test -tags=heavy,long                 200 seeds, 12 with splits, and 200 on kvhost
//	go test -run Seeds -seeds 20000          more
//	go test -run Seeds -plan hosts           only on kvhost
//	go test -run Seeds -plan one-voter       on kvhost with a single voter
//	go test -run Seeds -plan liveness        with hosts that stay sick
//	go test -run Seeds -plan bursts          with more writes than a group can take
//	go test -run Seeds -plan split           only with splits
//	go test -run Seeds -plan starved         mostly late wake-ups
//	go test -run Seeds -locks -seeds 5000    only the clients of the lock, which is faster
//	go test -run Seeds -seed 17 -count 20    one of them
//	go test -run Shrink -v -seed 17          the faults of that seed which it takes to fail
//	go test -run Defects -defects -v         planted defects, and the seeds that find each
//
// What a seed fixes is the plan and what everybody draws; how the goroutines of a bubble take turns
// it does not. So a seed that failed is run again some times.
package sim
