package report

import "time"

// ClusterReport is the state of a whole cluster, by the answers of its nodes and voters. It follows
// the conventions of Report. Texts may hold any character that an ID or an error holds.
type ClusterReport struct {
	Format  int       `json:"format"`
	At      time.Time `json:"at"`
	Cluster string    `json:"cluster"` // the transport's ClusterID
	By      string    `json:"by"`      // the node that has asked the others
	// Verdict is that of the worst problem. Without one it is VerdictBusy while there is work.
	Verdict Verdict `json:"verdict"`
	Text    string  `json:"text"` // for people: whether reads and writes work

	// Serving means that all slots take reads and writes. Each of the next three includes the one
	// before it.
	Serving bool `json:"serving"`
	// InSync means that every member of a group is in sync and linked to its primary, and that
	// every voter votes. A rolling restart may go on to the next process. A member counts too if it
	// follows, and is sidelined only for its distance.
	InSync bool `json:"in_sync"`
	// Healthy means that the other nodes answer too, that the parts of all hosts run, and that no
	// problem has VerdictAct.
	Healthy bool `json:"healthy"`
	// Settled means that no work is under way or planned.
	Settled bool `json:"settled"`

	Problems []Problem      `json:"problems"` // the worst first
	Slots    ClusterSlots   `json:"slots"`
	Groups   []ClusterGroup `json:"groups"` // ordered by their first slot
	Nodes    []ClusterNode  `json:"nodes"`  // ordered by ID
	Quorum   *ClusterQuorum `json:"quorum"` // null: the coordinator has no voters
	Work     []ClusterWork  `json:"work"`
	Events   []ClusterEvent `json:"events"` // the newest first

	View  uint64 `json:"view"`  // version
	Level uint32 `json:"level"` // feature level
	// Placement is null unless hosts place the copies, as those of package kvhost do.
	Placement *PlacementReport `json:"placement"`
	// Transactions adds up those of Nodes, and has the oldest intent of all. It is null if no node
	// has told of them.
	Transactions *TransactionReport `json:"transactions"`
	// Archive is null unless a node that answers knows of a continuous backup.
	Archive *ArchiveReport `json:"archive"`
	// Notices is missing if there are none.
	Notices []Notice `json:"notices,omitempty"`
	// Migrations has those that a running program declares, that are under way, or that a running
	// program has outdated. It is missing if there are none.
	Migrations []Migration `json:"migrations,omitempty"`

	// CopiesText and BackupText go with Text. They tell people how many copies the data has, and
	// how old the last good backup is, or that there is none. Hosts of v0.7 send neither.
	CopiesText string `json:"copies_text"`
	BackupText string `json:"backup_text"`
	// Standalone means that the only node can have no replica, as on a host that runs alone.
	Standalone bool `json:"standalone"`
}

// Migration is a data migration of a table: see kvtable.NewMigration.
type Migration struct {
	Table string `json:"table"`
	// Name is "Expires.N" for the one that applies the table's Options.ExpiresVersion N.
	Name string `json:"name"`
	// State is "waiting", "running", "failing", "stalled" or "done".
	State string `json:"state"`
	// WaitsFor is "program", "migration", "declaration", "decision" or "level" while it is waiting.
	WaitsFor string `json:"waits_for"`
	// Behind is the migration that it waits for, as TABLE/NAME.
	Behind string `json:"behind"`
	// Hosts run the programs that it waits for. If it is done, they run programs that do not name
	// it. In other states it has the host that has last worked on it, if that is known.
	Hosts []string `json:"hosts"`

	Records     int64   `json:"records"`      // that it has passed
	Percent     float64 `json:"percent"`      // from 0 to 100, or -1 if that is not known
	LeftSeconds float64 `json:"left_seconds"` // of work, or -1 if that is not known
	// Undecided counts the records that wait for `kvctl migration repeat` or `accept`.
	Undecided int64 `json:"undecided"`

	// These may hold users' data, so only the report of kvctl has them.
	Error string `json:"error"` // of its last try
	// Record is the key of the record that has caused Error, or of an undecided one.
	Record string `json:"record"`
}

// Notice is something that an operator should know, and may have chosen. Unlike a Problem, it
// changes no verdict.
type Notice struct {
	// Kind is "unprotected" (see transport.Stats.Unprotected), "starved" (see kv.Status.Starved),
	// "distance", "far", "declines", "index_build", "table_check", "table_repaired",
	// "table_lengthened", "migration" or "migration_held". docs/tasks/troubleshooting.md explains
	// them.
	Kind  string   `json:"kind"`
	Text  string   `json:"text"`
	Nodes []string `json:"nodes"` // that it is about
}

// Problem is something that is wrong with a cluster. Kind and Verdict are for programs. The texts
// are for people, and may change.
type Problem struct {
	Kind    string   `json:"kind"`    // such as "dead_slots"; docs/tasks/troubleshooting.md lists all
	Verdict Verdict  `json:"verdict"` // VerdictWatch or VerdictAct
	Text    string   `json:"text"`
	Remedy  string   `json:"remedy"`
	Command string   `json:"command"` // to which Remedy leads, quoted for a shell
	Nodes   []string `json:"nodes"`   // the nodes or voters that it is about
}

// ClusterSlots counts slots. The other numbers add up to Total.
type ClusterSlots struct {
	Total    int `json:"total"`
	Served   int `json:"served"`    // their primary says that it takes reads and writes
	ReadOnly int `json:"read_only"` // it refuses or holds writes
	Dead     int `json:"dead"`      // it serves nothing or does not answer, or there is none
	Unowned  int `json:"unowned"`   // no group holds them
}

