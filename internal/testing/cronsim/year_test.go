//go:build heavy

package cronsim

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
)

var (
	firstSeed = flag.Int("first", 1, "the first seed")
	seedCount = flag.Int("seeds", 0, "how many seeds to run; by default a few")
)

// Even seeds have a schedule of Periodic, and odd seeds a tenant's schedule in a lane.
func TestAYearOfASchedule(t *testing.T) {
	testkit.Slow(t)
	count := *seedCount
	if count == 0 {
		count = testkit.BySize(2, 2, 8)
	}
	for seed := *firstSeed; seed < *firstSeed+count; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) { newWorld(t, seed).playYear() })
		})
	}
}

func (w *world) playYear() {
	events := []func(){w.calm, w.failure, w.failure, w.death, w.snooze, w.longRun, w.pause, w.skip,
		w.runNow, w.retryDead, w.outage, w.failover, w.newExpression, w.newExpression, w.deployment}
	for end := w.now().AddDate(1, 0, 0); w.now().Before(end) && !w.Failed(); {
		pick(w, events)()
		w.readRecord()
	}
	w.calm()
	w.Logf("%d periods, %d successful runs, skipped: %v", len(w.periods), w.successes, w.reasons)
}

func pick[T any](w *world, all []T) T { return all[w.random.IntN(len(all))] }

// upTo returns a random duration, which is more often short than long.
func (w *world) upTo(limit time.Duration) time.Duration {
	return time.Duration(float64(limit) * w.random.Float64() * w.random.Float64())
}

// presentRun returns the run of the schedule, or the zero Job.
func (w *world) presentRun() rawqueue.Job {
	id := w.stored().Job
	if id == "" {
		return rawqueue.Job{}
	}
	run, err := rawqueue.Named(queueName).Find(w.node().Reader(w.Context()), id)
	w.must(err)
	return run
}

// attempt waits until the run is due, and lets a consumer try it.
func (w *world) attempt(b behaviour) {
	w.jump(w.presentRun().Due().Sub(w.now()))
	w.consume(b)
}

// calm lets all that is under way succeed. Then no period may be left, and the next must run.
func (w *world) calm() {
	w.note("calm")
	for range 20 {
		waiting, err := kv.Collect(w.queue.List(w.node().Reader(w.Context()),
			kvqueue.Filter{State: kvqueue.Waiting}))
		w.must(err)
		if s := w.stored(); len(waiting) == 1 && s.Owed.IsZero() && s.Period.After(w.now()) &&
			w.presentRun().Due().Equal(s.Period) {
			break
		}
		if len(waiting) > 1 { // The retry of a dead run waits for its turn.
			w.jump(2 * time.Minute)
			w.consume(succeed)
		}
		w.attempt(succeed)
	}
	w.must(w.checkAllAccounted())
	next := w.stored().Period
	w.attempt(succeed)
	if p := w.at(next); p == nil || p.fate != ended {
		w.report("the period %v has had no run on a calm day", next)
	}
	w.must(w.checkAllAccounted())
}

var errProvider = errors.New("the provider is down")

func (w *world) failure() {
	for range 1 + w.random.IntN(tries) {
		w.attempt(func(context.Context) error { return errProvider })
	}
}

func (w *world) death() { w.attempt(func(context.Context) error { return errPermanent }) }

func (w *world) snooze() {
	w.attempt(func(context.Context) error { return kvqueue.Snooze(w.upTo(4 * day)) })
}

// longRun lets one attempt last, perhaps through a change of the schedule, and perhaps fail.
func (w *world) longRun() {
	isFirst := true
	w.attempt(func(context.Context) error {
		if !isFirst {
			return nil
		}
		isFirst = false
		w.jump(w.upTo(4 * day))
		if w.random.IntN(3) == 0 {
			w.change()
		}
		w.jump(w.upTo(day))
		return pick(w, []error{nil, nil, errProvider})
	})
}

func (w *world) pause() {
	w.note("pause")
	end := w.lasting(rawqueue.SkipPaused)
	w.transact(func(tx *kv.Tx) error { w.queue.Pause(tx); return nil })
	w.jump(w.upTo(6 * day))
	w.consume(func(context.Context) error { w.report("a job runs in a pause"); return nil })
	w.transact(func(tx *kv.Tx) error { w.queue.Resume(tx); return nil })
	end()
	w.note("resume")
}

