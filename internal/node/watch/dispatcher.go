package watch

import (
	"context"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/record"
)

// A write must not cost more because many watches wait for other keys. So a watch that has found
// nothing for itself sleeps, and one goroutine, the lookout, reads the log for all sleepers. It
// wakes a sleeper before the first entry that concerns it, and tells it how much it may pass over.
//
// The lookout reads by the rules of a watch, and only in the state and history in which its
// sleepers fell asleep. So it passes over nothing that a sleeper would not have passed over itself.

// sleepers are the watches of a node that sleep. mu is taken before background.mu, and under no
// other lock.
type sleepers struct {
	mu      sync.Mutex
	lookout *lookout // takes new sleepers; nil if none runs
}

// lookout reads the log for sleeping watches. Its other fields are guarded by sleepers.mu.
type lookout struct {
	footing footing
	reader  *watch

	at       cluster.LSN // no entry up to here concerns a sleeper
	passed   int64       // bytes of log up to at
	sleepers prefixIndex[*watch]
}

// footing is a state and a history in which the position of a watch was found valid.
type footing struct {
	state   *state.Snapshot
	history cluster.History
	limit   cluster.LSN // up to which the log could be shown
}

func (a footing) equal(b footing) bool { return a.state == b.state && a.history.Equal(b.history) }

// nap is where a watch's lookout stood when the watch fell asleep, and later when it woke.
type nap struct {
	lookout *lookout // nil once the watch is woken
	at      cluster.LSN
	passed  int64
}

// sleep is wait, but not for entries that do not concern the watch. It reports whether it could
// sleep, and whether a tick has ended that.
func (w *watch) sleep(ctx context.Context, s signals) (slept, due bool) {
	if !w.fallAsleep() {
		return false, false
	}
	w.recs = nil // they would keep a chunk that has left the log, for as long as the watch sleeps
	select {
	case <-s.moved:
	case <-w.log.Wake:
	case <-s.tick:
		due = true
	case <-ctx.Done():
	}
	w.n.sleepers.mu.Lock()
	if l := w.nap.lookout; l != nil {
		l.remove(w)
	}
	w.n.sleepers.mu.Unlock()
	if w.nap.at > w.at {
		w.at, w.last = w.nap.at, replog.VersionAt(w.footing.history, w.nap.at)
		w.passed += w.nap.passed
	}
	return true, due
}

// fallAsleep makes the watch a sleeper, unless it has to look at the next entry itself.
func (w *watch) fallAsleep() bool {
	switch last, _ := w.footing.history.Last(); {
	case w.footing.state == nil, w.skip > 0, w.at < w.tell:
		return false
	case w.at < last.First: // missesEnd has to look at the watch's own prefix
		return false
	case w.at > w.footing.limit: // a lookout that began there would take no other sleeper
		return false
	}
	all := &w.n.sleepers
	all.mu.Lock()
	defer all.mu.Unlock()
	if w.n.state.Load() != w.footing.state {
		return false
	}
	if all.lookout == nil || !all.lookout.footing.equal(w.footing) {
		all.lookout = w.newLookout()
		w.n.tasks.Go(all.lookout.run)
	}
	if all.lookout.at > w.at {
		return false
	}
	all.lookout.add(w)
	return true
}

func (w *watch) newLookout() *lookout {
	r := w.n.newWatch(nil, Position{}, true)
	r.group, r.at, r.last, r.begun = w.group, w.at, w.last, true
	return &lookout{footing: w.footing, reader: r, at: w.at}
}

func (l *lookout) add(w *watch) {
	l.sleepers.add(w.prefix, w)
	w.nap = nap{lookout: l, passed: l.passed}
}

func (l *lookout) remove(w *watch) {
	w.nap = nap{at: l.at, passed: l.passed - w.nap.passed}
	if l.sleepers.remove(w.prefix, w); l.sleepers.isEmpty() {
		l.reader.again() // so that it ends
	}
}

func (l *lookout) wake(w *watch) {
	l.remove(w)
	w.again()
}

func (l *lookout) wakeAll() {
	for w := range l.sleepers.all() {
		l.wake(w)
	}
}

// run reads the log until nobody sleeps. If anything is amiss, it wakes all, and each finds out.
func (l *lookout) run(ctx context.Context) {
	r := l.reader
	defer r.close()
	defer l.dismiss()
	for ctx.Err() == nil {
		s := r.signals(nil)
		b, limit, err := r.read(&r.log)
		if err != nil || r.n.state.Load() != l.footing.state ||
			r.footing.state != nil && !r.footing.equal(l.footing) {
			return
		}
		before := r.at
		if err := l.pass(b, limit); err != nil || l.endIfAlone() {
			return
		}
		if r.at == before {
			r.wait(ctx, s)
		}
	}
}

// endIfAlone lets a lookout without sleepers take no more, and reports whether it has none.
func (l *lookout) endIfAlone() bool {
	all := &l.reader.n.sleepers
	all.mu.Lock()
	defer all.mu.Unlock()
	if l.sleepers.isEmpty() && all.lookout == l {
		all.lookout = nil
	}
	return l.sleepers.isEmpty()
}

// dismiss wakes all sleepers, and takes no more.
func (l *lookout) dismiss() {
	all := &l.reader.n.sleepers
	all.mu.Lock()
	defer all.mu.Unlock()
	if l.wakeAll(); all.lookout == l {
		all.lookout = nil
	}
}

// pass goes over whole entries up to limit, and wakes the sleepers that they concern.
func (l *lookout) pass(b []byte, limit cluster.LSN) error {
	r := l.reader
	for len(b) > 0 && replog.EntryLSN(b) <= limit {
		lsn, recs, size, err := replog.DecodeEntry(b, r.recs[:0])
		if r.recs = recs; err != nil {
			return err
		}
		r.n.sleepers.mu.Lock()
		for i := range recs {
			l.wakeFor(&recs[i])
		}
		l.at, l.passed = lsn, l.passed+int64(size)
		if r.passed += int64(size); r.passed > r.n.cfg.LogBytes/16 {
			r.passed = 0
			l.wakeFeeds()
		}
		r.n.sleepers.mu.Unlock()
		b, r.at, r.last = b[size:], lsn, replog.VersionAt(l.footing.history, lsn)
	}
	return nil
}

func (l *lookout) wakeFor(r *record.Record) {
	if record.Hidden(r.Slot, r.Key) {
		if r.IsNote() || r.Empties() {
			l.wakeAll()
		}
		return
	}
	for w := range l.sleepers.of(r.Key) {
		l.wake(w)
	}
}

// wakeFeeds lets feeds tell their positions, which must stay well within the log.
func (l *lookout) wakeFeeds() {
	for w := range l.sleepers.all() {
		if !w.only.IsZero() {
			l.wake(w)
		}
	}
}
