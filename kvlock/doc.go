// Package kvlock provides locks and leader election among the processes of a cluster.
//
// [Acquire] waits for a lock, [TryAcquire] does not, and [Lead] runs a function whenever this
// process has the lock. They work through any node. A lock is renewed until it is released. If its
// holder dies, it is free after its TTL at the latest. [Holder] and [Follow] tell who has it.
//
// # Waiters
//
// Waiters get the lock in about the order of their arrival, by the cluster's time. Nobody
// passes a waiter that its node has heard of.
//
// Of the waiters on one node, only the first talks to the store. It has one of the lock's 32 seats,
// which costs a read and a write each half of the seat's TTL. That is the lock's TTL, but at most
// five seconds. A dead node holds up the others until its seat expires. If more than 32 nodes wait,
// those with the latest waiters look for a seat at the same interval.
//
// # What holds whatever clocks do
//
// A batch with [Lock.Guard] is applied only while the lock is held, and each holder has a higher
// [Lock.Token] than all before it. Only a loss of acknowledged writes breaks that: a forced
// failover, kv.Adopt of outdated data, or the loss of every copy. So does a slot that begins empty,
// after Reset or with a new owner that lacks its data, even if it held no key. For a restore, see
// below.
//
// # What depends on clocks
//
// A lock expires by the cluster's time (kv.Node.Now). Its holder counts nine tenths of the TTL on
// its own clock, from before the last renewal, and then ends [Lock.Context]. That happens before
// anybody else gets the lock, provided that:
//
//   - the cluster's time does not jump, and differs between primaries by less than a tenth of the
//     TTL. With a TTL of ten seconds that holds whatever one host's clock shows;
//   - the holder's process runs. One that was stopped may act for a moment before it notices. After
//     a suspend of the machine that is up to a second on Linux, and up to the TTL elsewhere.
//
// So use the context to stop work, and the guard or the token to protect data.
//
// If the cluster's time steps back, the next waiter shortens the lock to its TTL. So a holder that
// has died blocks nobody for longer than that.
//
// # After a restore
//
// The tokens of a restored cluster are above all that the earlier one can have issued. They begin
// at the Unix time of the restore in nanoseconds. This assumes that:
//
//   - the earlier cluster has stopped;
//   - if that was itself restored, the clock of the restoring host shows a later time than it did
//     then, by a nanosecond for each write that the restore undoes.
//
// A lock that was held at the backup is held again, until it is released or expires.
//
// # What is stored
//
// The keys of a lock begin with "kvlock:". They lie in the slot that its name would have as a key:
// the name's {tag} decides, or else the whole name. One is there while the lock is held, and one
// for each seat. A renewal needs no room in a full store.
//
// Nothing else stays: a token is the position of a write in the group's log. A store that v0.2 has
// written may have a counter with the last token of each name. The next holder deletes it, and
// [DeleteCounters] deletes all.
package kvlock