// ClusterGroup is a group of a ClusterReport.
type ClusterGroup struct {
	ID         string   `json:"id"`
	Name       string   `json:"name"`
	Verdict    Verdict  `json:"verdict"`
	State      string   `json:"state"` // "served", "read-only" or "dead": of its worst slots
	Epoch      uint64   `json:"epoch"`
	Primary    string   `json:"primary"`
	Slots      int      `json:"slots"`
	Served     int      `json:"served"`      // of its slots
	SlotRanges string   `json:"slot_ranges"` // "0-5460,10923"
	Transition string   `json:"transition"`  // "none", "failover" or "handover"
	Members    []string `json:"members"`     // IDs in ClusterReport.Nodes, the primary first
	Copies     int      `json:"copies"`      // members that answer and are in sync
	Keys       int64    `json:"keys"`        // as the primary counts them
	Bytes      int64    `json:"bytes"`
	// BestCopy is set while no member in sync is there to take over. It names the running member
	// with the latest data, from which a forced failover loses least.
	BestCopy string `json:"best_copy,omitempty"`
}

// ClusterNode is a node of a ClusterReport.
type ClusterNode struct {
	ID      string  `json:"id"`
	Host    string  `json:"host"` // "a" for the nodes "a" and "a#2"
	Addr    string  `json:"addr"`
	URL     string  `json:"url"`  // its Options.StatusURL: http or https
	Kind    string  `json:"kind"` // "memory" or "disk"
	Verdict Verdict `json:"verdict"`
	// Text is its condition in a few words: "in sync", "syncing 42 %", "no answer", "forwards".
	Text    string `json:"text"`
	Answers bool   `json:"answers"`
	Error   string `json:"error"` // why it does not answer, or what has failed there

	State string     `json:"state"` // "Following"
	Since *time.Time `json:"since"`
	Group string     `json:"group"` // ID of the group that it is a member of
	Role  string     `json:"role"`  // in that group: "primary", "replica" or "none"
	// InSync says that the view counts it among those that may be promoted. It may be dead.
	InSync bool `json:"in_sync"`
	// Holds is the group whose data its store holds, up to Epoch and LSN.
	Holds      string  `json:"holds"`
	Epoch      int64   `json:"epoch"`
	LSN        int64   `json:"lsn"`
	LagRecords int64   `json:"lag_records"` // of a replica, as its primary sees it; -1 in a sync
	LagBytes   int64   `json:"lag_bytes"`
	LagSeconds float64 `json:"lag_seconds"`

	Keys          int64      `json:"keys"`
	Bytes         int64      `json:"bytes"`           // of live entries
	DiskBytes     int64      `json:"disk_bytes"`      // that its directory takes; -1 in memory
	DiskFreeBytes int64      `json:"disk_free_bytes"` // -1 in memory
	DiskFull      bool       `json:"disk_full"`
	CertExpires   *time.Time `json:"cert_expires"`
	MaxLevel      int        `json:"max_level"` // the highest feature level that it knows

	// KeyID names its encryption key, or is "none". It is missing in memory, or if it is not known.
	KeyID string `json:"key_id,omitempty"`

	// Index is the state of its key index: "none", "building" or "ready". Work has the progress.
	Index string `json:"index"`

	SchedulingDelaySeconds float64 `json:"scheduling_delay_seconds"` // see kv.Status

	// Ailment is what is wrong with it, as in SickReport, or "". Sidelined is why its primary keeps
	// it out of the in-sync set: an ailment, "far", or "".
	Ailment         string  `json:"ailment"`
	Sidelined       string  `json:"sidelined"`
	Declines        bool    `json:"declines"`         // it does not want to lead
	DistanceSeconds float64 `json:"distance_seconds"` // of a replica, from its primary

	// Transactions is null if it does not answer, or its release has none.
	Transactions *TransactionReport `json:"transactions"`
}

// ClusterQuorum describes the voters.
type ClusterQuorum struct {
	Leader        string         `json:"leader"` // "": there is no quorum
	Term          uint64         `json:"term"`
	LeaderChanges uint64         `json:"leader_changes"` // that ClusterReport.By has seen
	Voting        int            `json:"voting"`
	Needed        int            `json:"needed"` // for a majority
	Voters        []ClusterVoter `json:"voters"` // ordered by ID
}

// ClusterVoter is one voter. It need not run a node.
type ClusterVoter struct {
	ID   string `json:"id"`
	Addr string `json:"addr"`
	// Text is its condition in a few words: "leader", "votes", "no answer", "lost its disk".
	Text    string `json:"text"`
	Answers bool   `json:"answers"`
	Votes   bool   `json:"votes"`
	LogEnd  int64  `json:"log_end"`
	Error   string `json:"error"`
}

// ClusterWork is something that is under way, and ends by itself.
type ClusterWork struct {
	// Kind is "sync", "index", "move", "split", "drain", "handover", "failover", "voter", "plan" or
	// "parts".
	Kind        string  `json:"kind"`
	Text        string  `json:"text"`
	Group       string  `json:"group"`
	Node        string  `json:"node"`
	Percent     float64 `json:"percent"` // from 0 to 100
	LeftSeconds float64 `json:"left_seconds"`
}

// ClusterEvent is a change of primary that a running node remembers.
type ClusterEvent struct {
	At    time.Time `json:"at"`
	Kind  string    `json:"kind"` // "failover" or "handover"
	Text  string    `json:"text"` // "n3 died, n1 took over in 1.1 s"
	Group string    `json:"group"`
	From  string    `json:"from"`
	To    string    `json:"to"`
	// Seconds is the time from the last sign of the old primary until the new one served.
	Seconds float64 `json:"seconds"`
}
