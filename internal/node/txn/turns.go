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
	// writing is set throughout a write of a table or a queue, which calls several methods.
	writing atomic.Bool

	timed bool          // a first run at the primaries does not read the clock
	own   time.Duration // that the function has taken before its present turn
	since time.Time     // when that turn began
	peeks bool          // the method peeks; no primary hears of that, so it is own time
}

func (tx *Tx) beginFunction() {
	if tx.turns.timed {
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
	if !t.state.CompareAndSwap(inFunction, next) {
		return t.refuse()
	}
	if tx.turns.timed {
		now := time.Now()
		t.own, t.since = t.own+now.Sub(t.since), now
	}
	t.peeks = false
	return nil
}

// refuse returns the error for a goroutine that does not get its turn.
func (t *turns) refuse() error {
	if t.state.Load() == over {
		return errOver
	}
	t.spoilAsShared()
	return errShared
}

func (t *turns) spoilAsShared() {
	t.shared.Store(true)
	t.err.Store(new(errShared)) // also in the place of a conflict: the call must not go on
}

// BeginWrite begins a write that reads and writes several keys, which must fit together. If another
// one is under way, it spoils the run: the two could take turns between their calls, and neither
// would notice. If it returns nil, the caller calls EndWrite. Such writes do not nest, so the caller
// must not pass the transaction to the user's code in between.
func (tx *Tx) BeginWrite() error {
	if !tx.turns.writing.CompareAndSwap(false, true) {
		return tx.turns.refuse()
	}
	return nil
}

// EndWrite ends what BeginWrite has begun.
func (tx *Tx) EndWrite() { tx.turns.writing.Store(false) }

func (tx *Tx) leave() {
	if !tx.turns.peeks {
		tx.beginFunction()
		tx.hold.Works()
	}
	tx.turns.state.CompareAndSwap(inMethod, inFunction)
}

// endFunction notes that the function has returned. A method that still runs spoils the run, and so
// does a write of which only a part could be committed.
func (tx *Tx) endFunction() {
	writing := tx.turns.writing.Load() // it may end as soon as its next call is refused
	_ = tx.takeTurn(over)
	tx.turns.state.Store(over)
	if writing || tx.turns.writing.Load() {
		tx.turns.spoilAsShared()
	}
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
