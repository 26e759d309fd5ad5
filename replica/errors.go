package replica

import (
	"errors"
	"fmt"
)

// Errors of Next. Match them with errors.Is. With each of them the machine is unchanged.
var (
	// ErrStaleEvent means that the event belongs to another attempt, epoch, group, view or row than
	// the machine. It was dropped and is to be counted. Do not present it again.
	ErrStaleEvent = errors.New("stale event")
	// ErrRefused means that the event makes no sense in this state.
	ErrRefused = errors.New("refused")
	// ErrDeferred means that the event must be presented again when the phase has ended: when the
	// store is open, or the install is over. A deadline makes sure that this happens.
	ErrDeferred = errors.New("deferred")
)

// refusedError tells which event was refused in which state, and why or what to do instead. It
// matches ErrRefused.
type refusedError struct {
	State State
	Phase Phase
	Event EventKind
	Why   string
}

// Error returns one line for people.
func (e *refusedError) Error() string {
	return fmt.Sprintf("%s refused in %s: %s", e.Event, Row{e.State, e.Phase}, e.Why)
}

// Is makes errors.Is(err, ErrRefused) true.
func (e *refusedError) Is(target error) bool { return target == ErrRefused }
