package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/kverr"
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
	Worker      bool      // the node is that of a worker of kvhost, which no view lists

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
	// takes. Both are 0 in memory. DiskFull says that so little is free that writes are refused:
	// see docs/tasks/troubleshooting.md. DiskLow warns of that: less is free than 1 GiB plus a
	// quarter of DiskBytes.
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
	// serves then, but slowly: see "A busy service" in docs/tasks/deploy.md.
	SchedulingDelay time.Duration
	Starved         bool
	// Trouble is what this node finds wrong with itself, such as a disk that hangs.
	Trouble cluster.Ailment
	// Sick lists the sick members of all groups, ordered by ID. See "Sick hosts" in
	// docs/tasks/troubleshooting.md.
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
	// Sidelined says that it follows, but the primary keeps it out of the in-sync set. It is
	// recalled if another member is lost.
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
	LastCut time.Time // when the last good cut began; zero: there was none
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

// SickMember is a member of a group that is sick, or does not answer. Distance is no sickness.
type SickMember struct {
	ID      string // of the node; cluster.NodeID.Host tells its host
	Ailment cluster.Ailment
	// Sidelined says that its primary keeps it out of the in-sync set.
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

// Info returns the replication section of Redis' INFO, with Redis' names. Each line is
// "name:value", and ends with CRLF.
//
// While a replica syncs, these lines report its progress, in every phase and kind of sync:
// master_sync_total_bytes, master_sync_read_bytes, master_sync_left_bytes, master_sync_perc and
// master_sync_last_io_seconds_ago. A total that is not known yet is -1.
//
// In IDs of nodes, a comma, a % and characters that cannot be printed are escaped: each byte is
// written as % and two hexadecimal digits.
func (s Status) Info() string {
	var b strings.Builder
	line := func(name string, value any) { fmt.Fprintf(&b, "%s:%v\r\n", name, value) }
	b.WriteString("# Replication\r\n")
	if s.Role == replica.RoleReplica {
		s.infoReplica(line)
	} else {
		line("role", "master")
	}
	linked := 0
	for _, r := range s.Replicas {
		if r.Linked {
			linked++
		}
	}
	line("connected_slaves", linked)
	i := 0
	for _, r := range s.Replicas {
		if !r.Linked {
			continue
		}
		state := "online"
		if !r.InSync {
			state = "wait_bgsave"
		}
		line(fmt.Sprintf("slave%d", i), fmt.Sprintf("id=%s,state=%s,offset=%d,lag=%d", infoID(r.ID), state, r.LSN, int64(r.LagTime/time.Second)))
		i++
	}
	failover := "no-failover"
	if s.State == replica.Draining {
		failover = "waiting-for-sync"
	}
	line("master_failover_state", failover)
	line("master_replid", s.Group)
	line("master_replid2", strings.Repeat("0", 32))
	line("master_repl_offset", s.LSN)
	line("second_repl_offset", -1)
	line("repl_backlog_active", 1)
	line("repl_backlog_histlen", s.LogBytes)
	line("node_state", strings.ToLower(s.State.String()))
	line("node_epoch", s.Epoch)
	line("committed_offset", s.Commit)
	return b.String()
}

func (s Status) infoReplica(line func(string, any)) {
	line("role", "slave")
	line("master_id", infoID(s.Primary))
	link := "down"
	if s.Link.Up && (s.State == replica.Following || s.State == replica.Resyncing) {
		link = "up"
	}
	line("master_link_status", link)
	ago := int64(-1)
	if !s.Link.LastIO.IsZero() {
		ago = max(int64(time.Since(s.Link.LastIO)/time.Second), 0)
	}
	line("master_last_io_seconds_ago", ago)
	syncing := s.State == replica.Joining || s.State == replica.Resyncing
	line("master_sync_in_progress", btoi(syncing))
	line("slave_read_repl_offset", s.LSN)
	line("slave_repl_offset", s.LSN)
	if syncing {
		line("master_sync_total_bytes", s.Sync.TotalBytes)
		line("master_sync_read_bytes", s.Sync.ReadBytes)
		line("master_sync_left_bytes", s.Sync.LeftBytes)
		line("master_sync_perc", fmt.Sprintf("%.2f", s.Sync.Percent))
		ago := int64(0)
		if !s.Sync.LastIO.IsZero() {
			ago = max(int64(time.Since(s.Sync.LastIO)/time.Second), 0)
		}
		line("master_sync_last_io_seconds_ago", ago)
	}
	if !s.Link.Up && !s.Link.DownSince.IsZero() {
		line("master_link_down_since_seconds", max(int64(time.Since(s.Link.DownSince)/time.Second), 0))
	}
	line("slave_priority", 100)
	line("slave_read_only", 1)
	line("replica_announced", 1)
}

// infoID escapes an ID so that it ends neither its line nor its field. url.PathUnescape decodes it.
func infoID(id string) string {
	var b strings.Builder
	for _, r := range id {
		if r == ',' || r == '%' || !unicode.IsPrint(r) {
			for _, c := range []byte(string(r)) {
				fmt.Fprintf(&b, "%%%02X", c)
			}
			continue
		}
		b.WriteRune(r)
	}
	return b.String()
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

// RequestStats counts the requests of one sort. docs/reference/metrics.md lists the calls of each sort
// and the kinds of errors. Later releases may add to both.
type RequestStats struct {
	Op     string            // "read", "write" or "scan"
	Count  uint64            // requests that have begun
	Errors map[string]uint64 // requests that ended with an error, by kind; has every kind

	// Ended is the number of requests that have ended, and Seconds their total duration. Within
	// tells for some durations how many requests took no longer. While requests are both fast and
	// frequent, all three are unbiased estimates from a random sample.
	//
	// Scans are not timed, because the caller sets their pace. Their Within is nil.
	Ended   uint64
	Seconds float64
	Within  map[time.Duration]uint64
}

// Requests returns stats of the reads, writes and scans that were called on this node. Each call
// counts once, here, even if the node repeats or forwards it. The result belongs to the caller.
//
// The node begins to count at the first call of Requests. Package kvprom makes that call.
func (n *Node) Requests() []RequestStats {
	if n.meter.Load() == nil {
		n.meter.CompareAndSwap(nil, newMeter())
	}
	m := n.meter.Load()
	return []RequestStats{m.sum(aRead, "read"), m.sum(aWrite, "write"), m.sum(aScan, "scan")}
}

// errorKinds are the keys of RequestStats.Errors. The first kind that matches counts.
var errorKinds = [...]struct {
	name    string
	matches func(error) bool
}{
	{"not_found", anyOf(ErrNotFound)},
	{"unconfirmed", anyOf(ErrUnconfirmed)}, // before its causes
	{"conflict", anyOf(ErrConflict)},
	{"overloaded", anyOf(ErrOverloaded)},
	{"no_owner", anyOf(ErrNoOwner)},
	{"moved", isMoved},
	{"fenced", anyOf(ErrFenced)},
	{"recovering", anyOf(ErrRecovering)},
	{"not_enough_replicas", anyOf(ErrNotEnoughReplicas)},
	{"full", anyOf(ErrFull)},
	{"storage", anyOf(ErrStorage)},
	{"version_gone", anyOf(ErrVersionGone)},
	{"closed", anyOf(ErrClosed)},
	{"invalid",
		anyOf(ErrInvalid, ErrEmptyKey, ErrTooLarge, ErrCrossGroup, ErrNotInteger, ErrOverflow)},
	{"deadline", anyOf(context.DeadlineExceeded)},
	{"canceled", anyOf(context.Canceled)},
	{"other", func(error) bool { return true }},
}

func anyOf(targets ...error) func(error) bool {
	return func(err error) bool {
		for _, target := range targets {
			if errors.Is(err, target) {
				return true
			}
		}
		return false
	}
}

func isMoved(err error) bool {
	_, inner := errors.AsType[*kverr.MovedError](err)
	_, outer := errors.AsType[*MovedError](err)
	return inner || outer
}

// kindOf returns the index in errorKinds for an error of this package or an inner one.
func kindOf(err error) (i int) {
	//nolint:errorlint // the most common error costs nothing
	for err != ErrNotFound && !errorKinds[i].matches(err) {
		i++
	}
	return i
}

// requestSort is RequestStats.Op as an index.
type requestSort uint8

const (
	aRead requestSort = iota
	aWrite
	aScan
)

// Two readings of the clock can cost as much as a Get. So a processor times fewer and fewer
// requests while they are both fast and frequent, and each of those stands for the ones left out.
const (
	fastRequest   = 10 * time.Microsecond
	frequentTimes = time.Millisecond // between two timed requests
	maxThinning   = 6                // one request in 1<<6
)

// latencyBounds are the keys of RequestStats.Within: from 250 ns to 10 s.
var latencyBounds = [...]time.Duration{
	250, 500, 1e3, 2.5e3, 5e3, 1e4, 2.5e4, 5e4, 1e5, 2.5e5, 5e5, 1e6,
	2.5e6, 5e6, 1e7, 2.5e7, 5e7, 1e8, 2.5e8, 5e8, 1e9, 2.5e9, 5e9, 1e10,
}

// meter counts the requests of a node. Each processor writes to a stripe of its own, so that
// processors do not compete for a cache line. The counts stay exact if two share one for a while.
type meter struct {
	stripes []stripe
	// local remembers the stripe of each processor. It owns nothing, and may forget at any time.
	local sync.Pool
}

type stripe struct {
	of [aScan + 1]tally
	_  [128]byte // the longest cache line
}

// tally is one stripe's share of a RequestStats.
type tally struct {
	count    atomic.Uint64
	thinning atomic.Uint32 // one request in 1<<thinning is timed
	errors   [len(errorKinds)]atomic.Uint64

	origin    time.Time    // time.Since costs half of time.Now
	lastTimed atomic.Int64 // since origin
	buckets   [len(latencyBounds) + 1]atomic.Uint64
	seconds   atomic.Uint64 // a float64: many writers would overflow a Duration within months
}

func newMeter() *meter {
	// With twice as many stripes as processors, a random one is free more often than not.
	m := &meter{stripes: make([]stripe, 2*max(runtime.NumCPU(), runtime.GOMAXPROCS(0)))}
	m.local.New = func() any { return &m.stripes[rand.N(len(m.stripes))] }
	now := time.Now()
	for i := range m.stripes {
		for sort := range m.stripes[i].of {
			m.stripes[i].of[sort].origin = now
		}
	}
	return m
}

// metered is a request that has begun. It is zero if the node does not count.
type metered struct {
	tally  *tally
	weight uint64        // how many requests its duration stands for; 0: it is not timed
	began  time.Duration // since the tally's origin
}

// begin counts a request, unless m is nil. It and end are small enough to be inlined.
func (m *meter) begin(sort requestSort) metered {
	if m == nil {
		return metered{}
	}
	return m.count(sort)
}

func (m *meter) count(sort requestSort) metered {
	s := m.local.Get().(*stripe)
	t := &s.of[sort]
	if old := t.count.Load(); t.count.CompareAndSwap(old, old+1) {
		m.local.Put(s)
	} else {
		t.count.Add(1) // another processor uses this stripe, so this one draws a new one next time
	}
	// The sample has no bias: chance alone decides, before the duration is known, and the weight is
	// the inverse of that chance.
	weight := uint64(1) << t.thinning.Load()
	if sort == aScan || rand.Uint64()&(weight-1) != 0 {
		return metered{tally: t}
	}
	return metered{t, weight, time.Since(t.origin)}
}

// end notes the outcome of the request.
func (r metered) end(err error) {
	if r.weight != 0 || err != nil {
		r.note(err)
	}
}

func (r metered) note(err error) {
	if r.weight != 0 {
		r.tally.timed(r.began, r.weight)
	}
	if err != nil && r.tally != nil {
		r.tally.errors[kindOf(err)].Add(1)
	}
}

// timed records a duration, and decides how many of the next requests are timed.
func (t *tally) timed(began time.Duration, weight uint64) {
	now := time.Since(t.origin)
	took := now - began
	bucket, _ := slices.BinarySearch(latencyBounds[:], took)
	t.buckets[bucket].Add(weight)
	addFloat(&t.seconds, took.Seconds()*float64(weight))

	pause := now - time.Duration(t.lastTimed.Swap(int64(now)))
	if took < fastRequest && pause < frequentTimes {
		t.thinning.Store(min(t.thinning.Load()+1, maxThinning))
	} else {
		t.thinning.Store(0)
	}
}

func addFloat(bits *atomic.Uint64, x float64) {
	for {
		old := bits.Load()
		if bits.CompareAndSwap(old, math.Float64bits(math.Float64frombits(old)+x)) {
			return
		}
	}
}

// sum adds up the stripes. It also ends their thinning, which would otherwise outlast a burst for
// long if few requests follow.
func (m *meter) sum(sort requestSort, name string) RequestStats {
	s := RequestStats{Op: name, Errors: map[string]uint64{}}
	var buckets [len(latencyBounds) + 1]uint64
	for i := range m.stripes {
		t := &m.stripes[i].of[sort]
		t.thinning.Store(0)
		for k, kind := range errorKinds {
			s.Errors[kind.name] += t.errors[k].Load()
		}
		for b := range buckets {
			buckets[b] += t.buckets[b].Load()
		}
		s.Seconds += math.Float64frombits(t.seconds.Load())
		s.Count += t.count.Load() // last, so that there are never more errors than requests
	}
	if sort == aScan {
		return s
	}
	s.Within = map[time.Duration]uint64{}
	for b, bound := range latencyBounds {
		s.Ended += buckets[b]
		s.Within[bound] = s.Ended
	}
	s.Ended += buckets[len(latencyBounds)]
	return s
}
