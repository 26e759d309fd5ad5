// Package kvarchive keeps a continuous backup of a cluster, for point-in-time recovery.
//
// Give [Part] to [github.com/hessonite/kv/kvhost.Start] on each host, with the same [Store]:
//
//	kvarchive.Part(kvarchive.Dir("/mnt/archive"), kvarchive.Options{})
//
// One host, the holder, saves a restore point every ten seconds: all groups as they were at one
// moment. This package calls a restore point a cut, or a [Moment]. A cut stores its changes and
// about 2 KB, or nothing if nothing has changed. Cuts pause while a group has no primary, or while
// the store is down. Operators restore with kvctl:
// https://github.com/hessonite/kv/blob/main/docs/tasks/backup.md.
//
// [Dir] is the store for a directory, the module contrib/s3archive has one for S3, and package
// archivetest checks others. [github.com/hessonite/kv/kvage] encrypts an archive. To restore from
// Go, [Moments] lists the cuts, [Find] chooses one, [Verify] checks it, and [Fetch] writes it as a
// backup for kvctl.
//
// To move an archive, copy its files before you change the store. To end one, remove the part from
// all hosts and call [Retire], or the status keeps calling it late.
//
// # The periodic check
//
// The holder checks all files of the current timeline, and needs no key for that. The status shows:
//
//   - within a minute, that the full backup is missing on which the latest cut builds;
//   - within about an hour, that any file is missing or has the wrong size;
//   - within Options.CheckEvery, that a byte of the latest cut has changed;
//   - within Options.CheckAllEvery, that a byte of any cut has changed.
//
// Add the time of the download. The last check makes one request for each file. A week has 60,000
// cuts, and a cut has up to two files, plus one for each further group. If the downloads cost too
// much, raise the intervals.
//
// After damage, the next cut saves the affected group in full, so new cuts are intact. The problem
// shows for an hour, and for as long as a kept cut is lost.
//
// # Messages of the status
//
// The problem archive_trouble has one of these messages:
//
//   - "restore points are lost": put the files back, or wait until those points expire.
//   - "damage was found": inspect the storage.
//   - "the store had lost all": mount the same volume on all hosts. First copy the new cuts to it,
//     or they count as lost. The problem shows for the time Options.Keep.
//   - "set up wrongly": change the bucket's rule that expires files, or keeps deleted ones for
//     ever.
//   - "no backup is made", "anybody can read it": the hosts encrypt their data, so set
//     Options.Cipher.
//   - "read back": repair the storage, or raise Options.CheckBytesPerSecond or the interval.
//   - "cannot be merged", "not removed": raise Options.Timeout, free space, or allow deletions.
//     Cuts continue meanwhile.
//   - "a drill has failed": try `kvctl verify -decrypt`.
//   - "no drill has succeeded": set Options.DrillDir on a host, or call [RetireDrills].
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
// does not pass for one that has expired. A manifest that is missing or cannot be read may only be
// a wrong answer of the store, so all files that its cut could need stay until that cut expires.
//
// A cluster begins a new timeline if the store has a cut that the cluster does not know. That
// happens to a copy of a cluster, and after a forced failover. Unless a restore is the cause, the
// status then names the timeline whose cuts the cluster lacks, and [Find] asks which one is meant.
package kvarchive
