package replica

// Verdict is what an entry of the table of events decides.
type Verdict uint8

const (
	// Go: the event takes effect. The machine moves, or changes in place, and the actions are to be
	// carried out.
	Go Verdict = iota
	// Ignore: nothing changes, and nothing is wrong.
	Ignore
	// Refuse: nothing changes, and the caller gets an error that matches ErrRefused.
	Refuse
	// Defer: nothing changes, and the event is to be presented again when the phase has ended
	// (ErrDeferred).
	Defer
)

// when is the condition of an entry. All parts of it must hold.
type when uint8

const (
	always    when = 0
	withBase  when = 1 << iota // according to the event, the store is a base of the group's history
	sameGroup                  // the event's group is the machine's
	sameReign                  // and so is its epoch
)

// set lists other changes of the machine than its state and phase.
type set uint8

const (
	nothing set = 0
	// newAttempt adds 1 to Attempt, after the actions of leaving and before those of starting.
	newAttempt set = 1 << iota
	takeReign      // Group and Epoch are the event's
	dropReign      // Group and Epoch are zero
	giveUp         // GaveUp is raised to the event's View
)

// leave stands, in a list of actions, for those that it takes to leave the current row for good
// (line.leave): StopAttempt where an attempt runs, and FenceReign, CloseReign and ReleaseLease
// where a term may be open.
const leave = numActions

// do is a list of actions.
type do []ActionKind

// entry tells what an event does in some rows. Of the entries of an event, the first one applies
// whose rows contain the current one and whose condition is true.
type entry struct {
	on   rows
	when when
	then Verdict
	to   rows // the new row, as a set of one; empty: stay
	set  set
	do   do
	why  string
}

// goes returns an entry that changes the machine. The other functions return entries that ignore,
// refuse or defer.
func goes(on rows, w when, to rows, s set, d do, why string) entry {
	return entry{on, w, Go, to, s, d, why}
}
func ignores(on rows, w when, why string) entry {
	return entry{on: on, when: w, then: Ignore, why: why}
}
func refuses(on rows, why string) entry { return entry{on: on, then: Refuse, why: why} }
func defers(on rows, why string) entry  { return entry{on: on, then: Defer, why: why} }

