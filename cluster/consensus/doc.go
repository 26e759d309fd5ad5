// Package consensus is a cluster.Coordinator that is replicated with Raft (hashicorp/raft). Three
// or five voters make the decisions. Any number of other nodes follows them.
//
// [github.com/hessonite/kv/kvhost] runs it, and is what most programs need. The next sections are
// for programs that assemble their hosts themselves. Those from "Where things are" on describe the
// implementation.
//
// # Hosts without kvhost
//
// The example ThreeNodesTCP of package cluster/example takes these steps:
//
//  1. Open the transport with [transport.ListenTCP], the coordinator with [Open], and the node with
//     kv.Open.
//  2. Call the node's Join at every start. For kvctl, mount kvhttp.Admin.
//  3. On SIGTERM, call the node's Shutdown with a new context that lasts a few leases, so that it
//     can hand over. Then close the coordinator and the transport.
//
// Keep the coordinator's Dir in "raft" and the node's in "data", below one directory. You can then
// switch to kvhost without moving files. Until then, these things differ:
//
//   - You decide which hosts hold replicas and which vote. Nothing moves by itself.
//   - A slow replica holds up writers for LagTimeout, and a failed node stays failed until you
//     reopen or reset it. MinInSync is 0 unless you set it.
//   - Without Options.Returning, two empty hosts can bootstrap a second cluster. If the log says
//     "this voter bootstraps a new, empty cluster" after a loss of disks, stop them, and recover.
//   - A watch covers only its node's group, and ends with a *kv.SplitError at a split. For all
//     groups, pass AllGroups to Watch and Position. Such a watch can miss a group without reporting
//     a gap, if that group got unassigned slots and was dissolved, both after the saved position.
//   - For a full sync, MaxMemory must hold the old data and the new copy.
//   - ReleaseSlots can leave half of a transaction across groups, and Follow does not report the
//     released keys as deleted. Adopt gives entries new versions. Adopt on outdated data, or Reset
//     of the last copy, breaks the order of lock tokens.
//   - A type that wraps a transport or a coordinator must forward [cluster.DelayReporter].
//     Otherwise a busy process looks dead.
//
// Commands such as Join and Failover return a *kv.OpError, whose Hint says what to do. Shutdown
// closes the node even if it fails. After a failed Detach, the node may still be a member.
// Replicate gives up if its sync stalls for SyncPatience, whereas Join retries. If Join finds data
// "of which this cluster knows nothing", check that you use the right voters. Then keep the data
// with AssignSlots and Adopt, or drop it with Reset. If it says that "a new one would get no
// slots", check the group's name.
//
// https://github.com/hessonite/kv/blob/main/docs/tasks/operate.md applies, except for the
// procedures below.
//
// # Three hosts
//
// Start all hosts with the same Peers and the same HESSONITE_SECRET. kvhttp.Admin does not know the
// secret, so make a token too, and pass it as AdminOptions.Token. Unless your program calls Join,
// join each node:
//
//	(umask 077; openssl rand -hex 32 >token)
//	export KVCTL_TOKEN=$(cat token)
//	kvctl join n1 orders
//	kvctl join n2 orders
//	kvctl join n3 orders
//	kvctl status -wait healthy -timeout 10m
//
// Give all coordinators the same Lease, Drift, Grace and ManualFailover, and all nodes the same
// LinkTimeout. Each of them can change in a rolling restart. Beyond 300 nodes, vary the order of
// Peers on the hosts without a vote.
//
// # Adding a host
//
// Start one host at a time, with the same Peers. If it is to vote, its coordinator needs Dir and
// Voter, and you run the last command too. Aim for three or five voters, and keep all of them
// running until each has learned of the new one.
//
//	export KVCTL_ADDR=$KVCTL_ADDR,http://10.0.0.4:8001
//	kvctl join n4 orders
//	kvctl voters add n4 10.0.0.4:7001
//
// # Removing and replacing a host
//
// To replace a running host, add the new one first. To replace a dead host, remove it first, or the
// voters may need the new one for a majority while it is still joining.
//
// Remove the host's vote, then stop the host, and then let the cluster forget its node. Take it out
// of Peers on the others for their next start.
//
//	kvctl voters remove n4
//	kvctl forget n4
//	kvctl status -wait healthy -timeout 10m
//
// The last member of a group can leave only after ReleaseSlots has taken its slots, or Reset its
// data.
//
// # Manual failover
//
// With ManualFailover, a dead primary is replaced only on your command. Choose a replica that is in
// sync, so that nothing is lost. If the primary still answers, hand over instead.
//
//	kvctl status
//	kvctl failover n2
//
// # A quorum that is lost
//
// Take steps 1 to 3 of
// https://github.com/hessonite/kv/blob/main/docs/tasks/operate.md#disaster-recovery. Here n3 has
// survived:
//
//	kvctl verify /var/lib/store/kv
//	kvctl recover -dir /var/lib/store/kv
//
// On every other voter, remove "raft", keep "data", and set Voter from now on. Start the survivor,
// and the others right away, because a group waits only 30 s for the members that were in sync.
// Forget the nodes that will not return. Then add the voters, unless Readmit does it, and join the
// empty nodes:
//
//	kvctl voters add n1 10.0.0.1:7001
//	kvctl voters add n2 10.0.0.2:7001
//	kvctl join n1 orders
//	kvctl join n2 orders
//	kvctl status -wait healthy -timeout 10m
//
// After you have discarded one of two clusters, add its voters likewise.
//
// # The disk of a node
//
// If the data is lost or damaged, start the node with an empty Dir. If a running node has failed
// although its disk works, make it copy the data again:
//
//	kvctl reset n2
//	kvctl join n2 orders
//
// # The disk of a voter
//
// With Readmit on all voters, start the host with an empty directory. Without it, a voter whose
// files are lost or damaged never votes again under its ID, although its node keeps working. Keep
// the damaged directory until you have removed and replaced the voter:
//
//	kvctl voters remove n2
//
// Then take the host out of Peers, remove Dir from its coordinator's options, and add another host
// as a voter. Or give the machine a new ID and empty directories, and add it as a new host. A host
// that has lost both directories must be replaced in that way.
//
// # Backup and restore
//
// Back up as usual. The coordinators need no backup.
//
//	kvctl backup monday
//
// You restore into running nodes. First dissolve the group: detach its replicas, and reset its
// primary, here n1. Its keys are then unavailable. Restore into one node for each group, in the
// order in which the command verify lists the groups, and make the others their replicas. New hosts
// start without Join, and need only the last four commands.
//
//	kvctl detach n2
//	kvctl detach n3
//	kvctl reset n1
//	kvctl restore -to n2 monday
//	kvctl replicate n1 n2
//	kvctl replicate n3 n2
//	kvctl status -wait healthy -timeout 10m
//
// In Go, call kv.Restore on a node that is in no group, and then AssignSlots with kv.Adopt().
// Without Adopt, the slots start empty.
//
// # Split a group
//
// Node.Split, or kvctl's command split, makes some replicas a new group with whole shards of 64
// slots. After ErrBusy or ErrUnconfirmed, or if the primary dies, repeat the call. To cancel a
// split that Status.Splitting shows, propose an empty [cluster.PlanSplit]. Each group keeps its
// copy of the other's keys until the other has enough members in sync, and [cluster.SetCopies]
// lowers that number.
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
