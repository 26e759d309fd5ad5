package conflict

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/trace"
)

// Conflicts are settled by wound-wait. A request breaks the locks of younger runs, and has their
// intents aborted. It waits for older ones, and for older requests that wait. So every wait leads
// to an older call, and there is no deadlock.

// LockLimit is how long a lock may keep requests waiting before they break it.
const LockLimit = time.Second

var (
	errBlocked = fmt.Errorf("%w: a transaction holds the key, and has not been decided in time; "+
		"see Status.Transactions", kverr.ErrNoOwner)
	errLate = fmt.Errorf("%w: a transaction holds the key, and too little time is left to wait "+
		"for it", context.DeadlineExceeded)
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
	own      <-chan struct{} // its run was broken or abandoned; may be nil
	until    time.Time       // it may break the obstacle from then on; zero: never
	since    time.Time       // Options.Patience counts from here; zero: it does not count
	first    time.Time       // when the request began to wait
	formed   time.Time       // since when its queue has not been empty
	// jammed means that the request is not the first in a queue that moves, and does not drain.
	jammed bool
}

// A request leaves its queue when one part in spareShare of its time is left, or maxSpare. So its
// answer arrives in time, and tells the caller that nothing has happened. And the head of a long
// queue does not consist of runs that get their locks too late to use them.
const (
	spareShare = 8
	maxSpare   = 100 * time.Millisecond
)

// No request joins a queue of maxCrowd, because each looks at all the others.
const maxCrowd = 8192

func (m Mode) writes() bool { return m == write || m == prepare }

// meets reports whether a request that has a use for a key conflicts with an entry of that key.
func (a *asker) meets(e *entry, use request.Use) bool {
	switch h := e.of; {
	case h.id == a.id || h.mode == Optimistic:
		return false
	case h.mode == Cut:
		return a.mode.writes()
	case h.waits && !h.mode.writes() && a.mode == write:
		return false // the write holds nothing afterwards, so the read waits no longer for that
	}
	return !use.GoesWith(e.use)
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
	case h.mode == steady && !h.waits:
		return time.Time{} // it only looks at the store
	case a.id.Beats(h.id):
		return now
	case h.waits && a.plain:
		return a.since.Add(t.o.Stretch(LockLimit))
	case h.waits:
		return time.Time{}
	}
	// The time counts from the lock's first waiter. Each of them may have a shorter deadline.
	h := e.of
	if h.wanted.IsZero() {
		h.wanted = now
	}
	if a.plain {
		return earlier(a.since, h.wanted).Add(t.o.Stretch(LockLimit))
	}
	return later(h.active, h.wanted).Add(t.o.Stretch(LockLimit))
}

