package txn

import (
	"errors"
	"slices"

	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage/record"
)

// Most transactions read only keys that they write. Then the home's group is the last agent of the
// two-phase commit: it prepares nothing, and one entry has its writes and the decision. At that
// moment intents hold all other keys of the run, and the home checks the reads of its own.

// chooseHome divides the operations into those of the last agent, and those to prepare. There is no
// last agent if the uncovered reads are in two groups, or in one that is not written to.
func (c *twoPhases) chooseHome(uncovered []*token) (last, first []request.Op) {
	r, ops := c.svc.State.Routes.Load(), c.writes.ops
	// The last agent gets one message, and the others two. So it had better be on another host.
	slot := ops[0].Slot
	if len(uncovered) > 0 {
		slot = uncovered[0].slot
	} else if i := slices.IndexFunc(ops,
		func(op request.Op) bool { return !c.svc.isNear(op.Slot) }); i > 0 {
		slot = ops[i].Slot
	}
	last, first = divide(ops, func(op request.Op) bool { return r.Owner[op.Slot] == r.Owner[slot] })
	apart := func(t *token) bool { return r.Owner[t.slot] != r.Owner[slot] }
	if len(last) == 0 || len(first)+len(c.guards) == 0 || slices.ContainsFunc(uncovered, apart) {
		return nil, ops
	}
	c.home = last[0].Slot
	return last, first
}

// commitWith sends the commit with the operations of the last agent. Like a prepare, it is sent
// only once. If its answer is lost, the caller asks for the outcome, and so aborts a late commit.
func (c *twoPhases) commitWith(ops []request.Op, uncovered []*token) (answer, error) {
	m := c.message(msgCommit)
	m.slots = c.slots
	a, err := c.sendOps(m, ops, uncovered)
	if errors.Is(err, kverr.ErrUnconfirmed) {
		m = c.message(msgAsk)
		m.yes = true
		a, err = c.askHome(m, true)
	}
	a.left = c.slots
	return a, err
}

// lastCommit adds the decision to the records of the last agent. It implements request.Stager.
type lastCommit struct {
	svc      *Service
	s        *state.Ownership
	m        *message
	decision *decision
}

func (l *lastCommit) Stage(
	recs []record.Record, _ map[string]int64,
) (_ []record.Record, err error) {
	// Somebody has aborted it, or may have. No other copy exists, so the caller may run it again.
	if o, _, err := l.svc.recall(l.s, l.m); o != undecided || err != nil {
		return nil, conflict.ErrBroken
	}
	if l.decision, err = l.svc.ledger.newDecision(l.m); err != nil {
		return nil, err
	}
	c := change{recs: make([]record.Record, 0, len(recs)+1)}
	for _, r := range recs {
		l.svc.addRecord(&c, r)
	}
	return append(c.recs, l.decision.record()), nil
}

func (l *lastCommit) Decides() bool { return true }

func (l *lastCommit) Staged() {
	l.svc.ledger.note(&change{decided: l.decision}, nil, 0)
	l.svc.Table.End(l.m.run.ID)
}
