package kv

import (
	"cmp"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/node"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/replica"
)

// Status is one consistent snapshot of a node.
type Status struct {
	ID          string
	Incarnation cluster.Incarnation
	StoreID     cluster.StoreID
	CertExpires time.Time // when the certificate of its transport expires; zero: it has none
	Worker      bool      // the node is that of a client host, which has no data and is in no view

	State    replica.State
	Phase    replica.Phase // of the sync that runs
	Role     replica.Role
	Reason   error     // why the node is in this state, if something failed
	Since    time.Time // when the node came to this state
	CanRead  bool      // it answers default reads of its slots
	CanWrite bool      // it accepts writes of its slots, and has a lease right now

	Group     cluster.GroupID
	GroupName string
	Slots     int // held by the group
	Epoch     cluster.Epoch
	LSN       cluster.LSN // of the last record in the store
	// Commit is the LSN up to which every member of the in-sync set has applied the log, as far as
	// this node knows.
	Commit  cluster.LSN
	Primary string // of the group; "" if there is none
	View    uint64 // version of the view

	// Holds is the group whose data the store holds, also if the node is Unassigned or Joining.
	Holds      cluster.GroupID
	HoldsEpoch cluster.Epoch     // the last epoch that this data has seen
	Splitting  cluster.SplitPlan // the split of the group that is planned or under way
	// Held are slots of its group to which this primary takes no writes, until a split or a release
	// of slots has ended.
	Held cluster.SlotSet
	// GivenAway lists slots that the view gives to this group, although its store says that another
	// group has them. They are not served. That can be left by consensus.Recover.
	GivenAway []GivenSlots

	Link     LinkStatus
	Sync     SyncStatus
	Index    IndexStatus
	Replicas []ReplicaStatus // of a primary, ordered by ID

	Transactions TransactionStatus
	Archive      ArchiveStatus
	Clock        ClockStatus
	Overload     OverloadStatus

	// KeyID is a fingerprint of Options.EncryptionKey that may be shown. It is "none" if Dir is not
	// encrypted, and empty without Dir.
	KeyID string

	// Keys counts the entries. In a group that has split, or came out of a split, it counts those
	// in the group's slots, and LeftoverKeys counts the others until they are dropped.
	Keys         int64
	LeftoverKeys int64
	Tombstones   int64
	Receipts     int64 // of Once, Add and Update; they take space for up to ten minutes
	LiveBytes    int64 // encoded size of live entries and tombstones
	// Memory is the number of bytes held for entries: live ones, dead ones and indexes. With Dir it
	// is the size of the live entries on the disk, and no memory.
	Memory    int64
	LogBytes  int64         // held for the log
	Written   int64         // bytes written to the store since Open
	Moved     int64         // bytes that the cleaner of the store in memory has moved since Open
	ExpiryLag time.Duration // how long the removal of the oldest expired entry is overdue
	Evicted   int64         // entries that this node has evicted as primary since Open
	Expired   int64         // expired entries that it has removed as primary since Open
	// CacheBytes is what this node's cache of entries takes of Options.CacheBytes, which all copies
	// of a host share. It is 0 without Dir.
	CacheBytes int64
	// DiskFree is the number of free bytes on the disk of Dir, and DiskBytes the number that Dir
	// takes. Both are 0 in memory. DiskFull says that so little is free that writes are refused.
	// DiskLow warns of that: less is free than 1 GiB plus a quarter of DiskBytes.
	DiskFree, DiskBytes int64
	DiskFull, DiskLow   bool
	// Damage is what the node has found wrong with its store and gone on from, or nil. It matches
	// ErrDamaged, and names the keys or the file. A node whose group has other copies went on under a
	// new StoreID, and gets what is missing from them. On the only copy, set or delete the damaged
	// keys. Check the disk in both cases.
	Damage error
	// InstallPause is how long readers had to wait at the last switch to a synced store.
	InstallPause time.Duration
	// WriteRate is the rate, in bytes per second, to which writers are slowed down so that a sync
	// can end. 0 means that they are not slowed down.
	WriteRate int64
	// SchedulingDelay is how long goroutines of this process have lately waited for a processor. It
	// is 0 below 10 ms, and at most 2 s. Starved warns that it is 100 ms or more. The node still
	// serves then, but slowly: see
	// https://github.com/hessonite/kv/blob/main/docs/tasks/deploy.md#a-busy-service
	SchedulingDelay time.Duration
	Starved         bool
	// Trouble is what this node finds wrong with itself, such as a disk that hangs.
	Trouble cluster.Ailment
	// Sick lists the degraded primaries and replicas of all groups, ordered by ID. See
	// https://github.com/hessonite/kv/blob/main/docs/tasks/troubleshooting.md#degraded-hosts
	Sick []SickMember
	// Renewal is how long a renewal of this node's lease usually takes: the way to the voters, and
	// their flushes. 0 means that it is not known.
	Renewal time.Duration

	// SyncsLog, SyncsDelta and SyncsFull count the rounds of syncs that this node answered as
	// primary, by what the shard that needed most got.
	SyncsLog, SyncsDelta, SyncsFull uint64
	SyncsDone, SyncsFailed          uint64 // attempts as replica
	// DroppedTail counts records of this node that a failover had dropped, and that a sync then
	// removed here.
	DroppedTail uint64
	// StaleMessages counts messages of another attempt, epoch or incarnation. They were dropped.
	StaleMessages uint64
	// StaleEvents counts events for the state machine that came too late. They were dropped.
	StaleEvents uint64
	// Transitions counts the steps of the state machine, those within a state included.
	Transitions uint64
	// Flaps counts how often this node's lease ran out, or it lost its link to a primary and caught
	// up with the same one again. Hand-overs and restarts do not count.
	Flaps uint64
	// Entered counts how often the node came to each state from another one. Steps within a state
	// count only in Transitions. Every state has its entry. The map is the caller's.
	Entered map[replica.State]uint64
}

