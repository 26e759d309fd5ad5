package txn

import (
	"errors"
	"fmt"
)

// A run may have seen an outdated state at its copy, or writes that a failover will drop. Until it
// knows better, neither its success nor its error nor its panic may reach the caller.

// isUnconfirmed reports whether the run has read in one of these ways.
func (tx *Tx) isUnconfirmed() bool { return tx.local.used.Load() || len(tx.debts()) > 0 }

// checkOutcome is the gate that each run passes on its way out. If it returns an error, that is the
// outcome instead.
func (tx *Tx) checkOutcome() error {
	spoiled := tx.spoiled()
	switch {
	case isLoss(spoiled) || !tx.isUnconfirmed():
		return nil
	case errors.Is(spoiled, errShared): // another goroutine may still be reading
		return spoiled
	case tx.query.isTry && spoiled != nil: // nobody will hear of this run
		return spoiled
	}
	err := tx.adopt(true)
	if err == nil {
		err = tx.pay(true)
	}
	if err != nil {
		tx.turns.err.Store(&err)
	}
	return err
}

// callChecked calls the function of a run. A panic goes on only if it passes checkOutcome. That of
// a run that has lost does not, because nobody can tell any more whether its reads were right. It
// is kept in tx.panicked, and the error says why it has not passed.
func (tx *Tx) callChecked(f func(*Tx) error) (err error) {
	returned := false
	defer func() {
		tx.endFunction()
		lagged := tx.loseIfLagged()
		if returned || (!lagged && !tx.isUnconfirmed()) {
			return
		}
		tx.finished = tx.spoiled() == nil
		if tx.checkOutcome() == nil && !isLoss(tx.spoiled()) {
			return
		}
		tx.panicked = recover()
		err = tx.spoiled()
	}()
	err = f(tx)
	returned = true
	return err
}

// withPanic adds to the error of a call that its last run has panicked, unless p is nil.
func withPanic(err error, p any) error {
	if p == nil {
		return err
	}
	return fmt.Errorf("%w; the function has panicked, perhaps over outdated values: %v", err, p)
}
