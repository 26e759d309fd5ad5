package conflict

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/storage"
)

// Of the optimistic runs that have read a busy key, all but one writer would be lost. So the calls
// of a node pass a baton for that key, and read it only while they have that. A baton protects
// nothing: writes, locks and other nodes know nothing of it.

const (
	// A holder loses the baton if its function has neither read nor written for a whole batonTick,
	// or if it has kept others waiting for batonLimit.
	batonTick  = time.Millisecond
	batonLimit = 25 * time.Millisecond
	// Such holders may waste one part in wasteShare of the time. If they are ahead of that by more
	// than maxDebt, the key does without its baton until the share is right again.
	wasteShare = 16
	maxDebt    = 200 * time.Millisecond
	// Calls that only read the key could run side by side. Nobody waits behind them for longer than
	// maxBehind, or one part in behindShare of its time. Then too the key does without its baton.
	maxBehind   = 100 * time.Millisecond
	behindShare = 8
	// maxStreak is how many calls in a row may pass one that has read nothing yet.
	maxStreak = 4
)

// Hold is what one call has to do with batons. It is for the goroutine of the call. A nil Hold does
// nothing.
type Hold struct {
	of   *BusyKeys
	seen []*busyKey // that the call has read
	took bool       // it has got a baton at some time
	// steps grows with each read and write of the function. It is odd while the call is not in its
	// function, but waits for the store.
	steps atomic.Uint32

	// BusyKeys.mu guards these.
	key   *busyKey      // whose baton it has, or waits for
	ready chan struct{} // closed and nil once it waits no longer
	found int           // how many waited when it came
	slow  bool          // it has lost a baton, and takes none again
}

// baton is the part of a busyKey that says whose turn it is.
type baton struct {
	holder *Hold
	// The calls of urgent have read other keys, which may change while they wait.
	urgent, others []*Hold
	streak         int       // how many of urgent have just gone first
	formed         time.Time // since when calls have been waiting

	timer *time.Timer // runs while calls wait
	steps uint32      // of the holder, at the last tick
	ticks int         // since calls have waited for this holder
	debt  time.Time   // when the wasted time will be within its share again
	rest  time.Time   // until then nobody takes the baton
}

func (b *baton) waiting() int { return len(b.urgent) + len(b.others) }

// Take comes before a read of keys. If one of them is busier than the key whose baton the call has,
// it passes that on, and waits for the other. So no call waits with a baton. urgent means that the
// call has something to lose meanwhile.
func (h *Hold) Take(ctx context.Context, t *Table, keys []storage.Key, urgent bool) error {
	if h == nil {
		return nil
	}
	w := h.join(keys, urgent)
	if w == nil {
		return nil
	}
	limit := maxBehind
	if end, ok := ctx.Deadline(); ok {
		limit = max(min(limit, end.Sub(w.first)/behindShare), batonTick)
	}
	for w.until = w.first.Add(limit); w != nil; w = h.recheck(w, limit) {
		if err := t.Await(ctx, w); err != nil {
			h.Pass()
			return err
		}
	}
	return nil
}

// join takes a baton, or a place in its queue. It returns nil if the call need not wait.
func (h *Hold) join(keys []storage.Key, urgent bool) *Wait {
	b := h.of
	b.mu.Lock()
	defer b.mu.Unlock()
	k := b.busiest(h, keys)
	if k == nil || h.slow || k.waiting() >= maxCrowd {
		return nil
	}
	h.pass()
	h.key, h.took = k, true
	h.steps.Or(1)
	if k.holder == nil {
		k.holder = h
		return nil
	}
	h.ready, h.found = make(chan struct{}), k.waiting()
	if urgent {
		k.urgent = append(k.urgent, h)
	} else {
		k.others = append(k.others, h)
	}
	now := time.Now()
	if h.found == 0 {
		k.formed = now
		k.watch(b)
	}
	return &Wait{obstacle: h.ready, first: now, formed: k.formed}
}

