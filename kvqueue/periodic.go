package kvqueue

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/rawqueue/periodic"
)

// Periodic declares a cron job: it returns a component for kvhost.Start that stores a schedule, whose
// runs are those of [Queue.Repeat]. The queue also needs a Worker, on any host.
//
// The schedule stops when a release removes or renames it: it is held once a later start of the same
// program lacks it, and no running process declares it. A program is a main package. A start that
// declares the schedule again resumes it at its next period, and logs the periods that are left out.
// A hold of less than five minutes counts as a restart and costs no run, unless a new schedule of
// the queue has taken the place of the held one. For a schedule that stays for good, use Repeat.
//
// A full store does not keep the host from starting. The schedule is stored once there is room.
func Periodic[T any](q *Queue[T], name string, s Schedule, v T) kv.Part {
	return kv.PartFunc(func(ctx context.Context, n *kv.Node) error {
		if q == nil {
			return fmt.Errorf("%w: Periodic needs a queue", kv.ErrInvalid)
		}
		err := q.prepareSchedule(ctx, n, name, s, &v)
		if err != nil {
			return fmt.Errorf("the periodic job %q of queue %q: %w", name, q.name, err)
		}
		return nil
	})
}

// declaredSchedule is a schedule of Periodic on one node.
type declaredSchedule struct {
	*queue
	node     *kv.Node
	series   rawqueue.SeriesName
	schedule rawqueue.Schedule
	data     []byte
	start    *periodic.Start // nil if no host prepares the part
}

func (q *queue) prepareSchedule(
	ctx context.Context, n *kv.Node, name string, s Schedule, v any,
) error {
	if name == "" {
		return errEmptyName
	}
	series, data, err := q.checkSchedule(name, s, v, nil)
	if err != nil {
		return err
	}
	d := &declaredSchedule{queue: q, node: n, series: series, schedule: rawqueue.Schedule(s),
		data: data}
	d.start = periodic.Join(ctx, n, q.store.DeclarationKey(series), d.keepRunning)
	err = d.declare(ctx)
	if errors.Is(err, kv.ErrFull) { // the program must start, to delete something
		d.warn("a schedule waits until the store has room")
		n.Go(d.declareLater)
		return nil
	}
	return err
}

// declare stores the schedule.
func (d *declaredSchedule) declare(ctx context.Context) error {
	var missed rawqueue.Missed
	err := d.node.Transact(ctx, func(tx *kv.Tx) (err error) {
		keep := d.options.KeepDone
		if d.start == nil { // nobody would know which schedules a later start lacks
			return d.store.Repeat(tx, d.series, d.schedule, d.data, keep)
		}
		missed, err = d.store.Declare(tx, d.start, d.series, d.schedule, d.data, keep)
		return err
	})
	if err != nil {
		return err
	}
	if !missed.First.IsZero() {
		d.warn("a held schedule is resumed, and skips the periods in between",
			"first", missed.First.Format(time.RFC3339), "until", missed.Resumed.Format(time.RFC3339))
	}
	return nil
}

// declareLater calls declare until it succeeds, or the node closes.
func (d *declaredSchedule) declareLater(ctx context.Context) {
	for sleep(ctx, fullPause) {
		if d.declare(ctx) == nil {
			return
		}
	}
}

func (d *declaredSchedule) warn(message string, pairs ...any) {
	hook.NodeOf(d.node).Logger().With("queue", d.name, "schedule", d.series.Text()).
		Warn(message, pairs...)
}

// keepRunning lets the schedule run until ctx ends, even if a later start drops it.
func (d *declaredSchedule) keepRunning(ctx context.Context) {
	// Only the first period that nobody has vouched for is made up for, so no two may pass unseen.
	pause := periodic.CheckEvery
	if d.schedule.Every > 0 {
		pause = min(pause, max(d.schedule.Every, time.Second))
	}
	hasVouched := false
	for sleep(ctx, pause) {
		check, cancel := context.WithTimeout(ctx, periodic.CheckEvery)
		isDropped, err := d.store.Vouch(check, d.node, d.series)
		cancel()
		hasVouched = hasVouched || isDropped
		if err != nil && ctx.Err() == nil {
			d.options.Logger.Info("the store has failed; trying again", "to", "check a schedule",
				"error", err)
		}
	}
	if hasVouched {
		leave, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = d.store.Leave(leave, d.node, d.series) // or else its promise runs out
	}
}