// GivenSlots names the group that has the data of some slots. Status.Holds shows its nodes.
type GivenSlots struct {
	Slots cluster.SlotSet
	To    cluster.GroupID
}

// LinkStatus is the health of the link from a replica to its primary, measured on the link itself.
type LinkStatus struct {
	Up        bool
	DownSince time.Time // zero while the link is up, or if there never was one
	LastIO    time.Time // when something last arrived; zero: never
}

// SyncStatus is the progress of the present sync or, if none runs, of the last one. Totals that are
// not known are -1.
type SyncStatus struct {
	Attempt replica.Attempt
	// Kind is "log", "delta" or "full": what the shard that needs most gets. It is "" if that is
	// not known.
	Kind         string
	Phase        string
	TotalBytes   int64
	ReadBytes    int64
	LeftBytes    int64
	TotalEntries int64
	ReadEntries  int64
	// Percent goes from 0 to 100. It is 100 at the end and only then, and never goes back within a
	// sync.
	Percent        float64
	BytesPerSecond float64
	ETA            time.Duration // -1: not known
	Started        time.Time     // zero: there was no sync
	LastIO         time.Time
	Running        bool
	Err            error // of the last attempt that failed
}

// ReplicaStatus is one replica as its primary sees it.
type ReplicaStatus struct {
	ID       string
	StoreID  cluster.StoreID
	InSync   bool
	Linked   bool
	LSN      cluster.LSN
	Lag      uint64 // records that it has not acknowledged; all if it is not linked
	LagBytes int64
	LagTime  time.Duration // since its last acknowledgement, if it is behind
	// IndexAwaited says that a hand-over to this replica, or a split that it leaves by, would wait
	// for its key index. That needs a primary that has its own index and is not starved. It ends
	// if the build has not advanced for SyncPatience.
	IndexAwaited bool
	// Sidelined says that the primary has removed it from the in-sync set, although it still
	// follows. It is recalled if another member is lost.
	Sidelined bool
	// Cause is why the primary keeps it out, whether or not it follows, or cluster.Well.
	Cause cluster.Ailment
	// Distance is the shortest round trip that was seen to its host. It is 0 without kvhost.
	Distance time.Duration
	// Far says that it is in sync, and much farther away than the others. So every write waits for
	// Distance, which kvhost.Options.SidelineFar would spare.
	Far bool
}

// TransactionStatus counts transactions, and shows those that hold keys.
type TransactionStatus struct {
	// Calls counts the calls of Transact and ReadTransact on this node since Open. A run is one
	// call of their function.
	Calls     uint64
	Conflicts uint64 // runs that have lost to another writer, or whose primary has changed
	Retries   uint64 // runs after the first one of a call

	// Runs is how many runs and snapshots, of any node, are open at this primary.
	Runs int
	// Intents are the prepared writes of transactions that span groups, one for each slot. Other
	// writes to their keys wait. An intent normally lasts for a few round trips.
	Intents int
	// Decisions are the transactions that this primary has committed, and whose intents may be left
	// in other groups.
	Decisions int
	// OldestIntent is how long this primary has had its oldest intent, and OldestHome the slot
	// whose primary decides it. It stays until that primary answers. Without intents both are 0.
	OldestIntent time.Duration
	OldestHome   cluster.Slot
}

