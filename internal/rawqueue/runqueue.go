package rawqueue

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hessonite/kv"
)

// The run queue has one entry for each lane that has a job to start, and the lane's pointer names
// that entry. A full or empty lane has none, and costs nothing.
//
// Whatever may give a lane a job to start sets its ready flag, and touches neither the pointer nor
// the entry. So producers and endings conflict with nobody. Consumers enqueue a lane whose flag is
// set, and dequeue a batch of its jobs when its entry is due. Both read the pointer and change it,
// so they go one after the other. They only peek at the waiting and the running jobs: whatever they
// miss has set the flag again.

// markReady sets a lane's ready flag. It is a counter, so each call gives it a new version.
func (q Queue) markReady(tx *kv.Tx, l Lane, s space) {
	tx.Add(q.Key(ReadyFlags+string(l)), 1, s...)
}

// Rules are what a consumer goes by in a lane.
type Rules struct {
	Now     time.Time // by which jobs are due
	PerLane int       // 0 means no limit
}

// IsQueued reports whether a lane with that entry is due in the run queue, so that its ready flag
// changes nothing. The Dequeue that removes the entry sets the flag.
func (r Rules) IsQueued(entry string) bool {
	at, _ := Timing(entry)
	return entry != "" && isDue(entry, r.Now) && at.Sub(r.Now) < ClockSlack
}

// laneView is what a transaction sees of a lane.
type laneView struct {
	first   []string // the queue keys of the first waiting jobs; none if the lane is full
	running int      // jobs, up to PerLane; 0 without that limit
}

// look peeks at up to count waiting jobs. The transaction has read the pointer.
func (q Queue) look(tx *kv.Tx, l Lane, r Rules, count int) (s laneView, err error) {
	s.first, err = q.queueKeys(tx.Peek(), l.in(laneWaiting), kv.Limit(count))
	if err != nil || r.PerLane == 0 || len(s.first) == 0 {
		return s, err
	}
	running, err := q.queueKeys(tx.Peek(), l.in(laneRunning), kv.Limit(r.PerLane))
	if s.running = len(running); s.running == r.PerLane {
		s.first = nil
	}
	return s, err
}

// queueKeys returns the queue keys that begin with prefix.
func (q Queue) queueKeys(
	r kv.Reader, prefix string, opts ...kv.ScanOption,
) (found []string, _ error) {
	for it, err := range r.Scan(q.Key(prefix), append(opts, kv.KeysOnly())...) {
		if err != nil {
			return nil, err
		}
		found = append(found, q.QueueKey(it.Key))
	}
	return found, nil
}

// entryOf returns the queue key of a lane's run-queue entry, or "".
func (q Queue) entryOf(tx *kv.Tx, l Lane) (string, error) {
	qkey, err := tx.Get(q.Key(entryPointers + string(l)))
	if err == nil {
		_, err = tx.Get(q.Key(string(qkey))) // somebody may have deleted it by its key
	}
	if errors.Is(err, kv.ErrNotFound) {
		return "", nil
	}
	return string(qkey), err
}

// setEntry replaces the run-queue entry of a lane. Each may be "".
func (q Queue) setEntry(tx *kv.Tx, l Lane, old, entry string, s space) {
	if old != "" {
		tx.Delete(q.Key(old))
	}
	pointer := q.Key(entryPointers + string(l))
	if entry == "" {
		tx.Delete(pointer)
	} else {
		tx.Set(pointer, []byte(entry), s...)
		tx.Set(q.Key(entry), nil, s...)
	}
}

// Enqueue gives the lane of a ready flag the run-queue entry that it needs, and then clears the
// flag. It reports false if the flag was set again meanwhile, and so is still there.
//
// The entries of all lanes may not fit into the reserve of a full store. So a lane without one gets
// it there only if it is due, and if urgent says that few lanes are in the run queue.
func (q Queue) Enqueue(
	ctx context.Context, n *kv.Node, readyFlag string, r Rules, urgent bool,
) (bool, error) {
	set, err := n.Lookup(ctx, q.Key(readyFlag), kv.Linearizable())
	if errors.Is(err, kv.ErrNotFound) {
		return true, nil
	} else if err == nil {
		err = n.Transact(ctx, func(tx *kv.Tx) error {
			return q.enqueue(tx, LaneAt(readyFlag), r, urgent)
		})
	}
	if err != nil {
		return false, err
	}
	err = n.Delete(ctx, q.Key(readyFlag), kv.IfVersion(set.Version))
	if errors.Is(err, kv.ErrConflict) {
		return false, nil
	}
	return err == nil, err
}

func (q Queue) enqueue(tx *kv.Tx, l Lane, r Rules, urgent bool) error {
	old, err := q.entryOf(tx, l)
	if err != nil || r.IsQueued(old) {
		return err
	}
	s, err := q.look(tx, l, r, 1)
	entry, due := "", len(s.first) > 0 && isDue(s.first[0], r.Now)
	if due {
		entry = l.entry(r.Now, true)
	} else if len(s.first) > 0 {
		entry = l.entry(DueOf(s.first[0]), false)
	}
	if entry == old {
		return err // most often the lane is empty, and its last job has ended
	} else if old != "" || due && urgent {
		q.setEntry(tx, l, old, entry, reserve)
	} else {
		q.setEntry(tx, l, old, entry, ordinary)
	}
	return err
}

// Dequeue says what to claim in a lane.
type Dequeue struct {
	Rules
	Lane  Lane
	Entry string // of the run queue, which is used up
	Count int    // of jobs, at most
}

// Dequeue claims the first due jobs of a lane, and moves its entry behind those of the others. It
// does nothing if another call has used the entry.
func (q Queue) Dequeue(tx *kv.Tx, c Claim, v Dequeue) (t Taken, _ error) {
	// The run keeps both, which saves a round trip.
	if _, err := tx.GetMany(q.keys([]string{entryPointers + string(v.Lane), v.Entry})); err != nil {
		return t, err
	}
	old, err := q.entryOf(tx, v.Lane)
	if err != nil {
		return t, err
	} else if v.Entry != old {
		if _, err = tx.Get(q.Key(v.Entry)); err == nil { // somebody has deleted its pointer
			tx.Delete(q.Key(v.Entry))
			q.markReady(tx, v.Lane, reserve)
		} else if errors.Is(err, kv.ErrNotFound) {
			err = nil
		}
		return t, err
	}
	s, err := q.look(tx, v.Lane, v.Rules, v.Count+1)
	if err != nil {
		return t, err
	}
	due := s.first
	if i := slices.IndexFunc(due, func(qkey string) bool { return !isDue(qkey, v.Now) }); i >= 0 {
		due = due[:i]
	}
	if v.PerLane > 0 {
		v.Count = min(v.Count, v.PerLane-s.running)
	}
	t, err = q.Take(tx, c, due[:min(len(due), v.Count)])
	entry := ""
	switch full := v.PerLane > 0 && s.running+len(t.Jobs) == v.PerLane; {
	case !full && t.Handled < len(due):
		if entry, t.More = v.Lane.entry(v.Now, true), true; entry == old {
			entry = v.Lane.entry(v.Now.Add(time.Microsecond), true) // consumers must see a new one
		}
	case !full || s.running > 0: // otherwise nothing can start before one of these jobs ends
		q.markReady(tx, v.Lane, reserve)
	}
	q.setEntry(tx, v.Lane, old, entry, reserve)
	return t, err
}