func (w *world) skip() {
	for range 1 + w.random.IntN(2) {
		s, run := w.stored(), w.presentRun()
		if run.State() != rawqueue.IsWaiting {
			return
		}
		w.note("cancel the run of %v", s.Period)
		w.transact(func(tx *kv.Tx) error { return w.queue.Cancel(tx, run.ID()) })
		hasBegun := run.AllFailed()+run.Lost > 0 || run.Snoozed || !s.Owed.IsZero()
		if p := w.at(s.Period); p != nil && hasBegun {
			p.fate = ended
		}
	}
}

func (w *world) runNow() {
	s := w.stored()
	if w.presentRun().State() != rawqueue.IsWaiting {
		return
	}
	w.note("run now")
	w.transact(func(tx *kv.Tx) error { return w.queue.RunNow(tx, s.Job) })
	if extra := w.stored().Period; !extra.Equal(s.Period) {
		w.periods = append(w.periods, &period{instants: []time.Time{extra}, fate: open,
			isExtra: true, isOptional: true})
	}
}

func (w *world) retryDead() {
	if len(w.dead) == 0 {
		return
	}
	// IDs begin with the due time, so their order is the same in each run of a seed.
	id := pick(w, slices.Sorted(maps.Keys(w.dead)))
	job, err := rawqueue.Named(queueName).Find(w.node().Reader(w.Context()), id)
	w.must(err)
	w.note("retry the dead run of %v", job.Period)
	w.transact(func(tx *kv.Tx) error { return w.queue.Retry(tx, id) })
	// The period has had its run. The retry is one more that an operator has asked for.
	delete(w.dead, id)
	w.periods = append(w.periods, &period{instants: []time.Time{job.Period}, fate: open,
		isExtra: true, isOptional: true})
}

func (w *world) outage() {
	w.note("outage")
	w.jump(w.upTo(5 * day))
}

// failover kills the primary while a handler runs there.
func (w *world) failover() {
	w.jump(w.presentRun().Due().Sub(w.now()))
	primary := w.cluster.Primary()
	hang := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	w.consumeOn(newQueue(30*time.Second), hang, func() {
		w.note("kill the primary")
		w.cluster.Kill(primary)
		w.cluster.Restart(primary)
	})
	w.jump(time.Minute + w.upTo(2*day))
	w.consumeOn(w.queue, succeed, func() {
		for i := 0; w.presentRun().State() == rawqueue.IsRunning && i < 60; i++ {
			synctest.Sleep(time.Second) // until the consumer has rescued the run
		}
	})
}

func (w *world) newCalendar() calendar {
	c := calendar{days: pick(w, allDays), hours: []int{pick(w, []int{0, 1, 2, 2, 9, 17, 23})},
		minute: w.random.IntN(60), zone: w.newZone()}
	switch w.random.IntN(6) {
	case 0:
		c.days, c.zone, c.isInterval = everyDay, time.UTC, true
	case 1:
		c.days, c.hours = everyDay, []int{c.hours[0] % 8, 12, 20}
	}
	return c
}

func (w *world) newZone() *time.Location {
	zone, err := time.LoadLocation(pick(w, zones))
	w.must(err)
	return zone
}

func (w *world) newExpression() {
	w.jump(w.upTo(day))
	w.change()
}

// change stores another zone, another time of day, or a schedule that is all new.
func (w *world) change() {
	c, other := w.calendar, w.newCalendar()
	switch choice := w.random.IntN(3); {
	case choice == 0 && !c.isInterval:
		c.zone = other.zone
	case choice == 1:
		c.hours, c.minute = other.hours[:1], other.minute
	default:
		c = other
	}
	w.store(c)
	w.readRecord()
	w.ledger.change(c)
}

// deployment takes the schedule away for a while, and stores it again with another value.
func (w *world) deployment() {
	if w.declarer != nil {
		w.note("the declaring process stops")
		w.transact(w.declarer.Leave)
		w.isDeclared = false
	} else {
		w.note("stop the schedule")
		w.transact(func(tx *kv.Tx) error {
			return w.queue.StopRepeatingTx(tx, scheduleName, w.lane()...)
		})
		w.readRecord()
	}
	for range w.random.IntN(3) {
		w.jump(w.upTo(3 * day))
		w.consume(succeed)
	}
	w.value++
	w.store(w.calendar)
}