// table defines what every event does in every row. Nothing else changes a machine. Under each
// event, each row has exactly one unconditional entry, which is the last one for that row. A test
// checks that. Stale events do not get here (see freshness).
var table = [numEvents][]entry{
	Opened: {
		goes(opening, always, unassigned, nothing, nil,
			"the store is open; next, the node compares its state with the view"),
		ignores(every&^opening, always,
			"the store is already open, or the deadline for opening it has passed"),
	},
	Deadline: {
		goes(opening, always, unassigned, nothing, nil,
			"the view is still unknown; the node compares its state with the view when the view "+
				"arrives"),
		goes(joining&^joinWaiting, always, joinWaiting, nothing, do{leave},
			"the attempt has made no progress; the staged data is kept for the next attempt"),
		goes(joinWaiting, always, joinConnecting, newAttempt, do{StartAttempt},
			"the pause is over, so the replica tries again"),
		goes(resyncing, always, stale, newAttempt, do{leave, StartLink},
			"the attempt has made no progress; the base is unchanged"),
		goes(installing, always, failed, nothing, do{leave},
			"an install without progress counts as a storage fault; the staged data is left "+
				"for the next Open"),
		goes(draining, always, fenced, nothing, do{FenceReign},
			"the coordinator may still complete the hand-over, so the node serves again only "+
				"after the hand-over is cancelled"),
		refuses(following|unassigned|stale|fenced|primary|stopped, "a state that rests has no deadline"),
	},

	Follow: {
		defers(opening, "the store is not open yet"),
		defers(installing, "the install is not cancelled in the middle"),
		goes(unassigned, withBase, stale, newAttempt|takeReign, do{StartLink},
			"the node already has a base, so it only needs to connect to the primary"),
		goes(unassigned, always, joinConnecting, newAttempt|takeReign, do{StartAttempt},
			"the node needs a base; its earlier data stays untouched until the new base is "+
				"installed"),
		ignores(replicas, sameReign, "the node already follows this primary"),
		goes(replicas, sameGroup|withBase, stale, newAttempt|takeReign, do{leave, StartLink},
			"a new term has begun; the replica drops its link to the old primary, and keeps the "+
				"staged data"),
		goes(replicas, sameGroup, joinConnecting, newAttempt|takeReign, do{leave, StartAttempt},
			"a new term has begun, and the replica still has no base; it keeps the staged data"),
		goes(replicas, withBase, stale, newAttempt|takeReign, do{leave, DropStaging, StartLink},
			"the replica moves to another group, and already has a base for that group"),
		goes(replicas, always, joinConnecting, newAttempt|takeReign,
			do{leave, DropStaging, StartAttempt},
			"the replica moves to another group, so the data staged for the old group is useless"),
		goes(leaders, withBase, stale, newAttempt|takeReign, do{leave, StartLink},
			"the primary is demoted to a replica"),
		goes(leaders, always, joinConnecting, newAttempt|takeReign, do{leave, StartAttempt},
			"the primary is demoted to a replica, and has no base for the group that it must "+
				"follow"),
		ignores(stopped, always, "a failed or closed node cannot be a replica"),
	},
	Lead: {
		defers(opening, "the store is not open yet"),
		defers(installing, "the install is not cancelled in the middle"),
		goes(unassigned, always, fenced, takeReign, nil,
			"the node becomes primary, and starts to serve when it gets a lease"),
		goes(replicas, always, fenced, takeReign, do{leave, DropStaging},
			"the replica is promoted to primary, with the base that it already has"),
		ignores(leaders, sameReign, "the node is already the primary of this epoch"),
		goes(leaders, always, fenced, takeReign, do{FenceReign, CloseReign},
			"the node stays primary, but in a new term"),
		ignores(stopped, always, "a failed or closed node cannot be a primary"),
	},
	Unlisted: {
		defers(opening, "the store is not open yet"),
		defers(installing, "the install is not cancelled in the middle"),
		ignores(unassigned, always, "the node already belongs to no group"),
		goes(replicas, always, unassigned, dropReign, do{leave, DropStaging},
			"the cluster has removed the node, or the view lists a different store under the "+
				"node's ID"),
		goes(leaders, always, unassigned, dropReign, do{leave},
			"the cluster has removed the node, or the view lists a different store under the "+
				"node's ID"),
		ignores(stopped, always, "a failed or closed node already belongs to no group"),
	},
	Sealed: {
		defers(opening, "the store is not open yet"),
		defers(installing, "an install is never interrupted; the node seals when it has ended"),
		ignores(unassigned, always,
			"the node has no group; it checks for a failover when it gets a group"),
		ignores(replicas|leaders, sameReign, "the node is already sealed for this failover"),
		goes(based, always, stale, newAttempt|takeReign, do{leave, StartLink},
			"the replica drops its link, and dials again with the new epoch; the old primary "+
				"refuses that epoch"),
		goes(joining, always, joinWaiting, newAttempt|takeReign, do{leave},
			"the replica drops its link from the old epoch, but keeps the staged data"),
		goes(leaders, always, fenced, takeReign, do{leave},
			"the primary's term is over, no matter which member is promoted"),
		ignores(stopped, always,
			"a failed or closed node does not change its state for a failover"),
	},
	HandOverBegun: {
		defers(opening, "the store is not open yet"),
		goes(primary, always, draining, nothing, do{HoldWrites},
			"new writes wait until the successor has the whole log"),
		ignores(every&^(opening|primary), always,
			"the event matters only to a primary that is serving"),
	},
	HandOverCancelled: {
		defers(opening, "the store is not open yet"),
		goes(draining, always, primary, nothing, do{ResumeWrites},
			"the coordinator will now refuse to promote the successor, so the node can safely "+
				"accept writes again"),
		ignores(every&^(opening|draining), always,
			"a Fenced primary must wait for a lease; in the other states, no writes are being "+
				"held"),
	},

	LeaseGranted: {
		goes(fenced, always, primary, nothing, do{OpenReign},
			"the node has a lease, so it may serve"),
		ignores(every&^fenced, always, "the node is already serving, or is not a primary"),
	},
	LeaseLost: {
		goes(primary|draining, always, fenced, nothing, do{FenceReign},
			"the node must not serve until it has a new lease"),
		ignores(every&^(primary|draining), always, "the node is not serving anyway"),
	},

	LinkUp: {
		goes(stale, always, resyncConnecting, nothing, nil,
			"the primary has accepted the link, and the attempt that dialled now goes on to sync"),
		ignores(connecting, always, "the replica moves on only when the primary answers its offer"),
		ignores(idle, always, "the attempt has ended"),
		refuses(efforts&^(stale|connecting), "the link is up already"),
	},
	AnsweredStaged: {
		goes(joinConnecting, always, joinReceiving, nothing, nil, "the primary will send shards"),
		goes(resyncConnecting, always, resyncReceiving, nothing, nil,
			"the primary will send shards; the base is untouched"),
		ignores(idle, always, "the attempt has ended"),
		refuses(efforts&^connecting, "no answer is being waited for"),
	},
	AnsweredLog: {
		goes(joinConnecting, always, joinCatchingUp, nothing, nil,
			"the staged data only needs the log to be complete"),
		goes(resyncConnecting, always, resyncCatchingUp, nothing, nil,
			"the replica needs only the log to catch up"),
		ignores(idle, always, "the attempt has ended"),
		refuses(efforts&^connecting, "no answer is being waited for"),
	},
	Received: {
		goes(joinReceiving, always, joinCatchingUp, nothing, nil,
			"all shards have arrived; next, the replica replays the log"),
		goes(resyncReceiving, always, resyncCatchingUp, nothing, nil,
			"all shards have arrived; next, the replica replays the log into the staging store"),
		ignores(idle, always, "the attempt has ended"),
		refuses(efforts&^receiving, "no shard is being received"),
	},
	Refetch: {
		goes(joinCatchingUp, always, joinReceiving, nothing, nil,
			"the primary will send another delta"),
		goes(resyncCatchingUp, always, resyncReceiving, nothing, nil,
			"the primary will send another delta"),
		ignores(idle, always, "the attempt has ended"),
		refuses(efforts&^catchingUp, "the log is not being replayed"),
	},
	CaughtUp: {
		goes(joinCatchingUp, always, joinInstalling, nothing, do{Install},
			"the staging store now holds a consistent prefix of the log, so it can replace the "+
				"base"),
		goes(resyncCatchingUp, always, resyncInstalling, nothing, do{Install},
			"the staging store now holds a consistent prefix of the log, so it can replace the "+
				"base"),
		ignores(idle, always, "the attempt has ended"),
		refuses(efforts&^catchingUp,
			"the staged data is consistent only after the log has been replayed onto it"),
	},
	InStep: {
		goes(resyncCatchingUp, always, following, nothing, nil,
			"the replica has caught up by applying the log directly to its base"),
		ignores(following, always, "the replica has already caught up"),
		ignores(idle, always, "the attempt has ended"),
		refuses(efforts&^(resyncCatchingUp|following), "no base is being brought up to date"),
	},
	Installed: {
		goes(installing, always, following, nothing, nil, "the staging store is the base now"),
		ignores(idle, always, "the attempt has ended"),
		refuses(efforts&^installing, "nothing is being installed"),
	},
	Behind: {
		goes(following, always, resyncConnecting, newAttempt, do{leave, StartAttempt},
			"the replica asks the primary again for the data that it lacks"),
		goes(joining&^joinWaiting, always, joinWaiting, nothing, do{leave},
			"the replica will try again, and keeps the staged data"),
		goes(resyncing|stale, always, stale, newAttempt, do{leave, StartLink},
			"the replica tries again after its backoff delay"),
		ignores(idle, always, "the attempt has ended"),
		refuses(installing, "the log is not being replayed"),
	},
	AttemptFailed: {
		goes(joining&^joinWaiting|joinInstalling, always, joinWaiting, nothing, do{leave},
			"the replica will try again; the staged data is kept, and the node's earlier data is "+
				"untouched"),
		goes(based|resyncInstalling, always, stale, newAttempt, do{leave, StartLink},
			"the replica tries again; the base is unchanged"),
		ignores(idle, always, "the attempt has ended"),
	},
	LinkLost: {
		goes(joining&^joinWaiting, always, joinWaiting, nothing, do{leave},
			"the replica will try again; the staged data is kept, and the node's earlier data is "+
				"untouched"),
		goes(based, always, stale, newAttempt, do{leave, StartLink},
			"the replica dials again, and serves stale reads from its base meanwhile"),
		defers(installing, "the install needs no link; the node handles the loss afterwards"),
		ignores(idle, always, "the attempt has ended"),
	},
	PatienceOver: {
		goes(joining, always, unassigned, dropReign|giveUp, do{leave, DropStaging},
			"the node gives up joining; its earlier data is unchanged"),
		defers(joinInstalling, "the install is not cancelled in the middle"),
		ignores(every&^(joining|joinInstalling), always, "only a joining node gives up"),
	},

	Detach: {
		defers(opening, "the store is not open yet"),
		defers(installing, "the install is not cancelled in the middle"),
		goes(unassigned, always, unassigned, giveUp, nil,
			"the node will not rejoin a group on the basis of this version of the view"),
		goes(replicas, always, unassigned, dropReign|giveUp, do{leave, DropStaging},
			"the node leaves its group, and keeps its data"),
		goes(leaders, always, unassigned, dropReign|giveUp, do{leave},
			"the node leaves its group, and keeps its data"),
		refuses(failed, "the storage failed: wait until the store is reopened, or use Reset"),
		refuses(closed, "the node is closed"),
	},
	StorageFault: {
		goes(opening|unassigned, always, failed, nothing, nil, "the node cannot serve any request"),
		goes(replicas, always, failed, nothing, do{leave, DropStaging},
			"the node cannot serve any request"),
		goes(installing, always, failed, nothing, do{leave},
			"the node cannot serve any request; the staged data is left for the next Open"),
		goes(leaders, always, failed, nothing, do{leave},
			"the node cannot serve any request; another member may take over at once"),
		ignores(stopped, always,
			"the node has already failed or closed, so a further fault changes nothing"),
	},
	Reopened: {
		goes(failed, always, unassigned, dropReign, do{DropStaging, StartAnew},
			"the node starts as it would after a restart; next, it compares its state with the "+
				"view"),
		refuses(every&^failed, "only a node that has failed is reopened"),
	},
	Reset: {
		defers(opening, "the store is not open yet"),
		defers(installing, "the install is not cancelled in the middle"),
		goes(unassigned|failed, always, unassigned, dropReign|giveUp, do{DropStaging, DropData},
			"the node deletes its data, and starts empty"),
		goes(replicas, always, unassigned, dropReign|giveUp, do{leave, DropStaging, DropData},
			"the node deletes its data, and starts empty"),
		goes(leaders, always, unassigned, dropReign|giveUp, do{leave, DropData},
			"the node deletes its data, and starts empty"),
		refuses(closed, "the node is closed"),
	},
	Close: {
		goes(opening|unassigned|failed, always, closed, nothing, nil, "the node closes"),
		goes(replicas, always, closed, nothing, do{leave, DropStaging},
			"the node closes, and keeps its data"),
		goes(leaders, always, closed, nothing, do{leave},
			"the node closes, releases its lease, and keeps its data"),
		defers(installing, "the install is not cancelled in the middle; its deadline bounds the wait"),
		ignores(closed, always, "the node is already closed"),
	},
}
