package report

import "time"

// Format is the version of Report. It rises when a field changes its meaning or is removed. Fields
// may be added without a new version.
const Format = 1

// Report is the content of status.json. The names and meanings of its fields are part of this
// module's compatibility promise.
//
// A time or an object that is not known is null, a number is -1, and a text is "". Lists are never
// null. Times are UTC, in RFC 3339. Numbers whose name ends in _seconds are seconds, with
// fractions. IDs of groups, stores and incarnations are hexadecimal.
type Report struct {
	Format  int       `json:"format"`
	At      time.Time `json:"at"` // when the report was made
	Summary Summary   `json:"summary"`

	Node  NodeReport   `json:"node"`
	State StateReport  `json:"state"`
	Group *GroupReport `json:"group"` // the node's group; null: none
	Link  *LinkReport  `json:"link"`  // to the primary; null: the node is no replica
	// Sync is the present sync or, if none runs, the last one. It is null if there was none.
	Sync *SyncReport `json:"sync"`
	// Replicas are the replicas of a primary, ordered by ID. The list is empty for any other node.
	Replicas []ReplicaReport `json:"replicas"`
	Store    StoreReport     `json:"store"`
	Index    IndexReport     `json:"index"`
	Counters CounterReport   `json:"counters"`
	View     ViewReport      `json:"view"`
	// Transitions are the last ones since WatchedSince, the newest first. TransitionsGone counts
	// those that were dropped to bound the list.
	Transitions     []TransitionReport `json:"transitions"`
	TransitionsGone uint64             `json:"transitions_gone"`
	WatchedSince    time.Time          `json:"watched_since"` // when kvhttp.Status was called

	Transactions TransactionReport `json:"transactions"`
	// Archive is null unless the node knows of a continuous backup.
	Archive *ArchiveReport `json:"archive"`
	// Sick lists the sick members of all groups, ordered by ID: see kv.Status.
	Sick []SickReport `json:"sick"`
}

// SickReport is a member that is sick, or does not answer.
type SickReport struct {
	ID   string `json:"id"`
	Host string `json:"host"`
	// Ailment is "starved", "slow link", "unreachable", "slow disk", "full disk", "hung disk",
	// "failed store" or "unknown".
	Ailment   string `json:"ailment"`
	Sidelined bool   `json:"sidelined"` // writes do not wait for it
}

// Verdict says in one word whether a node is all right.
type Verdict string

// The verdicts, the best first.
const (
	VerdictOK    Verdict = "ok"    // as it should be
	VerdictBusy  Verdict = "busy"  // getting there by itself
	VerdictWatch Verdict = "watch" // something is missing; it may come back by itself
	VerdictAct   Verdict = "act"   // a person is needed
)

// Heals says whether a problem passes by itself.
type Heals string

// The values of Heals.
const (
	HealsNothing Heals = ""      // nothing is wrong
	HealsYes     Heals = "yes"   // it is known to pass
	HealsMaybe   Heals = "maybe" // it passes if something else happens, which Summary.Advice names
	HealsNo      Heals = "no"    // it is known not to pass
)

// Summary is what a person wants to know first. Its texts are for people and may change. Verdict
// and Heals are for programs.
type Summary struct {
	Verdict Verdict `json:"verdict"`
	Text    string  `json:"text"`   // what the node is doing
	Advice  string  `json:"advice"` // what to do
	Heals   Heals   `json:"heals"`
	Command string  `json:"command"` // to which Advice leads, quoted for a shell; "" if none
}

// NodeReport describes the node and its process.
type NodeReport struct {
	ID          string `json:"id"`
	Addr        string `json:"addr"` // as the view lists it
	Incarnation string `json:"incarnation"`
	StoreID     string `json:"store_id"`
	// SchedulingDelaySeconds and Starved are those of kv.Status. They change no verdict.
	SchedulingDelaySeconds float64 `json:"scheduling_delay_seconds"`
	Starved                bool    `json:"starved"`
	// Trouble is the ailment that the node finds in itself, as in SickReport, or "".
	Trouble        string  `json:"trouble"`
	RenewalSeconds float64 `json:"renewal_seconds"` // how long a renewal of its lease usually takes
	// Overload and OverloadPeer are Cause and Peer of kv.OverloadStatus, or missing.
	Overload     string `json:"overload,omitempty"`
	OverloadPeer string `json:"overload_peer,omitempty"`
}

// StateReport is the state of the node's machine, and its row in the table of states: see
// docs/internals/states.md.
type StateReport struct {
	State      string    `json:"state"`  // "Following"
	Phase      string    `json:"phase"`  // "Receiving"; "" if the state has no phases
	Doc        string    `json:"doc"`    // one line, for people
	Role       string    `json:"role"`   // "none", "replica" or "primary"
	Reads      string    `json:"reads"`  // "none", "local", "stale" or "all"
	Writes     string    `json:"writes"` // "none", "held" or "all"
	Recovering bool      `json:"recovering"`
	CanRead    bool      `json:"can_read"`  // answers default reads of its slots itself, right now
	CanWrite   bool      `json:"can_write"` // accepts writes of its slots itself, right now
	Since      time.Time `json:"since"`
	Reason     string    `json:"reason"` // why the node is in this state, if something failed
}

