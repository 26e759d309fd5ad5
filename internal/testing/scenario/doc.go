// Package scenario holds the tests of how nodes behave together: the numbered scenarios below,
// failovers, joins and syncs, the operator's procedures, killed processes, and data that earlier
// releases have left. Most run in virtual time. Those with real processes or sockets run in real
// time. With -disk nodes keep their data on disk, and with -raft voters decide:
//
//	go test -tags=heavy ./internal/testing/scenario -run Scenario07 -args -disk
//
// Each scenario is a story that some replicated store has got wrong. A test covers scenario 07 if
// its name, or that of a subtest, contains Scenario07. A lint fails when a number has no test. Each
// item says what happens, and then what must hold. P is the primary, and R a replica.
//
// # Attaching a replica
//
//   - 01: R attaches while P takes writes. R passes its states in order, holds every entry, and
//     receives later writes.
//   - 02: P dies before its checkpoint arrives. R returns to its former state by its deadline;
//     given slots, it accepts writes and answers reads.
//   - 03: P goes silent, before its answer or in mid-stream. as 02; nothing leaks.
//   - 04: The sync fails at the switch, twice. Role and data stay as they were; the third attempt
//     succeeds.
//   - 05: P cannot be reached. The error comes before anything local changes.
//   - 06: R attaches to itself, an unknown node, a replica, a node of another cluster. Four
//     different clear errors; nothing changes.
//   - 07: Two attaches at once on one node. One wins, the other gets a "busy" error; cancelling the
//     first lets a third one work.
//   - 08: An attach is cancelled, or the node reset, in each state that waits. Late messages of the
//     old attempt are dropped and counted.
//   - 09: One attempt times out. The next one is not affected.
//   - 10: 10,000 cycles of attach and detach. Goroutines, open files, temporary files and memory
//     end where they began.
//
// # Transfers that fail
//
//   - 11: The stream is cut at 100 points. R never holds a mixture; the next attempt sends no
//     finished block twice.
//   - 12: R holds data of another history. R serves the old data until the new data is complete;
//     after a failure the old data is whole.
//   - 13: A block is damaged, missing, repeated, or of another attempt. R detects and counts it,
//     tries again, and never installs it.
//   - 14: R's disk is full, or its directory is gone, at the install. The old data stays, the error
//     says what to do, and R tries again by itself.
//   - 15: P restarts empty under its old ID. P is not taken for its former self, and R's data is
//     not wiped.
//   - 16: R moves to a new primary whose checkpoint dies half-way, then returns to the old one. R
//     gets the log or a delta, not a full sync.
//
// # Catching up
//
//   - 17: The link drops every 200 ms under load. R catches up; only what it missed is sent.
//   - 18: The link is away for longer than the log reaches back. R gets a delta as large as the
//     change, deletions included.
//   - 19: R is slower than the writers for a while. P's memory stays bounded; R never starts over.
//   - 20: A value larger than the log, the largest batch, a million tiny records. All arrive.
//   - 21: The link is idle for long. Heartbeats keep it, and move no position in the log.
//   - 22: R restarts on disk, with P there or away. R goes on from its own position, or stays a
//     replica with its data.
//
// # Promotion and failover
//
//   - 23: A node is promoted from each state, in mid-sync too. It leads in bounded time; the result
//     says what may be lost.
//   - 24: A hand-over under writes. No acknowledged write is lost, two nodes never acknowledge at
//     once, and the old primary follows by the log.
//   - 25: A hand-over fails after writes were held. The old primary serves again by the deadline,
//     even if R's process is gone.
//   - 26: P is killed. R takes over; its siblings follow by log or delta; one that is out of reach
//     delays nobody.
//   - 27: The old primary returns with records that nobody else has. It rejoins, drops and counts
//     them, and only the affected keys are sent.
//   - 28: P is cut off together with its clients. P's lease ends before R is promoted; every
//     AckInSync write that P acknowledged is in the new history.
//   - 29: P's process is stopped for longer than its lease, then continues. P acknowledges nothing
//     that the new history lacks, and answers no linearizable read from the old one.
//   - 30: Failovers from A to B to C to A, with writes in between. All data is equal; no full sync.
//   - 31: Two replicas could take over. The one in the in-sync set with the higher LSN wins; one
//     outside the set needs Force.
//   - 32: R has just left another group, or has never caught up. R cannot win by its foreign or
//     empty position.
//   - 33: An operator orders a failover, twice, during an automatic one. One new primary; each
//     order gets one answer.
//   - 34: Two groups fail over at once. Each slot has exactly one owner in every view.
//   - 35: A sync runs during a failover. It neither blocks the failover nor leaves the group
//     without a primary.
//   - 36: The quorum is lost. Views do not change, primaries stop in time, and all recovers when
//     the quorum returns.
//   - 37: All nodes are killed and only a replica returns. Its data is there; an operator can
//     promote it.
//   - 38: The in-sync set is smaller than MinInSync. Writes are refused before anything is applied;
//     reads go on.
//   - 39: AtLeast reads at R after a write at P, across a failover. R answers with the write,
//     waits, or fails; never with older data.
//   - 40: A client repeats an unconfirmed write with IfVersion, across a failover. It is applied
//     once, or conflicts; never twice.
//
// # Interleavings
//
//   - 41: P dies and the quorum is lost while R attaches. R leaves recovery by its deadline with
//     its earlier data; the answer is ErrUnconfirmed; all agree once the quorum returns.
//   - 42: P, on disk, is killed between append and commit, and restarts first. No two records share
//     an epoch and LSN; P and R end equal.
//   - 43: A key expires and is purged; a replica gets a delta; a node with a slow clock is
//     promoted. The key stays gone for every reader.
//   - 44: R, in memory and in sync, restarts empty within 200 ms, and P dies. R is not promoted as
//     its former self.
//   - 45: P dies while R receives a delta. R's data is still one consistent prefix; no half of the
//     delta ever shows.
//   - 46: A key is set and deleted, its tombstone goes, and a shard streamed later gets an older
//     part of the log. The deleted key never appears on R.
//   - 47: The deadline of a hand-over passes while its promotion is being decided. Two nodes never
//     serve: the hand-over is cancelled by decision, or the old primary stops.
//   - 48: A node with last week's data is assigned slots that others have owned since. The old
//     values do not return unless asked for by name.
//   - 49: A coordinator's leader is stopped with a lease request in its socket; another leader
//     promotes. The first one grants nothing when it continues.
//   - 50: The in-sync set grows or shrinks and P has not heard of it, or the outcome is unknown.
//     Nothing that P acknowledged is missing on a member that can be promoted.
//   - 51: A promoted node holds a record that another member lacks, and dies. Nobody has read the
//     record by a linearizable read before the other member had it.
//   - 52: An operator forgets a node that is only cut off. Refused while its lease runs; its slots
//     never have two owners.
//
// # Splits
//
//   - 53: A group splits under 30,000 writes a second to the shards that leave. No request fails;
//     they wait within the budget; other shards do not wait.
//   - 54: Every kind of read, on every member, before, during and after a split. Values, expiries
//     and versions are the same; each key shows once.
//   - 55: The first shard leaves, the last, all but one; both halves split again at once. Every
//     group serves its part, and drops the rest.
//   - 56: The proposal is lost, delayed, doubled or refused; P is cut off before the answer. P does
//     not serve the shards until its view tells; nothing acknowledged is lost.
//   - 57: Writes pass the check just before the hold. They are in what leaves.
//   - 58: A node is killed or stopped, the quorum is lost, or a failover is ordered, at each step.
//     Nothing acknowledged is lost; both halves are served again.
//   - 59: An operator releases, assigns, hands over or splits before the decision. The late split
//     is refused, or the second one is.
//   - 60: A replica is away during the split. It comes back by the log, without deleted keys;
//     nothing is dropped while its copy is needed.
//   - 61: A process dies after the drop, a sync is under way, or the slots come back. Nothing of
//     before is there.
//   - 62: consensus.Recover loses the split. No store changes; the outdated shards are not served.
//   - 63: Clients of every kind work during splits and moves. No error; conditions and Once apply
//     once.
//   - 64: Hosts come and go, and one dies in a move (kvbalance). No step lowers the copies; the
//     plan ends.
//   - 65: A host cannot take its copy, or returns too late (kvbalance). Another takes it; old data
//     is never served.
//   - 66: Voters' hosts come and go (kvhost, cluster/consensus). The votes move; a majority always
//     answers.
package scenario
