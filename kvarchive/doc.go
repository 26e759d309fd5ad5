// Package kvarchive keeps continuous backups of a cluster, so that it can be restored to any
// moment of the last days.
//
// Give [Part] to kvhost.Start on each host, or call [Run] there. One host saves a cut every few
// seconds: all groups as they were at one moment.
//
// [Dir] is the [Store] for a directory, and package archivetest checks other stores.
// [Moments] lists the cuts, [Find] chooses one, [Verify] checks it, and [Fetch] writes it as a
// backup for kvctl. Package kvage encrypts an archive.
//
// # What is stored
//
//	cuts/TIMELINE/TIME_NUMBER_ATTEMPT.json     the manifest of a cut
//	cuts/TIMELINE/last.json                    the number of the last cut, and until when it held
//	data/TIMELINE/GROUP_ATTEMPT_KIND           a checkpoint file of one group, compressed with zstd
//
// A timeline is the life of a cluster from its first cut, or from a restore. An attempt is the
// token of the lock, a random word, and a count. So no two files ever get the same name.
//
// A cut has a chain of files for each group: a full file, a few merged ones, and then a step for
// each cut in which the group has changed. A manifest lists runs of consecutive files, each with
// one checksum, so it stays small. It is JSON in format 2, and ends with a checksum of its own.
// Format 1 is still read.
//
// When a chain has grown long, the holder saves the group again beside the cuts: in full, or since
// an earlier file of the chain. A later cut takes that file in place of those that it covers. The
// data comes from the cluster and not from the store, so hosts need no key to decrypt. A chain whose
// full file has reached kv.Options.TombstoneAge gets a new one, so that erased data expires.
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
// The holder notes in the cluster which cuts the store should have. So a manifest that was removed
// does not pass for one that has expired.
//
// A cluster begins a new timeline if the store has a cut that the cluster does not know. That
// happens to a copy of a cluster, and after a forced failover. Unless a restore is the cause, the
// status then names the timeline whose cuts the cluster lacks, and [Find] asks which one is meant.
package kvarchive
