package replica

// Role is a node's role in its group.
type Role uint8

const (
	// RoleNone: the node belongs to no group, or does not know yet.
	RoleNone Role = iota
	// RoleReplica: the node follows a primary, or tries to.
	RoleReplica
	// RolePrimary: the view names the node as primary. Reads and Writes tell whether it may serve.
	RolePrimary
)

// ReadPermission tells which reads a node may answer. Each value includes those below it.
type ReadPermission uint8

const (
	// ReadNone: none.
	ReadNone ReadPermission = iota
	// ReadLocal: reads of whatever the store holds, if the caller explicitly asks for earlier,
	// local data.
	ReadLocal
	// ReadStale: reads of a consistent prefix of the group's history, within the limits that the
	// reader sets.
	ReadStale
	// ReadAll: linearizable reads too, while the lease lasts.
	ReadAll
)

// WritePermission tells whether a node accepts writes.
type WritePermission uint8

const (
	// WriteNone: the node refuses writes, or forwards them to the node that accepts them.
	WriteNone WritePermission = iota
	// WriteHeld: writes wait for the end of a hand-over.
	WriteHeld
	// WriteAll: the node accepts writes, while the lease lasts.
	WriteAll
)

// DeadlineKind names the time limit of a row. The driver chooses its length.
type DeadlineKind uint8

const (
	// NoDeadline: the node can rest in this row.
	NoDeadline DeadlineKind = iota
	// OpenDeadline: from the start until the store is open and the view is known.
	OpenDeadline
	// ConnectDeadline: from the start of an attempt until the primary has answered its offer.
	ConnectDeadline
	// ReceiveDeadline: while no byte of a shard arrives. Progress postpones it.
	ReceiveDeadline
	// CatchUpDeadline: while no record of the log arrives. Progress postpones it.
	CatchUpDeadline
	// InstallDeadline: while the disk takes no work of an install. Progress postpones it.
	InstallDeadline
	// RetryDeadline: from a failed attempt until the next one, with backoff and jitter.
	RetryDeadline
	// DrainDeadline: from the beginning of a hand-over until it is decided.
	DrainDeadline

	numDeadlines
)

// Info is the content of a row in the table of states. None of it is stored anywhere else.
type Info struct {
	Role       Role
	Recovering bool // has no base of its group's history yet, and tries to get one
	Reads      ReadPermission
	Writes     WritePermission
	Deadline   DeadlineKind // NoDeadline only if Rests
	Rests      bool         // may last for ever: the node waits for nothing that must come
	Owner      string       // who or what ends this state
	Doc        string       // one line for people
}

// Info returns what the state means. Joining and Resyncing have phases with deadlines of their own.
// For them Info returns what all phases have in common, with NoDeadline, and the attempt as Owner.
// See Machine.Info for a single phase. For a value that is no state, Info returns the zero Info,
// which permits nothing.
func (s State) Info() Info {
	var first *line
	for i := range lines {
		if lines[i].State != s {
			continue
		}
		if lines[i].Phase == NoPhase {
			return lines[i].Info
		}
		first = &lines[i]
		break
	}
	if first == nil {
		return Info{}
	}
	info := first.Info
	info.Deadline = NoDeadline
	info.Owner = "the attempt"
	info.Doc = stateDoc[s]
	return info
}

// Info returns what the machine's state and phase mean. If they do not belong together, it returns
// the zero Info, which permits nothing.
func (m Machine) Info() Info {
	for i := range lines {
		if lines[i].Row == m.Row() {
			return lines[i].Info
		}
	}
	return Info{}
}

// stateDoc describes the states that have phases.
var stateDoc = map[State]string{
	Joining: "the replica has no copy of its group's data yet, and tries to get one; any " +
		"earlier data is untouched",
	Resyncing: "the replica is connected and catching up; it serves stale reads from its old " +
		"data until the new data is installed",
}

// line is a row of the table of states.
type line struct {
	Row
	Info
	// leave lists the actions that it takes to leave the row for good: they end the attempt or the
	// term that belongs to it. Entries of the table of events refer to them as "leave".
	leave []ActionKind
}

