package kvqueue

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
)

// Schedule says when a periodic job is due. It has either an interval in Every, or a cron
// expression in Cron.
//
// The fields of a cron expression take lists, ranges, steps and names:
//
//	*/15 8-18 * * mon-fri
//
// L and $ are refused, and 31 skips the short months. So for the end of a month, run on the 1st.
//
// If a job runs at most once a day before and after a change, each date has one run: a date that has
// had its run gets no second one, and a run whose new time has passed today starts at once. If only
// Zone changes, the same holds for each local time, except that a job of every hour just continues.
// Both also hold if you stop the schedule, and begin it again within a day. No period runs twice
// after an update of the zone's data either.
type Schedule struct {
	// A period begins at each multiple of Every since 1970, plus Offset. That goes by UTC, so
	// Schedule{Every: 24 * time.Hour, Offset: 3 * time.Hour} is 03:00 UTC each night.
	Every  time.Duration `json:"every"`
	Offset time.Duration `json:"offset,omitempty"`

	// Cron has five fields, as in "0 9 * * mon-fri": the minute, the hour, the day of the month,
	// the month and the day of the week. Or it is one of @hourly, @daily, @midnight, @weekly,
	// @monthly, @yearly and @annually. If both kinds of days are restricted, a day needs to match
	// only one, and neither may begin with a star: write 1-31/2 for */2.
	Cron string `json:"cron,omitempty"`
	// Zone is the time zone of Cron, such as "Europe/Berlin". Default: UTC. A time that a change of
	// the clocks skips counts at that change, and a time that it repeats counts only the first
	// time, unless the job runs in every hour. If only Zone changes, each local time still has one run.
	Zone string `json:"zone,omitempty"`
}

// Repeat makes a job with the value v run once in each period of a schedule, in the whole cluster,
// until StopRepeating. Each process may call it when it starts: a call with the same name replaces
// the schedule and the value, and adds no job. The first run is in the next period. If a run is due
// or has failed when the schedule or the value changes, a new run takes over its period at once.
//
// A run is a job like any other. It is tried again if its host dies, and after an error, at the
// latest when the next period begins. The next run is put when it is done or dead. So runs never
// overlap. Periods that pass meanwhile are skipped, logged and recorded, and [Job.Since] lets the
// next run cover them. No period runs twice, even if the time steps back. The name is any text of 1
// to about 1,000 bytes. A schedule of [Periodic] with that name then stays for good.
func (q *Queue[T]) Repeat(ctx context.Context, n *kv.Node, name string, s Schedule, v T) error {
	if name == "" {
		return errEmptyName
	}
	return n.Transact(ctx, func(tx *kv.Tx) error { return q.RepeatTx(tx, name, s, v) })
}

var errEmptyName = fmt.Errorf("%w: the name of a periodic job is empty", kv.ErrInvalid)

// RepeatTx is Repeat as a part of a transaction, such as the one that creates a tenant. The name is
// one part of a key, as for kvtable.K. If RepeatTx fails, return its error from the transaction.
//
// The only option that it takes is Lane. The runs are then jobs of that lane, and the schedule is
// stored with the lane's partition. Its name belongs to the lane, so all tenants may use the same.
//
// A queue can have many thousands of schedules. A consumer reads them once when it starts.
func (q *Queue[T]) RepeatTx(tx *kv.Tx, name any, s Schedule, v T, opts ...PutOption) error {
	return q.repeat(tx, name, s, &v, opts)
}

func (q *queue) repeat(tx *kv.Tx, name any, s Schedule, v any, opts []PutOption) error {
	series, data, err := q.checkSchedule(name, s, v, opts)
	if err != nil {
		return err
	}
	return q.store.Repeat(tx, series, rawqueue.Schedule(s), data, q.options.KeepDone)
}

// checkSchedule returns the name and the value of a periodic job as they are stored.
func (q *queue) checkSchedule(
	name any, s Schedule, v any, opts []PutOption,
) (rawqueue.SeriesName, []byte, error) {
	series, err := seriesName(name, opts)
	if err != nil {
		return "", nil, err
	}
	err = rawqueue.Schedule(s).Check()
	if err != nil {
		return "", nil, fmt.Errorf("%w: %w", kv.ErrInvalid, err)
	}
	data, err := q.encode(v)
	return series, data, err
}

// StopRepeating ends what Repeat has begun. A run that has begun goes on to its end. It is no error
// if there is no such name. The name of a stopped schedule stays in the store for 30 days.
func (q *Queue[T]) StopRepeating(ctx context.Context, n *kv.Node, name string) error {
	return n.Transact(ctx, func(tx *kv.Tx) error {
		if err := q.StopRepeatingTx(tx, name); !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		return nil
	})
}

// StopRepeatingTx is StopRepeating as a part of a transaction. Give it the name and the Lane that
// RepeatTx got. It fails with kv.ErrNotFound if there is no such schedule, so a forgotten lane does
// not leave one running.
func (q *Queue[T]) StopRepeatingTx(tx *kv.Tx, name any, opts ...PutOption) error {
	stored, err := seriesName(name, opts)
	if err != nil {
		return err
	}
	return q.store.StopRepeating(tx, stored)
}

func seriesName(name any, opts []PutOption) (rawqueue.SeriesName, error) {
	var c putConfig
	for _, o := range opts {
		o(&c)
	}
	part, err := encodePart("the name of a periodic job", name)
	switch {
	case err != nil || c.fault != nil:
		return "", cmp.Or(err, c.fault)
	case c != putConfig{Order: rawqueue.Order{Lane: c.Lane}}:
		return "", fmt.Errorf("%w: a periodic job takes no option but Lane", kv.ErrInvalid)
	case len(part) > MaxUniqueSize:
		return "", fmt.Errorf("%w: the name of a periodic job takes more than %d bytes in a key",
			kv.ErrInvalid, MaxUniqueSize)
	}
	return rawqueue.NameSeries(c.Lane, part), nil
}

// Repeating describes a periodic job.
type Repeating[T any] struct {
	Name     string // as text
	Schedule Schedule
	Value    T         // zero if it cannot be decoded
	JobID    string    // of the run that waits or runs
	Period   time.Time // of that run, in the zone of the schedule
	// Key and Lane are the name and the lane for StopRepeatingTx. Texts come back as string, and
	// integers as int64 or uint64. Lane is nil for a periodic job without one.
	Key, Lane any
	// Held says that no running process declares this schedule of Periodic. JobID may then be
	// empty.
	Held bool
}

// Schedules yields the periodic jobs of the queue. An error is the last thing that it yields.
func (q *Queue[T]) Schedules(r kv.Reader) iter.Seq2[Repeating[T], error] {
	return func(yield func(Repeating[T], error) bool) {
		declared, err := q.store.Declarations(r)
		if err != nil {
			yield(Repeating[T]{}, err)
			return
		}
		for p, err := range q.store.AllSeries(r) {
			out := Repeating[T]{Name: p.Name.Text(), Schedule: Schedule(p.Given()), JobID: p.Job,
				Period: p.Period, Key: p.Name.Part(), Lane: p.Name.Lane().Part()}
			out.Held = rawqueue.IsHeld(r, declared[p.Name])
			if json.Unmarshal(p.Value, &out.Value) != nil {
				out.Value = *new(T)
			}
			if !yield(out, err) {
				return
			}
		}
	}
}
