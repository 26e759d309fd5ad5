package feature

// Gate is a feature that an older release cannot take. Its value is the level at which it opens.
type Gate uint32

// OpenAt reports whether a cluster at that feature level may use the feature.
func (g Gate) OpenAt(level uint32) bool { return level >= uint32(g) }

// Floor is the lowest level at which a cluster serves. It is the highest that v0.6 knows. A store of
// a lower level is raised to it when it opens, and programs that know less are refused.
const Floor uint32 = 8

// The gates, by level. Level 0 is what the first release knew.
const (
	// SlotReleaseEnd lets a release of slots record the LSN at which the group left them.
	// An older voter cannot decode such a command.
	SlotReleaseEnd Gate = 1
	// ViewInLog lets a primary say with its log under which view it serves.
	// An older replica does not understand the number, and an older primary never sends it.
	ViewInLog Gate = 1
	// ProgressAcks lets a primary take a repeated acknowledgement as a sign that bytes arrive.
	// An older replica also repeats one whenever its readers ask for a probe.
	ProgressAcks Gate = 1
	// OnlyRaftProtocol2 makes voters refuse the first protocol of Raft's connections.
	// An older voter knows no other, and would skip the entries that it cannot read.
	OnlyRaftProtocol2 Gate = 1

	// RestartRaisesVersion raises a group's version when a member returns as another process.
	// An older voter would not, and so would arrive at another view.
	RestartRaisesVersion Gate = 2

	// Receipts lets writes happen exactly once, as Once and Update need.
	// An older node does not know the hidden records that hold their outcomes.
	Receipts Gate = 3
	// Counters enables Add.
	// An older primary does not know the operation.
	Counters Gate = 3
	// Eviction lets entries be marked as evictable, and a primary tell its replicas that it evicts.
	// An older node can read neither the mark nor that message.
	Eviction Gate = 3
	// Prolong lets a read extend the life of an entry by an operation of its own.
	// An older primary does not know the operation.
	Prolong Gate = 3
	// GetMany enables reads of many keys in one request.
	// An older node does not know the request.
	GetMany Gate = 3
	// ScanOptions enables Count, Between and Reverse, and forwarded scans without values.
	// An older node does not know the request.
	ScanOptions Gate = 3
	// RemoteWatches lets a watch read changes from another node, and so from other groups.
	// An older node does not serve that protocol.
	RemoteWatches Gate = 3
	// DiskIDs lets a voter's ID in Raft name its disk, as consensus.Options.Readmit needs.
	// An older voter cannot read such an ID.
	DiskIDs Gate = 3

	// Splits lets groups split.
	// An older voter cannot decode the commands, and an older node cannot decode the views.
	Splits Gate = 4
	// Placement lets hosts enter the view, report their load, and place and move copies.
	// An older host can decode neither those commands nor the views, and sends no report.
	Placement Gate = 4
	// StrayData keeps a node out of a group while it holds data of another and has no order.
	// An older release records no such orders.
	StrayData Gate = 4
	// StandIns lets other hosts take the votes of those that leave.
	// An older host does not take up a vote that the leader has added for it.
	StandIns Gate = 4
	// RemoteBackups lets a node ask another for the backup of a group.
	// An older node does not know the request.
	RemoteBackups Gate = 4
	// HostsSpanGroups makes the watches and backups of a host cover the whole cluster.
	// An older host cannot be asked for the backup of its group.
	HostsSpanGroups Gate = 4
	// WatchesAskReplicas lets a watch get from replicas the changes that the primary's log lacks.
	// It is for groups that have just moved, and an older release moves none.
	WatchesAskReplicas Gate = 4

	// WriteIDs puts IDs of plain writes into the log, so that a node learns their outcome after a
	// failover. An older node knows neither the IDs nor the shorter encoding of such writes.
	WriteIDs Gate = 5
	// ReceiptReuse lets a write replace a receipt that is no longer needed.
	// An older primary does not understand a name that is used again.
	ReceiptReuse Gate = 5
	// ExpiryMarks marks the deletions of expired entries, in the log and in the feeds of watches.
	// An older node cannot read the mark.
	ExpiryMarks Gate = 5
	// StretchedLeases gives starved processes longer leases, with a limit in the voters' log.
	// An older voter knows neither that entry nor the heartbeats' new fields.
	StretchedLeases Gate = 5
	// DelayReports lets a group rely on each host's scheduling delay, and work around a busy one.
	// An older host reports no delay, however busy it is.
	DelayReports Gate = 5
	// SortedScans enables scans in key order.
	// An older node does not know the request.
	SortedScans Gate = 5
	// ReplicaIndexes lets a primary ask its replicas to keep their key indexes and report on them.
	// An older node knows neither message.
	ReplicaIndexes Gate = 5
	// Transactions enables transactions, snapshots, backups of one cut, and Update's lock on a key.
	// An older node knows neither their requests, nor intents and decisions in logs and stores.
	Transactions Gate = 5
	// CopiedDirectories lets a complete copy of a directory take the place of its original.
	// An older voter would treat it as a new store, and so arrive at another view.
	CopiedDirectories Gate = 5
	// EarlySend lets a primary send records before its own disk has committed them.
	// An older coordinator may let it lead again after a restart, with less than a replica holds.
	EarlySend Gate = 5
	// CacheShapes lets kvcache store the shape of a value, and until when it is fresh.
	// An older host would take such an entry for a miss.
	CacheShapes Gate = 5
	// LocksWithoutCounters lets kvlock take its tokens from the versions of writes alone.
	// An older host draws them from a counter, and would give out lower ones.
	LocksWithoutCounters Gate = 5

	// Health lets the view record what is wrong with members, and on which hosts primaries should
	// be. An older voter cannot decode the commands, and an older node cannot decode the views.
	Health Gate = 6
	// FittedLeases lets a heartbeat say how long renewals take, so that the lease fits that, and
	// which transition its sender has seen. An older leader would refuse such a heartbeat.
	FittedLeases Gate = 6
	// FormerPlaces lets the position of a watch list the last owners of slots that have none.
	// An older node would report a gap for each of them that has ended.
	FormerPlaces Gate = 6
	// NamedLevels refuses requests that do not name the level which their sender knows.
	// An older program names none.
	NamedLevels Gate = 6
	// SharedIntents lets transactions prepare additions and guards that do not exclude each other.
	// An older node cannot read such intents.
	SharedIntents Gate = 6
	// SharedLocks lets a read of a run say which of its keys the run is not expected to write.
	// An older primary cannot decode such a request.
	SharedLocks Gate = 6
	// LargeBatches lifts the limit of 1 MiB from the keys and short values of one write.
	// An older node stores a log entry in one transaction of Badger, which would not take it.
	LargeBatches Gate = 6
	// EmptiedShards lets an incremental file of a cut hold some shards in full, as after a split.
	// An older program refuses such a file.
	EmptiedShards Gate = 6
	// Traces lets a forwarded request ask what it has waited for at the other node.
	// An older node would end the stream.
	Traces Gate = 6

	// EntryChecksums gives each new entry on disk a checksum.
	// An older release cannot open such a directory, so the host could not go back to it.
	EntryChecksums Gate = 7
	// SharedTime lets a host shorten a lock or a lease that expires too late by the cluster's time.
	// An older primary goes by its own clock, and might prolong the entry instead.
	SharedTime Gate = 7
	// UnknownCause lets the view record that nobody knows why a member is sidelined.
	// An older node refuses such a view.
	UnknownCause Gate = 7
	// IdleLeases lets a heartbeat say that its primary is idle, so that the voters need not write.
	// An older leader would not see that such a heartbeat asks for a lease.
	IdleLeases Gate = 7
	// AfterIntents lets a forwarded read wait for intents without being linearizable.
	// An older primary cannot decode such a request.
	AfterIntents Gate = 7

	// HashedSessions lets kvscs store a session under the hash of its token.
	// A host of v0.6 would not find the session, and its logout would leave it.
	HashedSessions Gate = 9
	// LaneKeys lets the keys of Unique and Coalesce belong to the job's lane.
	// A host of v0.6 would not see that such a key is taken.
	LaneKeys Gate = 9
	// EncryptedCursors lets a page of a table hide the key at which it has ended.
	// A host of v0.6 could not go on from such a cursor.
	EncryptedCursors Gate = 9
	// FinishedByEnd lets a queue keep its finished jobs in the order in which they have ended.
	// A host of v0.6 would not find them.
	FinishedByEnd Gate = 9
)
