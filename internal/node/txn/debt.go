package txn

import (
	"context"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
)

// A run of Transact may read early: it sees writes that are in the log, and not yet committed. It
// then owes the wait for their commit. Its own entry pays that, because a failover keeps a prefix
// of the log. On every other way out, the run waits. If the term has ended by then, it is lost.
//
// What a run reads early from a copy needs no debt here: its adoption waits for the commit point.

// readsEarlyAt reports whether the run asks the primary of a slot for an early read. Without a
// lock, a value that takes a round trip to arrive is outdated by then. And a run that spans groups
// would have to pay at once.
func (tx *Tx) readsEarlyAt(slot cluster.Slot) bool {
	return tx.early && (tx.locks() || tx.svc.isHere(slot) || tx.svc.isNear(slot)) &&
		len(tx.known()) <= 1
}

// noteEarlyRead notes that a read has shown what is not known to be committed.
func (tx *Tx) noteEarlyRead() {
	tx.readEarly.Store(true)
	tx.svc.earlyReads.Add(1)
}

// errLagged is the loss of a run whose function may have missed, in a read through the node, what
// the run had read early.
var errLagged = fmt.Errorf("%w: a disk has been slow to show what it has read", conflict.ErrBroken)

// loseIfLagged makes the run lose if it has read early, and a read of its node has lagged while its
// function ran. Paying does not help then: the function has already acted on that read.
func (tx *Tx) loseIfLagged() bool {
	if !tx.readEarly.Load() || tx.svc.Reads.Lags() == tx.lags || tx.turns.shared.Load() {
		return false
	}
	tx.turns.err.Store(&errLagged) // an earlier error may rest on that read too
	return true
}

// debt is a version that the run owes at the primary of a token.
type debt struct {
	at   *token
	owed cluster.Version
}

func (tx *Tx) debts() (all []debt) {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	for _, t := range tx.tokens {
		if !t.owed.IsZero() {
			all = append(all, debt{t, t.owed})
		}
	}
	return all
}

// pay waits until all that the run has read early at primaries is committed. With last, these
// primaries forget the run before they wait, so that its locks hold up nobody.
func (tx *Tx) pay(last bool) error {
	return inParallel(tx.debts(), func(d debt) error {
		m := &message{kind: msgAwait, run: request.Run{ID: tx.id}, owed: d.owed, yes: last}
		if _, err := tx.svc.send(tx.ctx, d.at.slot, m); err != nil {
			return err
		}
		tx.mu.Lock()
		defer tx.mu.Unlock()
		d.at.owed, d.at.ends = cluster.Version{}, last
		return nil
	})
}

// paidByCommit drops the debt of a run whose commit has happened, or may have. If it has, it follows
// the debt in the same log. A further wait could only find a new term, and repeat the writes.
func (tx *Tx) paidByCommit() {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	for _, t := range tx.tokens {
		t.owed = cluster.Version{}
	}
}

// beginPeek comes before a default read of the run. It pays first, so that this read shows no less
// than the run has seen, even after a failover.
func (tx *Tx) beginPeek() (err error) {
	owesAtCopy := tx.local.reader != nil && tx.local.reader.Owes()
	if owesAtCopy || len(tx.debts()) > 0 {
		tx.hold.Waits()
		if owesAtCopy {
			err = tx.adopt(false)
		} else {
			err = tx.pay(false)
		}
		tx.beginFunction() // unlike the peek, this wait is not the function's own time
		tx.hold.Works()
	}
	tx.turns.peeks = true
	return err
}

// answerAwait is the primary's side of pay.
func (svc *Service) answerAwait(
	ctx context.Context, s *state.Ownership, m *message,
) (answer, error) {
	if m.yes {
		svc.Table.End(m.run.ID)
	}
	return answer{}, svc.Reads.AwaitOwed(ctx, s, m.owed)
}