// isOverdue reports whether a lock has lasted too long only because its run reads so much.
func (t *Table) isOverdue(h *holder, now time.Time) bool {
	limit := t.o.Stretch(LockLimit)
	return !h.wanted.IsZero() && now.Sub(h.wanted) >= limit && now.Sub(h.active) < limit/2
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
	var now, until, formed time.Time
	var ahead, crowd, found int
	onlyCuts := true
	moved := true
	for e, use := range t.overlapping(s) {
		h := e.of
		if h == a.place || !a.meets(e, use) {
			continue
		}
		if now.IsZero() {
			now = time.Now()
			t.arrive(a, now)
			formed = a.since
		}
		if h.waits {
			crowd++
			found = max(found, h.found)
			formed = earlier(formed, h.formed)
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
		if h.waits {
			ahead++
		} else {
			moved = moved && e.since.After(a.since)
		}
		// Each waiter waits for the one before it, so that one release wakes one request.
		if obstacle == nil || h.waits && (!obstacle.of.waits || obstacle.of.id.Beats(h.id)) {
			obstacle, until = e, at
		}
	}
	if obstacle == nil {
		for _, h := range losers {
			if a.plain && t.isOverdue(h, now) {
				h.why = errOverdue
			}
		}
		t.breakAll(losers)
		return nil
	}
	crowd /= max(len(s.keys), 1) // a waiter is met once for each key
	if a.place == nil && crowd >= maxCrowd {
		return &Wait{}
	}
	if a.place == nil {
		a.place = &holder{id: a.id, mode: a.mode, waits: true, found: crowd, formed: formed}
		t.enter(a.place, s, nil)
	} else if s.span == nil {
		t.enter(a.place, s, nil) // its uses depend on what the keys hold, so they may have changed
	}
	a.place.noteStall(onlyCuts, now)
	w := a.waitFor(obstacle, until, run)
	w.formed = a.place.formed
	w.jammed = moved && ahead > 0 && !admit.Drains(crowd, found)
	if run == nil && !a.plain { // so that Abandon finds it
		t.queued[a.id], w.own = a.place, a.place.signal()
	}
	return w
}

// noteStall notes whether only cuts hold up a waiter. A change wakes those who wait for it.
func (h *holder) noteStall(onlyCuts bool, now time.Time) {
	if onlyCuts != h.stalled.IsZero() {
		return
	}
	h.stalled = (time.Time{})
	if onlyCuts {
		h.stalled = now
	}
	h.wake()
}

// giveWay makes a cut wait for the writes that other cuts have held up since before its call.
// Otherwise cuts that overlap would starve them. It waits no longer than it may hold writes itself.
func (t *Table) giveWay(a *asker, s scope, cut *Run) *Wait {
	for e := range t.overlapping(s) {
		if at := e.of.stalled; at.IsZero() || t.ageAt(at) >= a.id.Age.Time {
			continue
		}
		t.arrive(a, time.Now())
		if until := a.since.Add(cut.limit); time.Now().Before(until) {
			return a.waitFor(e, until, cut)
		}
		break
	}
	return nil
}

// arrive notes when a request first meets an obstacle. That is the age of a plain one.
func (t *Table) arrive(a *asker, now time.Time) {
	if !a.since.IsZero() {
		return
	}
	a.since = now
	if a.plain {
		a.id.Age.Time = t.ageAt(now)
	}
}

// ageAt returns the age of a call that began at a reading of time.Now.
func (t *Table) ageAt(at time.Time) int64 {
	return t.o.Time.Latest().Add(-time.Since(at)).UnixNano()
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
	w := &Wait{obstacle: e.of.signal(), until: until, first: a.since, formed: a.since}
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
		if t.queued[a.id] == a.place {
			delete(t.queued, a.id)
		}
		a.place = nil
	}
}

// Await waits until the request should ask again. The caller holds no lock.
func (t *Table) Await(ctx context.Context, w *Wait) error {
	if w.obstacle == nil { // it has got no place in the queue
		return t.refuse(admit.Key)
	}
	seat, ok := admit.Sit(ctx)
	if !ok {
		return ErrCrowded
	}
	defer seat.Leave()
	pause := t.o.Patience()
	if !w.since.IsZero() {
		if pause -= time.Since(w.since); pause <= 0 {
			return errBlocked
		}
	}
	if end, ok := ctx.Deadline(); ok {
		left := time.Until(end) - min(end.Sub(w.first)/spareShare, maxSpare)
		if left <= 0 {
			return cmp.Or(ctx.Err(), errLate)
		}
		pause = min(pause, left)
		if stays := time.Until(admit.LeavesAt(w.formed, w.first, end)); stays > 0 {
			pause = min(pause, stays)
		} else if w.jammed {
			return t.refuse(admit.Key)
		}
	}
	if !w.until.IsZero() {
		pause = min(pause, time.Until(w.until))
	}
	defer trace.Begin(ctx, trace.Lock).End()
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-w.obstacle:
	case <-w.own:
	case <-timer.C:
	case <-seat.Cancelled():
		return context.Canceled
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

func (t *Table) refuse(why admit.Cause) error {
	if t.o.Overload == nil {
		return kverr.ErrOverloaded
	}
	return t.o.Overload.Refuse(why, "")
}
