package txn

import (
	"context"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/request"
)

const (
	// askAfter is how long an intent or a decision waits for its caller, and the pause between two
	// tries to finish it.
	askAfter   = time.Second
	sweepEvery = askAfter / 4
)

// chore is the state of the work on an intent or a decision whose caller may be gone. The ledger's
// mutex guards it.
type chore struct {
	since, tried time.Time
	running      bool
}

func newChore() chore {
	now := time.Now()
	return chore{since: now, tried: now}
}

// begin reports whether the next try is due, and notes that it runs.
func (c *chore) begin(pause time.Duration) bool {
	if c.running || time.Since(c.tried) < pause {
		return false
	}
	c.running, c.tried = true, time.Now()
	return true
}

// Sweep finishes what callers have left behind, until ctx ends. It forgets silent runs, asks the
// homes of intents that are old or wounded, and resolves old decisions. It sleeps while there is
// nothing of the kind.
func (svc *Service) Sweep(ctx context.Context) error {
	t := time.NewTicker(sweepEvery)
	defer t.Stop()
	for {
		t.Stop()
		select {
		case <-svc.Table.Busy():
		case <-ctx.Done():
			return nil
		}
		t.Reset(sweepEvery)
		for busy := true; busy; {
			select {
			case <-t.C:
				svc.ledger.release(svc.State)
				busy = svc.Table.Sweep(svc.State.Serving.Load())
			case <-svc.Table.Wounds():
			case <-ctx.Done():
				return nil
			}
			busy = svc.startChores(svc.Table.TakeWounded()) || busy
		}
	}
}

// startChores starts the tries that are due. It reports whether the ledger has anything.
func (svc *Service) startChores(wounded []request.RunID) bool {
	l := &svc.ledger
	var due []func(context.Context)
	l.mu.Lock()
	for _, t := range l.prepared {
		pause := askAfter
		if !t.wounded && slices.Contains(wounded, t.run) {
			t.wounded, t.tried = true, time.Time{}
		} else if t.wounded {
			pause = sweepEvery
		}
		force := t.wounded
		if t.begin(pause) {
			due = append(due, func(ctx context.Context) { svc.settle(ctx, t, force) })
		}
	}
	for _, d := range l.decisions {
		if d.begin(askAfter) {
			due = append(due, func(ctx context.Context) { svc.finish(ctx, d) })
		}
	}
	busy := len(l.prepared)+len(l.decisions)+len(l.ending) > 0
	l.mu.Unlock()
	for _, f := range due {
		svc.background(f)
	}
	return busy
}

func (h intentHead) message(k kind) *message {
	return &message{kind: k, run: request.Run{ID: h.run}, txn: h.txn, home: h.home}
}

// settle asks the home of a transaction, and resolves its intents here if it is decided.
func (svc *Service) settle(ctx context.Context, t *prepared, force bool) {
	defer svc.ledger.tried(&t.chore)
	m := t.message(msgAsk)
	m.yes = force
	a, err := svc.send(ctx, t.home, m)
	if err != nil || a.outcome == undecided {
		return
	}
	writes, guards := svc.ledger.slotsOf(t)
	err = svc.resolve(ctx, m, writes, a.outcome)
	if err == nil && len(a.left) == 0 {
		_ = svc.resolve(ctx, m, guards, aborted)
	}
}

// finish resolves all intents of a decision, and then deletes it. It asks first, as a participant
// does: until the commit point has passed the decision, a failover may undo it.
func (svc *Service) finish(ctx context.Context, d *decision) {
	defer svc.ledger.tried(&d.chore)
	if a, err := svc.send(ctx, d.home, d.message(msgAsk)); err != nil || a.outcome != committed {
		return
	}
	if svc.resolve(ctx, d.message(msgResolve), d.slots, committed) == nil {
		svc.forgetSoon(finished{txn: d.txn, home: d.home, unheard: true})
	}
}

func (l *ledger) tried(c *chore) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.running = false
}

// slotsOf returns the slots in which a transaction has intents here, in ascending order.
func (l *ledger) slotsOf(t *prepared) (writes, guards []cluster.Slot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, in := range t.intents {
		if in.guard {
			guards = append(guards, in.slot)
		} else {
			writes = append(writes, in.slot)
		}
	}
	slices.Sort(writes)
	slices.Sort(guards)
	return writes, guards
}
