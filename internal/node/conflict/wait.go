package conflict

import (
	"context"
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
)

// Conflicts are settled by wound-wait. A request breaks the locks of younger runs, and has their
// intents aborted. It waits for older ones, and for older requests that wait. So every wait leads
// to an older call, and there is no deadlock.

// LockLimit is how long a request waits for a lock before it breaks it.
const LockLimit = time.Second

var (
	errBlocked = fmt.Errorf("%w: a transaction holds the key, and has not been decided in time; "+
		"see Status.Transactions", kverr.ErrNoOwner)
	// ErrCrowded means that a request did not wait, because too many others of its stream do.
	ErrCrowded = fmt.Errorf("%w: %w: too many requests wait for transactions",
		kverr.ErrNoOwner, kverr.ErrBusy)
)

// asker is a request that may have to wait.
type asker struct {
	id    request.RunID
	mode  Mode
	plain bool      // it is of no transaction
	since time.Time // of its first wait
	place *holder   // its entries while it waits
}

// Wait is what a request has to wait for before it asks the table again.
type Wait struct {
	obstacle <-chan struct{}
	own      <-chan struct{} // its run was broken; may be nil
	until    time.Time       // it may break the obstacle from then on; zero: never
	since    time.Time       // Options.Patience counts from here; zero: it does not count
}

// meets reports whether a request conflicts with a lock or a waiter.
func (a *asker) meets(h *holder) bool {
	switch {
	case h.id == a.id || h.mode == Optimistic || h.mode == snapshot:
		return false
	case h.mode == Cut:
		return a.mode == write || a.mode == prepare
	}
	return a.mode != Shared || h.mode != Shared
}

// breaksAt returns from when on a request may break a lock, or pass a waiter. Zero means never.
func (t *Table) breaksAt(a *asker, e *entry, now time.Time) time.Time {
	switch h := e.of; {
	case h.mode == Cut && (a.mode != prepare || !a.id.Beats(h.id)):
		// A cut waits for no lock, so others need not wound it.
		at := e.since.Add(h.limit)
		if a.place == nil || a.place.stalled.IsZero() {
			return at
		}
		// The cuts of a caller whose clock is behind do not give way.
		return earlier(at, a.place.stalled.Add(t.o.Stretch(LockLimit)))
	case a.id.Beats(h.id):
		return now
	case a.plain:
		return a.since.Add(t.o.Stretch(LockLimit))
	case h.waits:
		return time.Time{}
	}
	// A long queue must not make a run break each lock as soon as it is granted.
	return later(a.since, e.since).Add(t.o.Stretch(LockLimit))
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

func later(a, b time.Time) time.Time {
	if a.Before(b) {
		return b
	}
	return a
}

// admit returns nil if a request may go ahead. It has then broken the locks in its way. Otherwise
// the request has a place in the queues of its scope, until leave.
func (t *Table) admit(a *asker, s scope, run *Run) *Wait {
	var obstacle *entry
	var losers []*holder
	var now, until time.Time
	onlyCuts := true
	for e := range t.overlapping(s) {
		h := e.of
		if h == a.place || !a.meets(h) {
			continue
		}
		if now.IsZero() {
			now = time.Now()
			a.arrive(now)
		}
		var at time.Time
		if h.mode == intent {
			t.woundIfOlder(a, h)
		} else if at = t.breaksAt(a, e, now); !at.IsZero() && !at.After(now) {
			if !h.waits {
				losers = append(losers, h)
			}
			continue
		}
		onlyCuts = onlyCuts && (h.mode == Cut || !h.stalled.IsZero())
		// Each waiter waits for the one before it, so that one release wakes one request.
		if obstacle == nil || h.waits && (!obstacle.of.waits || obstacle.of.id.Beats(h.id)) {
			obstacle, until = e, at
		}
	}
	if obstacle == nil {
		t.breakAll(losers)
		return nil
	}
	if a.place == nil {
		a.place = &holder{id: a.id, mode: a.mode, waits: true}
		t.enter(a.place, s, nil)
	}
	a.place.noteStall(onlyCuts, now)
	return a.waitFor(obstacle, until, run)
}

// noteStall notes whether only cuts hold up a waiter. A change wakes those who wait for it.
func (h *holder) noteStall(onlyCuts bool, now time.Time) {
	if onlyCuts != h.stalled.IsZero() {
		return
	}
	if h.stalled = (time.Time{}); onlyCuts {
		h.stalled = now
	}
	h.wake()
}

// giveWay makes a cut wait for the writes that other cuts have held up since before its call.
// Otherwise cuts that overlap would starve them. It waits no longer than it may hold writes itself.
func (t *Table) giveWay(a *asker, s scope, cut *Run) *Wait {
	for e := range t.overlapping(s) {
		if at := e.of.stalled; at.IsZero() || at.UnixNano() >= a.id.Age.Time {
			continue
		}
		a.arrive(time.Now())
		if until := a.since.Add(cut.limit); time.Now().Before(until) {
			return a.waitFor(e, until, cut)
		}
		break
	}
	return nil
}

// arrive notes when a request first meets an obstacle. That is the age of a plain one.
func (a *asker) arrive(now time.Time) {
	if !a.since.IsZero() {
		return
	}
	if a.since = now; a.plain {
		a.id.Age.Time = now.UnixNano()
	}
}

// woundIfOlder has an intent aborted if the request is older.
func (t *Table) woundIfOlder(a *asker, in *holder) {
	if !in.wounded && a.id.Beats(in.id) {
		in.wounded = true
		t.wounded = append(t.wounded, in.id)
		ring(t.wound)
	}
}

func (a *asker) waitFor(e *entry, until time.Time, run *Run) *Wait {
	w := &Wait{obstacle: e.of.signal(), until: until}
	if run != nil {
		w.own = run.signal()
	}
	// A run waits in a queue for as long as the queue moves.
	if a.plain {
		w.since = a.since
	} else if e.of.mode == intent {
		w.since = later(a.since, e.since)
	}
	return w
}

func (t *Table) leave(a *asker) {
	if a.place != nil {
		t.release(a.place)
		a.place = nil
	}
}

// Seats limits how many requests wait in a table at a time. The requests of one stream share one.
type Seats interface {
	// Take reports whether one more may wait. If so, Leave follows.
	Take() bool
	Leave()
}

type seatsKey struct{}

// WithSeats returns a context whose requests wait only if they get a seat.
func WithSeats(ctx context.Context, s Seats) context.Context {
	return context.WithValue(ctx, seatsKey{}, s)
}

// Await waits until the request should ask again. The caller holds no lock.
func (t *Table) Await(ctx context.Context, w *Wait) error {
	if seats, ok := ctx.Value(seatsKey{}).(Seats); ok {
		if !seats.Take() {
			return ErrCrowded
		}
		defer seats.Leave()
	}
	pause := t.o.Patience()
	if !w.since.IsZero() {
		if pause -= time.Since(w.since); pause <= 0 {
			return errBlocked
		}
	}
	if !w.until.IsZero() {
		pause = min(pause, time.Until(w.until))
	}
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-w.obstacle:
	case <-w.own:
	case <-timer.C:
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}