// GroupReport is the group that the node belongs to, as the node knows it.
type GroupReport struct {
	ID         string `json:"id"`
	Name       string `json:"name"` // "" if it has none
	Epoch      uint64 `json:"epoch"`
	Primary    string `json:"primary"` // "" if there is none
	Slots      int    `json:"slots"`
	SlotRanges string `json:"slot_ranges"` // "0-5460,10923"
	LSN        uint64 `json:"lsn"`         // of the last record in the node's store
	// CommitLSN is the LSN up to which every member in sync has applied the log, as far as the node
	// knows.
	CommitLSN uint64 `json:"commit_lsn"`
	// InSync says that the view counts this node among those that may be promoted.
	InSync     bool   `json:"in_sync"`
	Transition string `json:"transition"` // "none", "failover" or "handover"
}

// LinkReport is the health of the link to the primary, measured on the link itself.
type LinkReport struct {
	Up        bool       `json:"up"`
	DownSince *time.Time `json:"down_since"` // null while the link is up, or if there never was one
	LastIO    *time.Time `json:"last_io"`    // null: nothing has ever arrived
}

// SyncReport is the progress of a sync.
type SyncReport struct {
	Attempt      uint64 `json:"attempt"`
	Kind         string `json:"kind"`  // "log", "delta" or "full"; "" while that is not known
	Phase        string `json:"phase"` // what the sync is doing, or did last
	Running      bool   `json:"running"`
	TotalBytes   int64  `json:"total_bytes"`
	ReadBytes    int64  `json:"read_bytes"`
	LeftBytes    int64  `json:"left_bytes"`
	TotalEntries int64  `json:"total_entries"`
	ReadEntries  int64  `json:"read_entries"`
	// Percent goes from 0 to 100. It is 100 only when the sync is done, and never goes back within
	// a sync.
	Percent        float64    `json:"percent"`
	BytesPerSecond float64    `json:"bytes_per_second"`
	LeftSeconds    float64    `json:"left_seconds"`
	Started        time.Time  `json:"started"`
	LastIO         *time.Time `json:"last_io"`
	Error          string     `json:"error"` // of the last attempt that failed
}

// ReplicaReport is one replica as its primary sees it. For a replica that is not linked it is not
// known how far it is behind.
type ReplicaReport struct {
	ID         string  `json:"id"`
	StoreID    string  `json:"store_id"`
	InSync     bool    `json:"in_sync"`
	Linked     bool    `json:"linked"`
	LSN        int64   `json:"lsn"`
	LagRecords int64   `json:"lag_records"`
	LagBytes   int64   `json:"lag_bytes"`
	LagSeconds float64 `json:"lag_seconds"` // since its last acknowledgement, if it is behind
	// IndexAwaited says that a hand-over or split would wait for its key index.
	IndexAwaited bool `json:"index_awaited"`
	// Sidelined is why it is kept out of the in-sync set: an ailment, "far", or "".
	Sidelined       string  `json:"sidelined"`
	DistanceSeconds float64 `json:"distance_seconds"` // the shortest round trip to its host
	Far             bool    `json:"far"`              // every write waits for that distance
}

// StoreReport describes the data that the node holds.
type StoreReport struct {
	Keys             int64   `json:"keys"`
	Tombstones       int64   `json:"tombstones"`
	LiveBytes        int64   `json:"live_bytes"`
	MemoryBytes      int64   `json:"memory_bytes"` // with Dir: of the live entries on the disk
	LogBytes         int64   `json:"log_bytes"`
	DiskFreeBytes    int64   `json:"disk_free_bytes"` // on the disk of Dir; 0 in memory
	DiskBytes        int64   `json:"disk_bytes"`      // that Dir takes
	DiskFull         bool    `json:"disk_full"`       // so little is free that writes are refused
	WrittenBytes     int64   `json:"written_bytes"`   // since the node was opened
	MovedBytes       int64   `json:"moved_bytes"`     // by the cleaner in memory, since then
	Evicted          int64   `json:"evicted"`         // entries, as primary, since then
	ExpiryLagSeconds float64 `json:"expiry_lag_seconds"`
	// CacheBytes is the memory of the node's cache of entries. It is missing if that is empty.
	CacheBytes int64 `json:"cache_bytes,omitempty"`
	// KeyID names the encryption key, or is "none". It is missing in memory.
	KeyID string `json:"key_id,omitempty"`
	// InstallPauseSeconds is how long readers had to wait at the last switch to a synced store.
	InstallPauseSeconds float64 `json:"install_pause_seconds"`
	// WriteRate is the rate to which writers are slowed down. 0 means that they are not slowed
	// down.
	WriteRate int64 `json:"write_bytes_per_second"`
}

