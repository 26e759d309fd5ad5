package conflict

import "time"

// A run that has locked ahead has all that it needs, and its commit is on its way. If an older run
// broke it, it would come back as the older one, and break the next holder in turn. Each of these
// losses keeps the key idle for a round trip. So an older run lets it finish, unless it waits
// itself. The table does not see waits in other groups, so there is a limit.

// aheadGrace is for how long older runs wait for a lock that was taken ahead.
const aheadGrace = 50 * time.Millisecond

// Ahead says that the read takes locks with which its run begins.
func (rd *Read) Ahead() *Read {
	rd.ahead = true
	return rd
}

// admitInGrace is admit for the read of a run that takes locks.
func (t *Table) admitInGrace(rd *Read) *Wait {
	w := t.letFinish(rd)
	if w == nil {
		w = t.admit(&rd.asker, rd.scope, rd.run)
	}
	rd.run.noteWait(w)
	rd.run.ahead = rd.ahead
	return w
}

// letFinish returns a Wait if a younger run has its grace in the read's scope. The read then has a
// place in the queues, so it is the next.
func (t *Table) letFinish(rd *Read) *Wait {
	for e, use := range t.overlapping(rd.scope) {
		if h := e.of; !h.ahead || h.blocked || !rd.id.Beats(h.id) || !rd.meets(e, use) {
			continue
		}
		now, until := time.Now(), e.since.Add(aheadGrace)
		if !now.Before(until) {
			continue
		}
		t.arrive(&rd.asker, now)
		if rd.place == nil {
			rd.place = &holder{id: rd.id, mode: rd.mode, waits: true, formed: now}
			t.enter(rd.place, rd.scope, nil)
		}
		return rd.waitFor(e, until, rd.run)
	}
	return nil
}

// noteWait notes whether a request of the run has to wait. If so, its grace ends. r may be nil.
func (r *Run) noteWait(w *Wait) {
	if r == nil {
		return
	}
	if w != nil && r.ahead && !r.blocked {
		r.wake()
	}
	r.blocked = w != nil
}
