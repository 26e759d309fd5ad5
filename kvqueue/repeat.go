package kvqueue

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
)

// Schedule says when a periodic job is due. It has either Every or Cron.
type Schedule struct {
	// A period begins at each multiple of Every since 1970, plus Offset. That goes by UTC, so
	// Schedule{Every: 24 * time.Hour, Offset: 3 * time.Hour} is 03:00 UTC each night.
	Every  time.Duration `json:"every"`
	Offset time.Duration `json:"offset,omitempty"`

	// Cron has five fields, as in "0 9 * * mon-fri": the minute, the hour, the day of the month,
	// the month and the day of the week. Or it is one of @hourly, @daily, @weekly, @monthly and
	// @yearly. Consumers of v0.4 do not see such a schedule, nor its runs.
	Cron string `json:"cron,omitempty"`
	// Zone is the time zone of Cron, such as "Europe/Berlin". Default: UTC. A time that a change of
	// the clocks skips counts at that change, and a time that it repeats counts only the first
	// time.
	Zone string `json:"zone,omitempty"`
}

// Repeat makes a job with the value v run once in each period of a schedule, in the whole cluster,
// until StopRepeating. Each process may call it when it starts: a call with the same name replaces
// the schedule and the value, and adds no job. The first run is in the next period. If a run is due
// or has failed when the schedule or the value changes, a new run takes over its period at once.
//
// A run is a job like any other. It is tried again if its host dies, and after an error, at the
// latest when the next period begins. The next run is put when it is done or dead. So runs never
// overlap, and periods that pass meanwhile are left out. A name follows the rule for that of a
// queue.
func (q *Queue[T]) Repeat(ctx context.Context, n *kv.Node, name string, s Schedule, v T) error {
	if !rawqueue.IsName(name) {
		return fmt.Errorf(`%w: the name %.100q is not 1 to 100 letters, digits, or "_.-"`,
			kv.ErrInvalid, name)
	} else if err := rawqueue.Schedule(s).Check(); err != nil {
		return fmt.Errorf("%w: %w", kv.ErrInvalid, err)
	}
	data, err := q.encode(v)
	if err != nil {
		return err
	}
	return n.Transact(ctx, func(tx *kv.Tx) error {
		return q.store.Repeat(tx, name, rawqueue.Schedule(s), data)
	})
}

// StopRepeating ends what Repeat has begun. A run that has begun goes on to its end. It is no error
// if there is no such name.
func (q *Queue[T]) StopRepeating(ctx context.Context, n *kv.Node, name string) error {
	return n.Transact(ctx, func(tx *kv.Tx) error { return q.store.StopRepeating(tx, name) })
}

// Repeating describes a periodic job.
type Repeating[T any] struct {
	Name     string
	Schedule Schedule
	Value    T         // zero if it cannot be decoded
	JobID    string    // of the run that waits or runs
	Period   time.Time // of that run, in the zone of the schedule
}

// Schedules yields the periodic jobs of the queue. An error is the last thing that it yields.
func (q *Queue[T]) Schedules(r kv.Reader) iter.Seq2[Repeating[T], error] {
	return func(yield func(Repeating[T], error) bool) {
		for p, err := range q.store.AllSeries(r) {
			out := Repeating[T]{Name: p.Name, Schedule: Schedule(p.Given()), JobID: p.Job,
				Period: p.Period}
			if json.Unmarshal(p.Value, &out.Value) != nil {
				out.Value = *new(T)
			}
			if !yield(out, err) {
				return
			}
		}
	}
}
