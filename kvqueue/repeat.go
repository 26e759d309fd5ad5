package kvqueue

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv"
)

// Schedule says when a periodic job is due: at each multiple of Every since 1970, plus Offset. It
// goes by UTC, so Schedule{Every: 24 * time.Hour, Offset: 3 * time.Hour} is 03:00 UTC each night.
type Schedule struct {
	Every  time.Duration `json:"every"`
	Offset time.Duration `json:"offset,omitempty"`
}

// next returns the first beginning of a period after t.
func (s Schedule) next(t time.Time) time.Time {
	into := (time.Duration(t.UnixNano())%s.Every - s.Offset%s.Every + 2*s.Every) % s.Every
	return t.Add(s.Every - into).Round(0).UTC()
}

// series is a periodic job. It has one job at a time, whose end puts the next. So no period can
// complete twice, and no process has to keep a timer.
type series struct {
	Schedule
	Value  json.RawMessage `json:"value"`
	Job    string          `json:"job"`    // the ID of the present one
	Period time.Time       `json:"period"` // of that job
	Ended  time.Time       `json:"ended,omitzero"`
	// Stopped series are kept, so that a later Repeat knows the last run.
	Stopped bool `json:"stopped,omitempty"`
}

const maxEvery = 50 * 365 * 24 * time.Hour

// Repeat makes a job with the value v run once in each period of a schedule, in the whole cluster,
// until StopRepeating. Each process may call it when it starts: a call with the same name replaces
// the schedule and the value, and adds no job. The first run is in the next period.
//
// A run is a job like any other. It is tried again after an error, and if its host dies. The next
// run is put when it is done or dead. So runs never overlap, and periods that pass meanwhile are
// left out. A name follows the rule for that of a queue.
func (q *Queue[T]) Repeat(ctx context.Context, n *kv.Node, name string, s Schedule, v T) error {
	if !validName.MatchString(name) || s.Every < time.Millisecond || s.Every > maxEvery {
		return fmt.Errorf("%w: Repeat needs a name, and a period from 1 ms to 50 years",
			kv.ErrInvalid)
	}
	data, err := q.encode(v)
	if err != nil {
		return err
	}
	return n.Transact(ctx, func(tx *kv.Tx) error {
		p, err := q.series(tx, name)
		if err != nil || p.Schedule == s && bytes.Equal(p.Value, data) && !p.Stopped {
			return err
		}
		withdrawn, err := q.withdraw(tx, p)
		if err != nil {
			return err
		}
		period := p.Period
		if p.Schedule != s || p.Stopped {
			period = s.next(later(time.Now(), p.Ended))
		}
		if p.Schedule, p.Value, p.Stopped = s, data, false; withdrawn || p.Job == "" {
			return q.begin(tx, name, p, period)
		}
		return q.writeSeries(tx, name, p) // the job has begun, and its end will put the next
	})
}

// StopRepeating ends what Repeat has begun. A run that has begun goes on to its end. It is no error
// if there is no such name.
func (q *Queue[T]) StopRepeating(ctx context.Context, n *kv.Node, name string) error {
	return n.Transact(ctx, func(tx *kv.Tx) error {
		p, err := q.series(tx, name)
		if err != nil || p.Job == "" {
			return err
		}
		withdrawn, err := q.withdraw(tx, p)
		if p.Stopped, p.Value = true, nil; withdrawn {
			p.Job = ""
		}
		return cmp.Or(err, q.writeSeries(tx, name, p))
	})
}

func (q *queue) series(tx *kv.Tx, name string) (p series, _ error) {
	raw, err := tx.Get(q.keys.key(schedules, name))
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return p, err
	} else if json.Unmarshal(raw, &p) != nil || p.Every <= 0 || p.Every > maxEvery {
		return series{}, nil // what cannot be read must keep no job from ending
	}
	return p, nil
}

// withdraw deletes the present job of a series if it has not begun, and reports that.
func (q *queue) withdraw(tx *kv.Tx, p series) (bool, error) {
	key := q.keys.key(waiting, waitingName(p.Period, p.Job))
	_, err := tx.Get(key)
	if errors.Is(err, kv.ErrNotFound) {
		return false, nil
	}
	tx.Delete(key)
	return true, err
}

// begin puts the job of a period.
func (q *queue) begin(tx *kv.Tx, name string, p series, period time.Time) error {
	p.Job, p.Period = q.newID(period), period
	q.wait(tx, p.Job, entry{history{Schedule: name, Period: period}, p.Value}, period)
	return q.writeSeries(tx, name, p)
}

func (q *queue) writeSeries(tx *kv.Tx, name string, p series) error {
	raw, err := json.Marshal(p)
	tx.Set(q.keys.key(schedules, name), raw)
	return err
}

// repeatAfter puts the job that follows one which has ended. Its period is a later one even if this
// host's clock is slow.
func (q *queue) repeatAfter(tx *kv.Tx, id string, e entry) error {
	p, err := q.series(tx, e.Schedule)
	if err != nil || p.Job != id {
		return err
	}
	if p.Ended, p.Job = p.Period, ""; p.Stopped {
		return q.writeSeries(tx, e.Schedule, p)
	}
	return q.begin(tx, e.Schedule, p, p.next(later(time.Now(), p.Ended)))
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
