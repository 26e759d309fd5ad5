// Package serverid defines the IDs and addresses by which Raft knows the voters.
//
// For a voter that bootstrapped the cluster, and for one that AddVoter added, the server ID is the
// node's ID. For a voter that came in by Options.Readmit, it is the node's ID and that of its disk.
// So to Raft, two disks of one node are two servers, and its own rules keep them apart: what a
// leader knows of the old disk's log says nothing about the new one, and the new disk does not find
// itself in the old lists of voters that it reads while it catches up.
//
// Both disks answer at one address. So each of Raft's connections names the disk that it is for,
// and any other disk refuses it.
package serverid
