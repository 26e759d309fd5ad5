// Package kvlock provides locks and leader election among the processes of a cluster.
//
// [Acquire] waits for a lock, [TryAcquire] does not, and [Lead] runs a function whenever this
// process has the lock. They work through any node. A lock is renewed until it is released. If its
// holder dies, it is free after its TTL at the latest.
//
// # What holds whatever clocks do
//
// A batch with [Lock.Guard] is applied only while the lock is held, and each holder has a higher
// [Lock.Token] than all before it. Only a loss of acknowledged writes breaks that: a forced
// failover, kv.Adopt of outdated data, or the loss of every copy. For a restore, see below.
//
// # What depends on clocks
//
// A lock expires by the wall clock of the primary. Its holder counts nine tenths of the TTL on its
// own clock, from before the last renewal, and then ends [Lock.Context]. That happens before
// anybody else gets the lock, provided that:
//
//   - the wall clocks of nodes that may be primary agree to a tenth of the TTL, and do not jump;
//   - the holder's process runs. One that was stopped may act for a moment before it notices. After
//     a suspend of the machine that is up to a second on Linux, and up to the TTL elsewhere.
//
// So use the context to stop work, and the guard or the token to protect data.
//
// # After a restore
//
// The tokens of a restored cluster are above all that the earlier one can have issued. They begin
// at the Unix time of the restore in microseconds, so they need 64 bits. This assumes that:
//
//   - the earlier cluster has stopped;
//   - if that was itself restored, the clock of the restoring host shows a later time than it did
//     then, by a microsecond for each time that the lock was taken since;
//   - the restoring program and all hosts are newer than commit 532478a. An older process still
//     respects the lock, but draws low tokens until a newer one has held it.
//
// A lock that was held at the backup is held again, until it is released or expires.
//
// # What is stored
//
// A lock has two keys that begin with "kvlock:". They lie in the slot that its name would have as a
// key: the name's {tag} decides, or else the whole name. One key is there while the lock is held.
// The other counts the tokens, and stays for good. Whoever deletes it makes tokens begin anew.
package kvlock