// lines is the table of states, in the order of the constants of rows.
var lines = [numRows]line{
	{Row{Opening, NoPhase}, Info{RoleNone, false, ReadNone, WriteNone, OpenDeadline, false, "the opener",
		"the node is opening its store, and does not know the view yet"}, nil},
	{Row{Unassigned, NoPhase}, Info{RoleNone, false, ReadLocal, WriteNone, NoDeadline, true, "the view",
		"the node belongs to no group, but may still hold earlier data"}, nil},

	{Row{Joining, Connecting}, Info{RoleReplica, true, ReadLocal, WriteNone, ConnectDeadline, false, "the attempt",
		"the replica dials the primary, describes the data that it has, and waits for the " +
			"answer"}, stopAttempt},
	{Row{Joining, Receiving}, Info{RoleReplica, true, ReadLocal, WriteNone, ReceiveDeadline, false, "the attempt",
		"the replica receives shards into the staging store"}, stopAttempt},
	{Row{Joining, CatchingUp}, Info{RoleReplica, true, ReadLocal, WriteNone, CatchUpDeadline, false, "the attempt",
		"the replica replays the primary's log into the staging store"}, stopAttempt},
	{Row{Joining, Installing}, Info{RoleReplica, true, ReadLocal, WriteNone, InstallDeadline, false, "the installer",
		"the staging store is replacing the base; this step is never cancelled " +
			"halfway"}, stopAttempt},
	{Row{Joining, Waiting}, Info{RoleReplica, true, ReadLocal, WriteNone, RetryDeadline, false, "the driver",
		"the replica waits before its next attempt, and keeps the finished part of the staging " +
			"store"}, nil},

	{Row{Following, NoPhase}, Info{RoleReplica, false, ReadStale, WriteNone, NoDeadline, true, "the attempt",
		"the replica has caught up with the primary"}, stopAttempt},

	{Row{Resyncing, Connecting}, Info{RoleReplica, false, ReadStale, WriteNone, ConnectDeadline, false, "the attempt",
		"the replica describes its data to the primary, and waits for the answer"}, stopAttempt},
	{Row{Resyncing, Receiving}, Info{RoleReplica, false, ReadStale, WriteNone, ReceiveDeadline, false, "the attempt",
		"the replica receives shards into the staging store; the base is untouched"}, stopAttempt},
	{Row{Resyncing, CatchingUp}, Info{RoleReplica, false, ReadStale, WriteNone, CatchUpDeadline, false, "the attempt",
		"the replica replays the primary's log into the staging store, or directly into the base " +
			"if the primary sends no shards"}, stopAttempt},
	{Row{Resyncing, Installing}, Info{RoleReplica, false, ReadStale, WriteNone, InstallDeadline, false, "the installer",
		"the staging store is replacing the base; this step is never cancelled " +
			"halfway"}, stopAttempt},

	{Row{Stale, NoPhase}, Info{RoleReplica, false, ReadStale, WriteNone, NoDeadline, true, "the link",
		"the replica has the group's data but no link to the primary; it keeps dialling, with " +
			"backoff and jitter"}, stopAttempt},

	{Row{Fenced, NoPhase}, Info{RolePrimary, false, ReadStale, WriteNone, NoDeadline, true, "the lease keeper",
		"the view names the node as primary, but the node has no lease, so it serves no writes " +
			"and no linearizable reads"}, endReign},
	{Row{Primary, NoPhase}, Info{RolePrimary, false, ReadAll, WriteAll, NoDeadline, true, "the lease keeper",
		"the node is the primary, and has a lease"}, endReign},
	{Row{Draining, NoPhase}, Info{RolePrimary, false, ReadAll, WriteHeld, DrainDeadline, false, "the hand-over",
		"the node is the primary, and makes new writes wait while it hands over its " +
			"role"}, endReign},

	{Row{Failed, NoPhase}, Info{RoleNone, false, ReadNone, WriteNone, NoDeadline, true, "its host, or the operator",
		"the storage has failed; the node has recorded the reason and released any lease; only " +
			"the events Reopened, Reset and Close end this state"}, nil},
	{Row{Closed, NoPhase}, Info{RoleNone, false, ReadNone, WriteNone, NoDeadline, true, "nobody",
		"the node is closed, and stays closed"}, nil},
}

var (
	stopAttempt = []ActionKind{StopAttempt}
	endReign    = []ActionKind{FenceReign, CloseReign, ReleaseLease}
)
