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
// The schedule runs while a running process declares it. So it stops when a release removes or
// renames it, and also while the only service that declares it is down. For a schedule that stays
// for good, as when a tool stores it and exits, use Repeat.
//
// A start replaces the stored schedule and value. When the last process with those has gone, such
// as a canary, a running process with another declaration puts its own back.
//
// A run that falls due while nobody declares the schedule is held. It runs when a start declares
// the schedule again, and the later periods are left out. But it becomes a dead letter if the job
// may have run under a new name meanwhile: see "Cron" in docs/jobs.md.
//
// A host stores its schedules once all its parts are prepared. A full store does not keep it from
// starting: a new schedule is stored once there is room. Outside a host's start, Prepare is Repeat.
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
	d := &declaredSchedule{queue: q, node: n, key: string(q.store.DeclarationKey(series))}
	d.declarer = rawqueue.Declarer{Queue: q.store, Name: series, Schedule: rawqueue.Schedule(s),
		Data: data, KeepDone: q.options.KeepDone}
	if periodic.Join(ctx, n, d) {
		return nil
	}
	return n.Transact(ctx, func(tx *kv.Tx) error { return q.repeat(tx, name, s, v, nil) })
}

// declaredSchedule is a schedule of Periodic on one node. It implements periodic.Schedule.
type declaredSchedule struct {
	*queue
	node     *kv.Node
	key      string
	declarer rawqueue.Declarer
	// postponed is the argument of Store, while the store has no room for the schedule.
	postponed map[string]bool
}

// Key returns the key of the schedule's declaration.
func (d *declaredSchedule) Key() string { return d.key }

// Store stores the schedule, or leaves that to Keep if the store is full.
func (d *declaredSchedule) Store(ctx context.Context, declared map[string]bool) error {
	err := d.declare(ctx, declared)
	if errors.Is(err, kv.ErrFull) { // the program must start, to delete something
		d.warn("a schedule waits until the store has room")
		d.postponed = declared
		return nil
	}
	if err != nil {
		return fmt.Errorf("the periodic job %q of queue %q: %w", d.declarer.Name.Text(), d.name, err)
	}
	return nil
}

func (d *declaredSchedule) declare(ctx context.Context, declared map[string]bool) error {
	var resumed rawqueue.Resumed
	err := d.node.Transact(ctx, func(tx *kv.Tx) (err error) {
		resumed, err = d.declarer.Declare(tx, declared)
		return err
	})
	if err != nil {
		return err
	}
	if resumed.NewName != "" {
		d.warn("a held run is now a dead letter, because it may have run under another name; "+
			"if so delete it, and otherwise retry it",
			"period", resumed.Period.Format(time.RFC3339), "other", resumed.NewName.Text())
	}
	for _, skip := range resumed.Skips {
		d.warn(skippedText, aboutSkip(skip)...)
	}
	return nil
}

func (d *declaredSchedule) warn(message string, pairs ...any) {
	hook.NodeOf(d.node).Logger().With("queue", d.name, "schedule", d.declarer.Name.Text()).
		Warn(message, pairs...)
}

// Keep lets the schedule run until ctx ends.
func (d *declaredSchedule) Keep(ctx context.Context) {
	for d.postponed != nil && sleep(ctx, fullPause) {
		if d.declare(ctx, d.postponed) == nil {
			d.postponed = nil
		}
	}
	for sleep(ctx, d.declarer.Schedule.CheckEvery()) {
		check, cancel := context.WithTimeout(ctx, periodic.CheckEvery)
		err := d.declarer.Check(check, d.node)
		cancel()
		if err != nil && ctx.Err() == nil {
			d.options.Logger.Info("the store has failed; trying again", "to", "check a schedule",
				"error", err)
		}
	}
	leave, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = d.node.Transact(leave, d.declarer.Leave) // or else its voucher runs out
}
