// Package kvarchive keeps continuous backups of a cluster, so that it can be restored to any
// moment of the last days.
//
// Call [Run] on each host. One of them saves a cut every few seconds: all groups as they were at
// one moment. [Dir] is the [Store] for a directory, and package archivetest checks other stores.
// [Moments] lists the cuts, [Find] chooses one, and [Fetch] writes it as a backup for kvctl.
//
// # What is stored
//
//	cuts/TIMELINE/TIME_NUMBER_ATTEMPT.json     the manifest of a cut
//	data/TIMELINE/GROUP_ATTEMPT_PREVIOUS       a checkpoint file of one group
//
// A timeline is the life of a cluster from its first cut, or from a restore. A cluster touches only
// its present timeline. An attempt is the token of the lock, a random word, and a count. So no two
// files ever get the same name. PREVIOUS is the attempt of the file that this one continues, or
// "full". A manifest names only the ends of each chain, so its size does not depend on their
// length. It is JSON, in format 1.
//
// In the cluster, the archive has keys that begin with "kvarchive:" and "kvlock:{kvarchive}".
//
// # Why a cut is whole
//
// The holder of the lock stores the files. Then it writes the manifest into the cluster, guarded by
// the lock. Only then does it store the manifest. If that fails, it or the next holder stores the
// same manifest again, before any other cut. So the cuts of a timeline form one numbered line.
//
// A former holder can still store files, but they can never get a manifest. So a holder may delete
// each file of an earlier attempt that no cut needs, without regard to clocks. It deletes manifests
// before their files.
//
// A cluster begins a new timeline if the store has a cut that the cluster does not know. That
// happens to a copy of a cluster, and after a forced failover.
package kvarchive