// recheck returns nil if the wait is over. limit is how long the call waits behind readers.
func (h *Hold) recheck(w *Wait, limit time.Duration) *Wait {
	h.of.mu.Lock()
	defer h.of.mu.Unlock()
	if h.ready == nil {
		return nil
	}
	now := time.Now()
	behind := time.Duration(float64(now.Sub(w.first)) * (1 - h.key.writers))
	if behind >= limit {
		h.key.restUntil(now.Add(wasteShare * behind))
		return nil
	}
	w.until = now.Add(max(limit-behind, limit/2))
	w.jammed = !h.key.drains()
	return w
}

// drains reports whether the queue is short, or much shorter than its calls found it.
func (b *baton) drains() bool {
	found := 0
	for _, queue := range [...][]*Hold{b.urgent, b.others} {
		for _, other := range queue {
			found = max(found, other.found)
		}
	}
	return admit.Drains(b.waiting(), found)
}

// Waits notes that the call reads or commits, and may wait for the store.
func (h *Hold) Waits() {
	if h != nil && h.took {
		h.steps.Or(1)
	}
}

// Works notes that the function goes on.
func (h *Hold) Works() {
	if h != nil && h.took {
		h.steps.Store((h.steps.Load() | 1) + 1)
	}
}

// Pass gives up the baton, or the place in its queue. Any goroutine of the call may do that.
func (h *Hold) Pass() {
	if h != nil && h.took {
		h.of.mu.Lock()
		defer h.of.mu.Unlock()
		h.pass()
	}
}

// Key returns the key whose baton the call has, or "".
func (h *Hold) Key() string {
	if h == nil || !h.took {
		return ""
	}
	h.of.mu.Lock()
	defer h.of.mu.Unlock()
	if h.key == nil {
		return ""
	}
	return h.key.name
}

func (h *Hold) pass() {
	k := h.key
	h.key = nil
	switch {
	case k == nil:
	case k.holder == h:
		k.handOn()
	default:
		same := func(other *Hold) bool { return other == h }
		k.urgent = slices.DeleteFunc(k.urgent, same)
		k.others = slices.DeleteFunc(k.others, same)
		h.ready = nil
	}
}

// handOn gives the baton to the next call, if there is one.
func (b *baton) handOn() {
	queue := &b.urgent
	b.streak++
	if len(b.urgent) == 0 || b.streak > maxStreak && len(b.others) > 0 {
		queue, b.streak = &b.others, 0
	}
	b.holder, b.ticks = nil, 0
	if len(*queue) == 0 {
		return
	}
	b.holder = (*queue)[0]
	(*queue)[0] = nil
	*queue = (*queue)[1:]
	b.steps = b.holder.steps.Load()
	close(b.holder.ready)
	b.holder.ready = nil
}

// watch begins to look at the holder, because a call waits for it.
func (b *baton) watch(of *BusyKeys) {
	b.steps, b.ticks = b.holder.steps.Load(), 0
	if b.timer != nil {
		b.timer.Reset(batonTick)
		return
	}
	b.timer = time.AfterFunc(batonTick, func() {
		of.mu.Lock()
		defer of.mu.Unlock()
		if b.waiting() > 0 {
			b.tick()
			b.timer.Reset(batonTick)
		}
	})
}

func (b *baton) tick() {
	before := b.steps
	b.steps = b.holder.steps.Load()
	b.ticks++
	switch had := time.Duration(b.ticks) * batonTick; {
	case had >= batonLimit:
		b.lapse(had)
	case b.steps == before && b.steps%2 == 0:
		b.lapse(2 * batonTick)
	}
}

// lapse takes the baton from a holder that has wasted some time.
func (b *baton) lapse(wasted time.Duration) {
	now := time.Now()
	b.holder.slow = true
	b.holder.pass()
	b.debt = later(b.debt, now).Add(wasteShare * wasted)
	if b.debt.Sub(now) > maxDebt {
		b.restUntil(b.debt)
	}
}

// restUntil lets all calls go on without the baton.
func (b *baton) restUntil(end time.Time) {
	b.rest = end
	for b.holder != nil {
		b.holder.pass()
	}
}
