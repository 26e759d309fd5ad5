// Package txnsim checks transactions and snapshots on whole clusters, under seeded faults in
// virtual time. It has only tests.
//
// A seed is a short run with dense faults. It has one of four workloads:
//
//   - Lists, as in Elle. Calls read lists and append unique numbers, by transactions, snapshots,
//     plain writes and Linearizable reads. Their dependencies and their order in time form no
//     cycle. Failed runs count as readers: each has seen one committed state, which may be an
//     old one only if it has read a copy. One that has read early has seen a prefix of some log.
//     Nothing appears twice, or after a refusal.
//   - A bank whose accounts open and close. The sum is right in every run and in every snapshot.
//   - Phantoms. A call inserts a key only if its scan finds too few, and otherwise deletes one.
//   - Counters. Each call adds a bit of its own, some under the guard of a key that changes hands.
//     No read shows a bit without those that its call has seen, and a new holder sees all bits of
//     the earlier ones.
//
// Each fault waits for a step of the protocol on the network, such as a prepare. It then cuts or
// slows a link, cancels or kills the caller, kills or isolates a primary, freezes a view, splits a
// group, moves a copy or hands over. One seed in eight runs on disk, and in one of seven the
// clocks are minutes apart. No fault destroys the last copy of any data. Four seeds in eleven keep
// one group for long, so that most runs read the copy on their own host.
//
// Seeds from 2,000,000 on run on package kvhost, mostly with Spread (hosted_test.go). There the
// hosts split and move their groups by themselves, and the faults include those of rig.Fleet.
//
// In the end no intent, decision, run or table entry may be left. In this directory:
//
//	go test -tags=heavy                                                        a few of each kind
//	go test -tags=heavy -run Seeds -first 1 -seeds 10000 -cpu 1 -timeout 0 -v  on bare nodes
//	go test -tags=heavy -run Seeds -hosts -seeds 2000 -cpu 1 -timeout 0 -v     on kvhost
//	go test -tags=heavy -run Seeds -seed 17 -count 20                          one of them
//
// TestProgress has seeds of its own. Their callers have short deadlines, are cancelled, hang and
// die on a sound cluster, and the test checks what that costs the others:
//
//	go test -tags=heavy -run Progress -seeds 1000 -cpu 1 -timeout 0
//
// A seed fixes what everybody draws, but not how goroutines take turns. So repeat a failed seed.
//
// Directed tests (steps_*_test.go) set up the moments that seeds seldom reach.
package txnsim
