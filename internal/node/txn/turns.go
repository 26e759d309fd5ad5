package txn

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/internal/kverr"
)

// The function of a run and the methods of its Tx take turns. This file keeps track of whose turn
// it is: to refuse a second goroutine, and to tell the function's own time from that of its reads.

var (
	errOver   = fmt.Errorf("%w: the transaction's function has returned", kverr.ErrInvalid)
	errShared = fmt.Errorf("%w: two goroutines have used one transaction at a time; "+
		"to read in parallel, use GetMany", kverr.ErrInvalid)
)

// The states of a run.
const (
	inFunction uint32 = iota
	inMethod
	over // the function has returned
)

type turns struct {
	state  atomic.Uint32
	err    atomic.Pointer[error] // the first failure of a read or a write
	shared atomic.Bool           // two goroutines have used the run at a time

	// The first run of a call does not read the clock.
	own   time.Duration // that the function has taken before its present turn
	since time.Time     // when that turn began
	peeks bool          // the method peeks; no primary hears of that, so it is own time
}

func (tx *Tx) beginFunction() {
	if tx.id.N > 0 {
		tx.turns.since = time.Now()
	}
}

// enter begins the turn of a method. If it returns nil, the method calls leave.
func (tx *Tx) enter() error {
	if err := tx.takeTurn(inMethod); err != nil {
		return err
	}
	err := tx.spoiled()
	if err != nil {
		tx.leave()
	}
	return err
}

// takeTurn ends the turn of the function.
func (tx *Tx) takeTurn(next uint32) error {
	t := &tx.turns
	switch {
	case t.state.CompareAndSwap(inFunction, next):
	case t.state.Load() == over:
		return errOver
	default:
		t.shared.Store(true)
		t.err.Store(new(errShared)) // also in the place of a conflict: the call must not go on
		return errShared
	}
	if tx.id.N > 0 {
		now := time.Now()
		t.own, t.since = t.own+now.Sub(t.since), now
	}
	t.peeks = false
	return nil
}

func (tx *Tx) leave() {
	if !tx.turns.peeks {
		tx.beginFunction()
		tx.hold.Works()
	}
	tx.turns.state.CompareAndSwap(inMethod, inFunction)
}

// endFunction notes that the function has returned. A method that still runs spoils the run.
func (tx *Tx) endFunction() {
	_ = tx.takeTurn(over)
	tx.turns.state.Store(over)
}

// Spoil makes the run fail with an error, unless it has failed before. It returns the first error.
func (tx *Tx) Spoil(err error) error {
	tx.turns.err.CompareAndSwap(nil, &err)
	return tx.spoiled()
}

func (tx *Tx) spoiled() error {
	if err := tx.turns.err.Load(); err != nil {
		return *err
	}
	return nil
}