// ArchiveStatus is the state of the cluster's continuous backup. A node knows it if kvarchive.Run
// was called with it, or if it is the primary that has the archive's keys. Otherwise it is zero. Of
// several archives, it shows the one that most needs an operator.
//
// The archive is good while Age is at most WarnAfter, and Trouble is empty.
type ArchiveStatus struct {
	Name    string
	LastCut time.Time // when the last good restore point (cut) began; zero: there was none
	// Age is the time since LastCut, or since the archive began if there was none. It also grows
	// while this node hears nothing of the archive.
	Age       time.Duration
	WarnAfter time.Duration // the Age from which the archive is late
	Holder    string        // the node that made the last attempt
	Failure   string        // why that has failed; otherwise the same as Trouble
	// Trouble says what is wrong apart from the cuts: files were lost or damaged, or a check, a
	// drill, a merge or the removal of old cuts fails.
	Trouble string
	Checked time.Time // when all files of the latest cut were last read back and found intact
	Drilled time.Time // when a drill last restored a cut: see kvarchive.Options.DrillDir
	// Oldest is the oldest moment of the present timeline that can be restored, or zero if that is
	// not known. Lost counts the moments that should be kept, and whose files are missing or
	// damaged. Trouble then names them. Both are renewed about once an hour.
	Oldest time.Time
	Lost   int64
	// Ahead names the timelines that have cuts which this cluster lacks, as after a start from an
	// older snapshot of its disks. They are separated by commas. Trouble says so too.
	Ahead string
}

// Status returns a snapshot of the node. It holds no lock for long, and its cost does not depend on
// the number of entries.
func (n *Node) Status() Status {
	s := status(n.n.Status())
	s.Sick = sickMembers(s, n.View())
	return s
}

// status converts the node's own status. The two are separate types, because godoc shows no field
// of an alias, and because node.Status holds internals, such as the state machine.
func status(s node.Status) Status {
	info := s.Machine.Info()
	out := Status{
		ID: string(s.ID), Incarnation: s.Incarnation, StoreID: s.Store, CertExpires: s.CertExpires,
		State: s.Machine.State, Phase: s.Machine.Phase, Role: info.Role, Reason: exported(s.Cause),
		Since: s.Since, CanRead: s.CanRead, CanWrite: s.CanWrite,
		Group: s.Machine.Group, GroupName: s.GroupName, Slots: s.Slots, Epoch: s.Machine.Epoch,
		LSN: s.LSN, Commit: s.Commit, Primary: string(s.Primary), View: s.ViewVersion,
		Holds: s.Holds, HoldsEpoch: s.HoldsEpoch, Splitting: s.Splitting, Held: s.Held,
		Link: LinkStatus(s.Link), LeftoverKeys: s.LeftoverKeys, LogBytes: s.LogBytes,
		Receipts: s.Engine.Receipts, Index: indexStatus(s.Index),
		Keys: s.Engine.Entries, Tombstones: s.Engine.Tombstones, LiveBytes: s.Engine.LiveBytes,
		Memory: s.Engine.Bytes, Written: s.Engine.Written, Moved: s.Engine.Moved,
		ExpiryLag: time.Duration(s.Engine.Overdue) * time.Millisecond, Expired: s.Expired,
		DiskFree: s.Engine.DiskFree, DiskBytes: s.Engine.DiskBytes, CacheBytes: s.Engine.CacheBytes,
		DiskFull: s.Engine.DiskFull, DiskLow: s.DiskLow(), Evicted: s.Evicted,
		InstallPause: time.Duration(s.Engine.InstallNS), WriteRate: s.WriteRate,
		SchedulingDelay: s.Delay, Starved: s.Delay >= node.StarvedFrom,
		Trouble: s.Trouble, Renewal: s.Renewal,
		SyncsLog: s.SyncsLog, SyncsDelta: s.SyncsDelta, SyncsFull: s.SyncsFull,
		SyncsDone: s.SyncsDone, SyncsFailed: s.SyncsFailed, DroppedTail: s.DroppedTail,
		Damage: exported(s.Damage), Worker: s.Worker, KeyID: s.KeyID,
		StaleMessages: s.StaleMessages, StaleEvents: s.StaleEvents,
		Transitions: s.Transitions, Flaps: s.Flaps, Entered: s.Entered,
	}
	t := s.Transactions
	out.Transactions = TransactionStatus{Calls: t.Calls, Conflicts: t.Conflicts, Retries: t.Retries,
		Runs: t.Runs, Intents: t.Intents, Decisions: t.Decisions,
		OldestIntent: t.Oldest, OldestHome: t.OldestHome}
	out.Overload = overloadStatus(s.Overload)
	out.Clock = ClockStatus(s.Clock)
	if s.Archive != nil {
		out.Archive = ArchiveStatus(*s.Archive)
	}
	for _, g := range s.GivenAway {
		out.GivenAway = append(out.GivenAway, GivenSlots(g))
	}
	out.Sync = SyncStatus{
		Attempt: replica.Attempt(s.Sync.Attempt), Kind: s.Sync.Kind, Phase: s.Sync.Phase,
		TotalBytes: s.Sync.TotalBytes, ReadBytes: s.Sync.ReadBytes, LeftBytes: s.Sync.LeftBytes,
		TotalEntries: s.Sync.TotalEntries, ReadEntries: s.Sync.ReadEntries,
		Percent: s.Sync.Percent, BytesPerSecond: s.Sync.BytesPerSecond, ETA: s.Sync.ETA,
		Started: s.Sync.Started, LastIO: s.Sync.LastIO,
		Running: s.Sync.Running, Err: exported(s.Sync.Err),
	}
	for _, r := range s.Replicas {
		out.Replicas = append(out.Replicas, ReplicaStatus{
			ID: string(r.Node), StoreID: r.Store, InSync: r.InSync, Linked: r.Linked, LSN: r.LSN,
			Lag: r.Lag, LagBytes: r.LagBytes, LagTime: r.LagTime(), IndexAwaited: r.IndexAwaited,
			Sidelined: r.Sidelined, Cause: r.Cause, Distance: r.Distance, Far: r.Far,
		})
	}
	return out
}

