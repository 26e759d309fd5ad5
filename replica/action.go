package replica

// ActionKind is the kind of an Action, which the driver carries out after a step of the machine.
// The driver carries out actions in the given order, each to its end, before the next event.
type ActionKind uint8

const (
	// StopAttempt ends the goroutines, streams and timers of Action.Attempt, and waits for them.
	// Its staging store is parked, so that the next attempt for the same group can continue with
	// it.
	StopAttempt ActionKind = iota
	// DropStaging deletes a parked staging store.
	DropStaging
	// StartAttempt starts Action.Attempt, which dials once (Joining, Resyncing).
	StartAttempt
	// StartLink starts Action.Attempt, which dials until the primary accepts (Stale), and then
	// continues as an attempt.
	StartLink
	// Install makes the staging store of Action.Attempt the node's base, and reports Installed or
	// AttemptFailed.
	Install
	// OpenReign lets the node serve as primary of the machine's epoch. If the node served in that
	// epoch before it was fenced, it continues.
	OpenReign
	// HoldWrites makes new writes wait.
	HoldWrites
	// ResumeWrites lets the waiting writes continue.
	ResumeWrites
	// FenceReign refuses writes and linearizable reads from here on, and ends those that are
	// waiting. Their outcome is unconfirmed.
	FenceReign
	// CloseReign ends the term for good. It also drops the links of replicas.
	CloseReign
	// ReleaseLease releases the lease.
	ReleaseLease
	// DropData deletes the node's data: it resets the store.
	DropData
	// CountStale counts an event that was dropped because it belongs to another attempt, epoch or
	// view.
	CountStale
	// StartAnew forgets what the node knew beside its store, as a restart would: its log, and that
	// it has led or caught up. The node takes over the identity of the reopened store.
	StartAnew

	numActions
)

// Action is one step for the driver to carry out.
type Action struct {
	Kind    ActionKind
	Attempt Attempt
}
