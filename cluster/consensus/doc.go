// Package consensus is a cluster.Coordinator that is replicated with Raft (hashicorp/raft). Three
// or five voters make the decisions. Any number of other nodes follows them.
//
// Package kvhost runs it. Use it directly only if you put hosts together yourself.
//
// # Where things are
//
// The prefix of a file names its task: life (the voter's condition), bootstrap (a new cluster),
// member (voters that join and leave), leader (commands, leases, the feature level), net (requests
// between coordinators), store (the voter's directory) and quorum (reports). Package
// internal/membership is the table of a voter's life. Package internal/raftnode runs Raft, and
// voter.go lists all that it may use of a Coordinator. Package internal/wire is the protocol of
// requests.
//
// # What is in the log
//
// The log holds the commands of package cluster, which every voter applies with View.Apply in the
// same way, and one entry that begins the cluster's generation (its unique ID). From feature level
// 5 on, it also holds a limit on the length of leases. Snapshots hold the view and that limit.
//
// The log does not hold leases, nor which nodes are alive. The leader's cluster.Controller knows
// that. A new leader starts with a new controller, which counts every node as alive. It counts
// every lease as granted when this voter got its last entry, and as long as the limit allows.
//
// # Leases
//
// The leader answers requests for leases in ticks. For all requests that arrived before a tick it
// calls raft.Barrier once, which commits an entry without content, and then answers them. Only the
// current leader can commit an entry. So a leader that was deposed, or was stopped for an hour with
// a request in its socket, grants nothing. The rate of entries does not depend on the number of
// nodes, and is zero while no node asks. While all primaries are idle, a roll call of all voters
// replaces the barrier, and writes nothing: see leader_rollcall.go.
//
// (raft.VerifyLeader is not enough: it also counts answers to heartbeats that were sent earlier.)
//
// # Starved processes
//
// If the transport is a cluster.DelayReporter, Raft's time-outs and the leases stretch with the
// delays that it reports. The leader commits a higher limit before it grants a longer lease. It
// lowers the limit when no lease outlasts the lower one. Wrong reports cost time, never safety.
//
// # How requests find the leader
//
// Every coordinator, voter or not, forwards commands and heartbeats to the leader over the nodes'
// transport. It finds the leader by asking the voters in turn: those in its options, those that it
// has heard of since, and, if it is a voter itself, those in its log.
//
// A coordinator that is not a voter watches the view at one of the voters. It moves to another one
// when that voter hears nothing from the leader.
//
// # Voters that move
//
// A coordinator looks for a voter at three places: the address in Raft's log, the address in
// Options.Peers, and Options.Seeds. The handshake tells which node answers. So all voters can come
// back at new addresses at the same time. If a voter's own entry in Options.Peers differs from the
// log, and it answers at that address, it corrects the log.
//
// # Voters that lose their disks
//
// A vote belongs to a disk. With Options.Readmit, the remaining majority removes the old voter and
// admits the empty disk as a new one. If no majority remains, Explain reports ErrMajorityLost.
//
// Damaged files count as a lost disk, and so does a directory that was put back to an earlier copy.
// Voters notice the latter by what the others remember of them.
//
// # Votes that move
//
// MoveVotes gives the vote of a node that leaves to one with Options.StandBy, and later back.
//
// # One cluster
//
// The first leader draws the cluster's generation. Voters send theirs on each connection and refuse
// any other, so two clusters that were bootstrapped separately never merge. Until a voter knows its
// generation, the IDs of the disks keep the clusters apart. Recover is the way out when a majority
// of the voters is lost for ever. It begins a new generation.
//
// With Options.Readmit, hosts also tell each other which cluster they are in. Of two clusters that
// have met, at least one gives way: it grants no lease, and Refusal says why.
package consensus