// SickMember is a primary or replica that is degraded (sick), or does not answer. One that is only
// far away is not degraded.
type SickMember struct {
	ID      string          // of the node; cluster.NodeID.Host tells its host
	Ailment cluster.Ailment // the cause
	// Sidelined says that its primary has removed it from the in-sync set.
	Sidelined bool
}

// sickMembers returns Status.Sick. The view records nothing without a quorum, so what the node has
// found itself counts too.
func sickMembers(s Status, v cluster.View) (sick []SickMember) {
	for _, g := range v.Groups {
		for _, m := range g.Members {
			id, h := string(m.Node), m.Health
			if id == s.ID {
				h.Trouble = max(h.Trouble, s.Trouble)
			}
			for _, r := range s.Replicas {
				if r.ID == id {
					h.Sidelined = cmp.Or(r.Cause, h.Sidelined)
				}
			}
			if h.Ailment() > cluster.Far {
				sick = append(sick, SickMember{id, h.Ailment(), h.Sidelined != cluster.Well})
			}
		}
	}
	slices.SortFunc(sick, func(a, b SickMember) int { return cmp.Compare(a.ID, b.ID) })
	return sick
}

// IndexState tells whether a node has its key index, which makes scans over many slots fast.
type IndexState uint8

// The states of the key index.
const (
	// IndexNone is the state of a node in memory while no scan needs the index.
	IndexNone IndexState = iota
	// IndexBuilding means that the node builds its index. It serves meanwhile, but scans are slow.
	IndexBuilding
	// IndexReady means that scans use the index.
	IndexReady
)

// String returns "none", "building" or "ready".
func (s IndexState) String() string { return storage.IndexState(s).String() }

// IndexStatus is the state of the key index, and the progress of its build.
type IndexStatus struct {
	State IndexState
	// Done is how many keys a build has passed, of about Total. Both are 0 outside a build.
	Done, Total int64
	// Percent goes from 0 to 100. It is 100 if the index is ready, and only then.
	Percent float64
}

func indexStatus(s storage.IndexStatus) IndexStatus {
	return IndexStatus{State: IndexState(s.State), Done: s.Done, Total: s.Total,
		Percent: s.Percent()}
}

// OverloadStatus tells whether a node turns requests away with ErrOverloaded, and why.
type OverloadStatus struct {
	// Cause is what cannot keep up. It is empty if the node has turned nothing away for ten
	// seconds. Later releases may add causes.
	//
	//	disk      the disk of this primary
	//	replica   the replica Peer, or the link to it
	//	sync      writers are slowed down to Status.WriteRate
	//	link      the link over which this node forwards writes to Peer, or that primary
	//	answers   the link over which this node answers the reads of Peer
	//	key       transactions or Updates of one key wait for each other
	//	ranges    open transactions have scanned too many ranges, so some have to run again
	//	scans     scans wait for each other while the key index is built
	//	requests  this node cannot carry out the requests of Peer as fast as they arrive
	Cause string
	Peer  string // the ID of a node, if the cause has one
	// Refused counts the requests that this node has turned away since Open. It has every cause.
	Refused map[string]uint64
}

func overloadStatus(s admit.Status) OverloadStatus {
	out := OverloadStatus{Cause: string(s.Cause), Peer: s.Peer, Refused: map[string]uint64{}}
	for cause, n := range s.Refused {
		out.Refused[string(cause)] = n
	}
	return out
}
