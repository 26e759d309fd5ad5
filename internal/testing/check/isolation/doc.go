// Package isolation visits every state of a few concurrent calls, and checks that each history is
// strictly serializable. What the function of a failed run has seen counts too.
//
// There are three keys in the order x, y, z, each in a shard of its own. One group has x and z, and
// another y. A split gives z to a third. A call is one run of a transaction, a batch with
// conditions, a snapshot, or a linearizable Get. A plain write is a transaction that reads nothing.
// Runs read single keys, or scan ranges in pages of one item. They set and delete keys, which may
// be absent.
//
// Each primary has a conflict table. It keeps a run under the run's ID, and draws a token when it
// first sees that. A failover or a split empties the table of all but intents. A primary may also
// forget a single run, and draw a new token for it. A read only waits for intents. A prepare breaks
// readers, and a resolve does not. Any group may be the last agent, and commit without a
// prepare.
//
// # What is left out
//
// Package commit has logs, messages and the home's decision. Here each step is durable at once, and
// anybody may abort a run until it has decided. A request for slots that have left is refused
// without effect, so each request goes by the present groups.
//
// There is no time. Locks are left out, because they may be broken at any moment and are then like
// reads. So the model says nothing about progress. A snapshot is only its cut, without the saved
// entries. Nothing expires, and no read misses a write that is on its way to the disk.
//
// # Local runs
//
// A second model (local_*.go) has the runs that read the copy on their own host. It takes for
// granted what the first one shows, so a read at a primary is one step that checks all earlier
// ones. In return the group of x and z has a log, a commit point, receipts, and a replica. That
// replica may lag, be ahead of the commit point, follow a primary that was replaced, and miss a
// split. A commit may be sent twice. A run that fails before its adoption may have seen any
// committed state, also one from before its call.
//
// In some worlds the runs read early, at the replica and at the primary. A run that fails may then
// have seen what a failover has dropped, unless it has also read another group. Without a failover
// it is judged as any other, so it sees one prefix of the log. Its function may also make a plain
// read that lags behind the log. No run succeeds after that has shown less than the run had seen.
//
// Ranges are left out, because a replica registers them as a primary does. So are the rules that
// only save runs or time: which replicas are used, how long a read waits for its copy, and what
// follows a lost run. A peek, also one at the copy, is no read of the run.
//
// # Planted defects
//
// Each call of planted turns one rule of the protocol off. The tests plant each such defect, and
// expect the search to find it. With -v they print a shortest counterexample.
package isolation
