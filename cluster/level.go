package cluster

import (
	"context"

	"github.com/hessonite/kv/internal/feature"
)

// MaxLevel is the highest feature level that this version of the package knows.
//
// Two successive releases can run in one cluster, so the older one must be able to read what the
// newer one writes and sends. New formats are therefore used only after the whole cluster has
// agreed to a feature level that includes them (View.Level, SetLevel). Level 0 is what the first
// release knew. Level 1 adds:
//
//   - A release of slots records the LSN at which the group left them (ReleaseSlots.End,
//     FormerOwner.End).
//   - What a primary sends with the log names the view under which it serves.
//
// Level 2 adds:
//
//   - A member that comes back as another process raises the version of its group. So what the
//     former process has proposed is refused if it arrives late.
//
// Level 3 adds:
//
//   - Receipts of writes that happen once, and the mark of evictable entries, in logs and stores.
//   - Requests for counters, for reads of many keys, for more kinds of scans, and for watches at
//     other groups.
//   - Voters whose ID in Raft names their disk (consensus.Options.Readmit).
//
// Level 4 (GrowthLevel) adds splits of groups, and the placement of copies on hosts.
//
// Level 5 (ServiceLevel) adds:
//
//   - IDs of writes in the log, by which a node learns the outcome of a write after a failover.
//   - A mark on the deletions of expired entries, in the log and in the feeds of watches.
//   - A shorter encoding of forwarded writes.
//   - Longer leases for starved processes, with their limit in the voters' log and snapshots.
//   - Requests for scans in key order.
//   - A primary asks its replicas to keep their key indexes, and they report on them.
//   - Requests for transactions and snapshots, and their intents and decisions in logs and stores.
//   - A complete copy of a directory takes the place of its original (Announce).
//
// Level 6 adds:
//
//   - The health of members in the view (Member.Health), and the commands that set it.
//   - Hosts on which primaries should be (HostInfo.Preferred).
//   - Longer leases for primaries whose renewals take long (Beat.Renewal).
//   - Nodes refuse the requests of all programs that do not know the cluster's level.
//   - Intents of additions and of guards, and reads that share some of their locks.
//
// Level 7 adds:
//
//   - A checksum in each new entry on disk.
//   - Leases of idle primaries, for which the voters write nothing (Beat.Idle).
//
// Level 8 adds:
//
//   - Receipts and cancellations on the streams of forwarded requests.
//   - Transactions that read the copy on their own host, and whose reads the primary adopts.
//   - The age of tombstones in the answer to a sync.
//   - Sums that count a record under several keys.
//
// Level 9 adds what the gates of that level in internal/feature name.
const MaxLevel uint32 = 9

// ServiceLevel is the feature level that follows GrowthLevel. MaxLevel lists what it adds.
const ServiceLevel uint32 = uint32(feature.Transactions)

// Knower is implemented by coordinators that can raise the feature level safely. They refuse
// SetLevel until every node of the view has reported that it knows the new level. The reports are
// kept in memory only, so nodes repeat them from time to time while the view's level is below their
// own.
type Knower interface {
	// Know reports that a process knows all feature levels up to level. An error means that the
	// report did not arrive: repeat it later. A coordinator of an older release refuses the call,
	// which is harmless.
	Know(ctx context.Context, node NodeID, incarnation Incarnation, level uint32) error
}
