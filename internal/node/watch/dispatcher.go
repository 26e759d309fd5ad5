package watch

import (
	"context"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage/logentry"
	"github.com/hessonite/kv/internal/storage/record"
)

// A write must not cost more because many watches wait for other keys. So a watch that has found
// nothing for itself goes idle, and one goroutine, the dispatcher, reads the log for all idle
// watches. It wakes a watch before the first entry that concerns it, and tells it how far to skip.
//
// The dispatcher reads by the rules of a watch, and only in the state and history in which its
// watches went idle. So it skips nothing that they would not have skipped themselves.

// idleWatches are the idle watches of a node. mu is taken before the lock of wait.Tasks, and under
// no other lock.
type idleWatches struct {
	mu         sync.Mutex
	dispatcher *dispatcher // takes watches that go idle; nil if none runs
}

// dispatcher reads the log for idle watches.
type dispatcher struct {
	readState readState
	reader    *watch

	// Guarded by idleWatches.mu.
	at     cluster.LSN // no entry up to here concerns an idle watch
	passed int64       // bytes of log up to at
	idle   prefixIndex[*watch]
}

// readState is a state and a history in which the position of a watch was found valid.
type readState struct {
	state   *state.Snapshot
	history cluster.History
	limit   cluster.LSN // up to which the log could be shown
}

func (a readState) equal(b readState) bool {
	return a.state == b.state && a.history.Equal(b.history)
}

// idleSpan is what a watch may skip after it was idle. Until it is woken, passed is the
// dispatcher's count at the start. From then on, at is the end of the span, and passed its size.
type idleSpan struct {
	dispatcher *dispatcher // nil once the watch is woken
	at         cluster.LSN
	passed     int64
}

// waitIdle is like wait, but entries that do not concern the watch do not wake it. It reports
// whether the watch could go idle, and whether a tick has woken it.
func (w *watch) waitIdle(ctx context.Context, s signals) (wasIdle, due bool) {
	if !w.goIdle() {
		return false, false
	}
	w.recs = nil // they would keep a chunk that has left the log, while the watch is idle
	select {
	case <-s.moved:
	case <-w.cursor.Wake:
	case <-s.tick:
		due = true
	case <-ctx.Done():
	}
	w.svc.idle.mu.Lock()
	if d := w.span.dispatcher; d != nil {
		d.remove(w)
	}
	w.svc.idle.mu.Unlock()
	if w.span.at > w.at {
		w.at, w.last = w.span.at, replog.VersionAt(w.readState.history, w.span.at)
		w.passed += w.span.passed
	}
	return true, due
}

// goIdle hands the watch to the dispatcher, unless it has to look at the next entry itself.
func (w *watch) goIdle() bool {
	switch last, _ := w.readState.history.Last(); {
	case w.readState.state == nil, w.skip > 0, w.at < w.tell:
		return false
	case w.at < last.First: // missesEnd has to look at the watch's own prefix
		return false
	case w.at > w.readState.limit: // a dispatcher that began there could take no other watch
		return false
	}
	all := &w.svc.idle
	all.mu.Lock()
	defer all.mu.Unlock()
	if w.svc.state.Load() != w.readState.state {
		return false
	}
	if all.dispatcher == nil || !all.dispatcher.readState.equal(w.readState) {
		all.dispatcher = w.newDispatcher()
		w.svc.tasks.Go(all.dispatcher.run)
	}
	if all.dispatcher.at > w.at {
		return false
	}
	all.dispatcher.add(w)
	return true
}

func (w *watch) newDispatcher() *dispatcher {
	r := w.svc.newWatch(nil, Position{}, true)
	r.group = w.group
	r.at = w.at
	r.last = w.last
	r.begun = true
	return &dispatcher{readState: w.readState, reader: r, at: w.at}
}

func (d *dispatcher) add(w *watch) {
	d.idle.add(w.prefix, w)
	w.span = idleSpan{dispatcher: d, passed: d.passed}
}

func (d *dispatcher) remove(w *watch) {
	w.span = idleSpan{at: d.at, passed: d.passed - w.span.passed}
	d.idle.remove(w.prefix, w)
	if d.idle.isEmpty() {
		d.reader.again() // so that it ends
	}
}

func (d *dispatcher) wake(w *watch) {
	d.remove(w)
	w.again()
}

func (d *dispatcher) wakeAll() {
	for w := range d.idle.all() {
		d.wake(w)
	}
}

// run reads the log until no watch is idle. After an error or a change of state it wakes all
// watches, and each finds the cause by itself.
func (d *dispatcher) run(ctx context.Context) {
	r := d.reader
	defer r.close()
	defer d.stop()
	for ctx.Err() == nil {
		s := r.signals(nil)
		b, limit, err := r.read(&r.cursor)
		if err != nil || r.svc.state.Load() != d.readState.state ||
			r.readState.state != nil && !r.readState.equal(d.readState) {
			return
		}
		before := r.at
		if err := d.dispatch(b, limit); err != nil || d.endIfEmpty() {
			return
		}
		if r.at == before {
			r.wait(ctx, s)
		}
	}
}

// endIfEmpty reports whether the dispatcher has no watches. If so, it takes no new ones.
func (d *dispatcher) endIfEmpty() bool {
	all := &d.reader.svc.idle
	all.mu.Lock()
	defer all.mu.Unlock()
	if d.idle.isEmpty() && all.dispatcher == d {
		all.dispatcher = nil
	}
	return d.idle.isEmpty()
}

// stop wakes all watches, and takes no new ones.
func (d *dispatcher) stop() {
	all := &d.reader.svc.idle
	all.mu.Lock()
	defer all.mu.Unlock()
	d.wakeAll()
	if all.dispatcher == d {
		all.dispatcher = nil
	}
}

// dispatch reads whole entries up to limit, and wakes the watches that they concern.
func (d *dispatcher) dispatch(b []byte, limit cluster.LSN) error {
	r := d.reader
	for len(b) > 0 && logentry.LSN(b) <= limit {
		lsn, recs, size, err := logentry.Decode(b, r.recs[:0])
		r.recs = recs
		if err != nil {
			return err
		}
		r.svc.idle.mu.Lock()
		for i := range recs {
			d.wakeFor(&recs[i])
		}
		d.at, d.passed = lsn, d.passed+int64(size)
		if r.passed += int64(size); r.passed > r.svc.cfg.LogBytes/16 {
			r.passed = 0
			d.wakeFeeds()
		}
		r.svc.idle.mu.Unlock()
		b = b[size:]
		r.at = lsn
		r.last = replog.VersionAt(d.readState.history, lsn)
	}
	return nil
}

func (d *dispatcher) wakeFor(r *record.Record) {
	if record.Hidden(r.Slot, r.Key) {
		if r.IsNote() || r.Empties() {
			d.wakeAll()
		}
		return
	}
	for w := range d.idle.of(r.Key) {
		d.wake(w)
	}
}

// wakeFeeds lets feeds tell their positions, which must stay well within the log.
func (d *dispatcher) wakeFeeds() {
	for w := range d.idle.all() {
		if !w.only.IsZero() {
			d.wake(w)
		}
	}
}
