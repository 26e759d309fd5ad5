package rawqueue

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hessonite/kv"
)

// A lane that has a job to start has a turn, and its head names that turn. A full or empty lane has
// none, and costs nothing.
//
// Whatever may give a lane a job to start rings its bell, and touches neither the head nor the
// turn. So producers and endings conflict with nobody. Consumers answer the bell, and visit the
// lane when its turn has come. Both read the head and change it, so they go one after the other.
// They only peek at the jobs and the seats: what they miss has rung the bell.

func (q Queue) ring(tx *kv.Tx, l Lane, s space) { tx.Add(q.Key(Bells+string(l)), 1, s...) }

// Rules are what a consumer goes by in a lane.
type Rules struct {
	Now     time.Time // by which jobs are due
	PerLane int       // 0 means no limit
}

// KeepsPlace reports whether a lane with that turn is in line, so that its bell changes nothing.
// The visit that takes it out of line rings the bell.
func (r Rules) KeepsPlace(turn string) bool {
	at, _ := Timing(turn)
	return turn != "" && isDue(turn, r.Now) && at.Sub(r.Now) < ClockSlack
}

// sight is what a transaction sees of a lane.
type sight struct {
	first []string // the places of the first waiting jobs; none if the lane is full
	seats int      // that are taken; 0 if they do not count
}

// look peeks at up to count waiting jobs. The transaction has read the head.
func (q Queue) look(tx *kv.Tx, l Lane, r Rules, count int) (s sight, err error) {
	s.first, err = q.places(tx.Peek(), l.in(laneWaiting), kv.Limit(count))
	if err != nil || r.PerLane == 0 || len(s.first) == 0 {
		return s, err
	}
	seats, err := q.places(tx.Peek(), l.in(laneRunning), kv.Limit(r.PerLane))
	if s.seats = len(seats); s.seats == r.PerLane {
		s.first = nil
	}
	return s, err
}

// places returns the places that begin with prefix.
func (q Queue) places(r kv.Reader, prefix string, opts ...kv.ScanOption) (found []string, _ error) {
	for it, err := range r.Scan(q.Key(prefix), append(opts, kv.KeysOnly())...) {
		if err != nil {
			return nil, err
		}
		found = append(found, q.Place(it.Key))
	}
	return found, nil
}

// turnOf returns the place of a lane's turn, or "".
func (q Queue) turnOf(tx *kv.Tx, l Lane) (string, error) {
	place, err := tx.Get(q.Key(heads + string(l)))
	if err == nil {
		_, err = tx.Get(q.Key(string(place))) // somebody may have deleted it by its key
	}
	if errors.Is(err, kv.ErrNotFound) {
		return "", nil
	}
	return string(place), err
}

// setTurn replaces the turn of a lane. Each may be "".
func (q Queue) setTurn(tx *kv.Tx, l Lane, old, turn string, s space) {
	if old != "" {
		tx.Delete(q.Key(old))
	}
	if head := q.Key(heads + string(l)); turn == "" {
		tx.Delete(head)
	} else {
		tx.Set(head, []byte(turn), s...)
		tx.Set(q.Key(turn), nil, s...)
	}
}

// Answer gives the lane of a bell the turn that it needs, and then deletes the bell. It reports
// false if the bell has rung again meanwhile, and so is still there.
//
// The turns of all lanes may not fit into the reserve of a full store. So a lane without one gets
// it there only if it is due, and if urgent says that few lanes are in line.
func (q Queue) Answer(
	ctx context.Context, n *kv.Node, bell string, r Rules, urgent bool,
) (bool, error) {
	rung, err := n.Lookup(ctx, q.Key(bell), kv.Linearizable())
	if errors.Is(err, kv.ErrNotFound) {
		return true, nil
	} else if err == nil {
		err = n.Transact(ctx, func(tx *kv.Tx) error {
			return q.answer(tx, LaneAt(bell), r, urgent)
		})
	}
	if err != nil {
		return false, err
	}
	err = n.Delete(ctx, q.Key(bell), kv.IfVersion(rung.Version))
	if errors.Is(err, kv.ErrConflict) {
		return false, nil
	}
	return err == nil, err
}

func (q Queue) answer(tx *kv.Tx, l Lane, r Rules, urgent bool) error {
	old, err := q.turnOf(tx, l)
	if err != nil || r.KeepsPlace(old) {
		return err
	}
	s, err := q.look(tx, l, r, 1)
	turn, due := "", len(s.first) > 0 && isDue(s.first[0], r.Now)
	if due {
		turn = l.turn(r.Now, true)
	} else if len(s.first) > 0 {
		turn = l.turn(DueOf(s.first[0]), false)
	}
	if turn == old {
		return err // most often the lane is empty, and its last job has ended
	} else if old != "" || due && urgent {
		q.setTurn(tx, l, old, turn, reserve)
	} else {
		q.setTurn(tx, l, old, turn, ordinary)
	}
	return err
}

// Visit says what to claim in a lane.
type Visit struct {
	Rules
	Lane  Lane
	Turn  string // which the visit uses up
	Count int    // of jobs, at most
}

// Visit claims the first due jobs of a lane, and moves its turn behind those of the others. It does
// nothing if another visit has used the turn.
func (q Queue) Visit(tx *kv.Tx, c Claim, v Visit) (t Taken, _ error) {
	// The run keeps both, which saves a round trip.
	if _, err := tx.GetMany(q.keys([]string{heads + string(v.Lane), v.Turn})); err != nil {
		return t, err
	}
	old, err := q.turnOf(tx, v.Lane)
	if err != nil {
		return t, err
	} else if v.Turn != old {
		if _, err = tx.Get(q.Key(v.Turn)); err == nil { // somebody has deleted its head
			tx.Delete(q.Key(v.Turn))
			q.ring(tx, v.Lane, reserve)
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
	if i := slices.IndexFunc(due, func(place string) bool { return !isDue(place, v.Now) }); i >= 0 {
		due = due[:i]
	}
	if v.PerLane > 0 {
		v.Count = min(v.Count, v.PerLane-s.seats)
	}
	t, err = q.Take(tx, c, due[:min(len(due), v.Count)])
	turn := ""
	switch full := v.PerLane > 0 && s.seats+len(t.Jobs) == v.PerLane; {
	case !full && t.Handled < len(due):
		if turn, t.More = v.Lane.turn(v.Now, true), true; turn == old {
			turn = v.Lane.turn(v.Now.Add(time.Microsecond), true) // consumers must see a new one
		}
	case !full || s.seats > 0: // otherwise nothing can start before one of these jobs ends
		q.ring(tx, v.Lane, reserve)
	}
	q.setTurn(tx, v.Lane, old, turn, reserve)
	return t, err
}
