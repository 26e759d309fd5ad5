// Package membership is the life of a voter as one value, and the table that changes it.
//
// A [State] has two parts, because they change independently. The [Seat] is the voter's own place
// in its cluster. The [Standing] is what it knows of the cluster as a whole. A voter whose majority
// is lost, for example, must keep its vote, or the cluster could not go on when the disks return.
//
// The package is pure: it has no clock, no network and no files. Package consensus finds out what
// has happened, reports it as an [Event], and goes by the columns of the state that [Next] returns.
//
// A host may bootstrap a cluster, vote, serve or forward only if both its seat and its standing
// allow that. An event takes effect only in the seats that its row lists.
//
// # Remedies
//
// Errors quote the remedies of the tables, so those are terse. These need more explanation:
//
//   - removed: The host's node keeps running without a vote. AddVoter gives the vote back.
//   - replaced: Start the voter with the disk that the leader lists, or with an empty directory.
//     Keep its current directory until the cluster is healthy again.
//   - diverged: Stop all voters, and choose the one whose decisions you want to keep. Recover the
//     cluster on that voter, and empty the directories of the others. If both sides have accepted
//     writes since their logs diverged, the writes of one side are lost.
//   - superseded, and beside another cluster: Keep the cluster that has your data. Stop all hosts
//     of the other one, move their directories away, and start them with the Peers of the cluster
//     that you keep. Data that only the unwanted cluster holds is lost.
//
// # Two clusters that meet
//
// Each host exchanges claims with its voters and its Peers, and with the voters of any other
// cluster that it hears of. A claim names the sender's generation, its voters and peers, and the
// generation that it found at each of their addresses. Host IDs alone would not do, because two
// clusters often use the same ones. Both leaders apply the same rules to the same claims:
//
//  1. A cluster that has broken away gives way. It has fewer voters than the other, and most of
//     them are also voters of the other.
//  2. Otherwise, a cluster gives way if one of its voters or peers belongs to the other. If that is
//     true of both, the one with fewer voters gives way, and in a tie both do.
//
// These rules apply only if the other cluster has a leader, so that a leftover directory stops
// nobody. Even without such a leader, a cluster gives way if most of its Peers belong elsewhere,
// and Peers lists at least twice as many hosts as it has voters.
//
// A cluster that gives way admits no voters, because one more could reverse the decision. It does
// not resume when the other falls silent, because that one may be serving behind a partition. A
// sole voter is a majority by itself, so it grants no lease until it has asked each peer once.
package membership