// IndexReport is the state of the key index, and the progress of its build: see kv.IndexStatus.
type IndexReport struct {
	State     string  `json:"state"`      // "none", "building" or "ready"
	DoneKeys  int64   `json:"done_keys"`  // 0 outside a build
	TotalKeys int64   `json:"total_keys"` // an estimate; 0 outside a build
	Percent   float64 `json:"percent"`    // 100 if the index is ready, and only then
}

// TransactionReport counts transactions, and shows those that hold keys: see kv.TransactionStatus.
type TransactionReport struct {
	// These count the calls on the node, since it was opened.
	Calls     uint64 `json:"calls"`
	Conflicts uint64 `json:"conflicts"`
	Retries   uint64 `json:"retries"`

	// These are what the node has now, as a primary.
	Runs                int     `json:"runs"`
	Intents             int     `json:"intents"`
	Decisions           int     `json:"decisions"`
	OldestIntentSeconds float64 `json:"oldest_intent_seconds"` // 0 without intents
	OldestIntentHome    int     `json:"oldest_intent_home"`    // a slot; -1 without intents
}

// ArchiveReport is the state of a continuous backup: see kv.ArchiveStatus.
type ArchiveReport struct {
	Name             string     `json:"name"`
	LastCut          *time.Time `json:"last_cut"`
	AgeSeconds       float64    `json:"age_seconds"`
	WarnAfterSeconds float64    `json:"warn_after_seconds"`
	Holder           string     `json:"holder"`
	Failure          string     `json:"failure"`
	Trouble          string     `json:"trouble"`
	Checked          *time.Time `json:"checked"`
	Drilled          *time.Time `json:"drilled"`
	Oldest           *time.Time `json:"oldest"`
	Lost             int64      `json:"lost"`
}

// CounterReport counts events since the node was opened.
type CounterReport struct {
	// SyncsLog, SyncsDelta and SyncsFull count the rounds of syncs that the node answered as
	// primary, by what the shard that needed most got.
	SyncsLog      uint64 `json:"syncs_log"`
	SyncsDelta    uint64 `json:"syncs_delta"`
	SyncsFull     uint64 `json:"syncs_full"`
	SyncsDone     uint64 `json:"syncs_done"` // attempts as replica
	SyncsFailed   uint64 `json:"syncs_failed"`
	DroppedTail   uint64 `json:"dropped_tail"` // records that a failover had dropped
	StaleMessages uint64 `json:"stale_messages"`
	StaleEvents   uint64 `json:"stale_events"`
	Transitions   uint64 `json:"transitions"`
}

// ViewReport is the cluster's configuration as the node knows it.
type ViewReport struct {
	Version      uint64            `json:"version"`
	Level        uint32            `json:"level"` // feature level
	Groups       []ViewGroupReport `json:"groups"`
	Nodes        []ViewNodeReport  `json:"nodes"`
	UnownedSlots int               `json:"unowned_slots"` // slots that no group holds
	// Placement is null unless hosts place the copies, as those of package kvhost do.
	Placement *PlacementReport `json:"placement"`
}

// ViewGroupReport is a group of the view.
type ViewGroupReport struct {
	ID         string             `json:"id"`
	Name       string             `json:"name"`
	Epoch      uint64             `json:"epoch"`
	Primary    string             `json:"primary"` // "" if there is none
	Slots      int                `json:"slots"`
	SlotRanges string             `json:"slot_ranges"`
	Transition string             `json:"transition"` // "none", "failover" or "handover"
	Members    []ViewMemberReport `json:"members"`
}

// ViewMemberReport is a member of a group. The primary is a member too.
type ViewMemberReport struct {
	ID        string `json:"id"`
	InSync    bool   `json:"in_sync"`
	Joining   bool   `json:"joining"`   // has not caught up yet
	Restarted bool   `json:"restarted"` // came back with another store, and has not caught up since
	Unsure    bool   `json:"unsure"`    // restarted, and may still have most of its data
	// Trouble is the ailment that it finds in itself, and Sidelined why its primary keeps it out of
	// the in-sync set. Declines says that it does not want to lead. See cluster.Health.
	Trouble   string `json:"trouble"`
	Sidelined string `json:"sidelined"`
	Declines  bool   `json:"declines"`
}

// ViewNodeReport is a node that the view lists. The view does not tell whether the node runs.
type ViewNodeReport struct {
	ID    string `json:"id"`
	Addr  string `json:"addr"`
	Kind  string `json:"kind"`  // "memory" or "disk"
	Group string `json:"group"` // ID of the group that it is a member of; "" if none
	Role  string `json:"role"`  // in that group: "primary", "replica" or "none"
}

// TransitionReport is one step of the node's machine.
type TransitionReport struct {
	At        time.Time `json:"at"`
	From      string    `json:"from"`
	FromPhase string    `json:"from_phase"`
	To        string    `json:"to"`
	ToPhase   string    `json:"to_phase"`
	Event     string    `json:"event"`
	Cause     string    `json:"cause"` // the error behind the event; "" if nothing went wrong
	Attempt   uint64    `json:"attempt"`
	Epoch     uint64    `json:"epoch"`
	Missing   uint64    `json:"missing"` // transitions just before this one that were not observed
}
