// The part of the program that only today's code can build: its own orders, and the test.

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"example.com/programs/driver"
	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
)

func init() {
	release, share, before = "today", shareJobs, keepHeld
	options.PerLane, options.Tracer, options.KeepDone = 2, tracer{}, time.Hour
	orders["tenant"], orders["in-lane"], orders["kept"] = tenant, inLane, kept
	orders["hold"], orders["put-new"], orders["both"] = hold, putNew, both
	orders["cron"], orders["run-later"], orders["schedules"] = cron, runLater, schedules
}

// tracer gives each job a field that the old release does not know.
type tracer struct{}

func (tracer) Inject(context.Context) string { return "trace" }

func (tracer) Start(ctx context.Context, _ kvqueue.Try) (context.Context, func(error)) {
	return ctx, func(error) {}
}

var (
	holds atomic.Bool
	held  = make(chan struct{}, 100)
)

// hold makes this process run a job of each kind until it is killed. It must have the only
// consumer.
func hold(ctx context.Context, n *kv.Node, _ string) error {
	holds.Store(true)
	err := n.Transact(ctx, func(tx *kv.Tx) error {
		return errors.Join(putOne(tx, "held"), putOne(tx, newKind+"lane-held", kvqueue.Lane(0)),
			putOne(tx, newKind+"coalesced-held", kvqueue.Coalesce("held")))
	})
	for i := 0; i < 3 && err == nil; i++ {
		select {
		case <-held:
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return err
}

func keepHeld(ctx context.Context, j *job) {
	if holds.Load() && strings.HasSuffix(j.Value, "held") {
		held <- struct{}{}
		<-ctx.Done()
	}
}

// putNew puts jobs that the old release must leave alone. Some are due only after a rollback.
func putNew(ctx context.Context, n *kv.Node, phase string) (err error) {
	for i := 0; i < 20 && err == nil; i++ {
		value := fmt.Sprint(newKind, phase, i)
		delay := kvqueue.Delay(time.Duration(i%2) * 2 * time.Second)
		err = n.Transact(ctx, func(tx *kv.Tx) error {
			return errors.Join(putOne(tx, value+"-lane", kvqueue.Lane(i%3), delay),
				putOne(tx, value+"-unique", kvqueue.Lane(i%3), kvqueue.Unique(value), delay),
				putOne(tx, value+"-coalesced", kvqueue.Coalesce(value), delay),
				putOne(tx, value+"-own", kvqueue.Lane(i%3), kvqueue.CoalesceInLane(value), delay),
				putOne(tx, value+"-once", kvqueue.Lane(i%3), kvqueue.UniqueInLane(value), delay))
		})
	}
	return err
}

// both waits until each release has finished a job.
func both(ctx context.Context, n *kv.Node, _ string) error { return awaitKeys(ctx, n, "by/", 2) }

// cron begins a series, or changes one with Every.
func cron(ctx context.Context, n *kv.Node, name string) error {
	return q.Repeat(ctx, n, name, kvqueue.Schedule{Cron: "@ANNUALLY", Zone: "Europe/Berlin"}, name)
}

// tenant begins a series in a lane, under a name that no earlier release accepts.
func tenant(ctx context.Context, n *kv.Node, value string) error {
	return n.Transact(ctx, func(tx *kv.Tx) error {
		return q.RepeatTx(tx, "zoë's bill", kvqueue.Schedule{Every: 200 * time.Millisecond}, value,
			kvqueue.Lane("zoë"))
	})
}

// inLane waits until a run of that series is in its lane, and then stops it.
func inLane(ctx context.Context, n *kv.Node, _ string) error {
	return errors.Join(await(ctx, n, func() (string, error) {
		runs := kvqueue.Filter{Lane: "zoë", State: kvqueue.Waiting}
		for _, err := range q.List(n.Reader(ctx), runs) {
			return "", err
		}
		return "a run in the tenant's lane", nil
	}), n.Transact(ctx, func(tx *kv.Tx) error {
		return q.StopRepeatingTx(tx, "zoë's bill", kvqueue.Lane("zoë"))
	}))
}

// kept checks that the records of done jobs have outlasted the old release.
func kept(ctx context.Context, n *kv.Node, value string) error {
	for j, err := range q.List(n.Reader(ctx), kvqueue.Filter{State: kvqueue.Done}) {
		if err != nil || j.Value == value {
			return err
		}
	}
	return fmt.Errorf("lost: the record of the job %s", value)
}

// runLater makes the run of a series due, while the queue is paused. The orders resume and
// schedules end that pause.
func runLater(ctx context.Context, n *kv.Node, name string) error {
	err := n.Transact(ctx, func(tx *kv.Tx) error { q.Pause(tx); return nil })
	for p, failure := range q.Schedules(n.Reader(ctx)) {
		if err = errors.Join(err, failure); err == nil && p.Name == name {
			err = n.Transact(ctx, func(tx *kv.Tx) error { return q.RunNow(tx, p.JobID) })
		}
	}
	return err
}

// schedules waits for a run of each of the named series, and until each has a further one.
func schedules(ctx context.Context, n *kv.Node, names string) error {
	err := n.Transact(ctx, func(tx *kv.Tx) error { q.Resume(tx); return nil })
	for name := range strings.FieldsSeq(names) {
		err = errors.Join(err, awaitKeys(ctx, n, "done/"+name+"/", 1))
	}
	return errors.Join(err, await(ctx, n, func() (string, error) {
		var living []string
		for p, err := range q.Schedules(n.Reader(ctx)) {
			if err != nil {
				return "", err
			} else if j, _ := q.Get(n.Reader(ctx), p.JobID); j.State == kvqueue.Waiting {
				living = append(living, p.Name)
			}
		}
		if slices.Sort(living); strings.Join(living, " ") != names {
			return fmt.Sprintf("got runs of %q, want %s", living, names), nil
		}
		return "", nil
	}))
}

func shareJobs(dir, oldProgram string) {
	ids := []string{"old", "old2", "changing"}
	peers, hosts := driver.FreePeers(ids), make([]driver.Host, len(ids))
	for i, id := range ids {
		hosts[i] = driver.Start(oldProgram, dir, id, peers)
		defer func() { hosts[i].Kill() }()
	}
	old := hosts[0]
	replace := func(program string) driver.Host {
		hosts[2].Kill()
		hosts[2] = driver.Start(program, dir, ids[2], peers)
		return hosts[2]
	}
	all := func(h driver.Host, orders ...string) {
		for _, order := range orders {
			h.Expect(order, "ok")
		}
	}
	all(hosts[2], "repeat tick", "repeat changed", "put first")

	today := replace(os.Args[0])
	all(today, "work", "repeat tick", "cron "+newKind+"yearly", "ticks changed", "drain", "hold")
	all(today, "tenant "+newKind+"tenant")
	all(old, "work", "put mixed")
	all(hosts[1], "work")
	all(today, "put mixed", "put-new mixed", "both", "ticks tick", "cron changed")
	all(today, "run-later "+newKind+"yearly", "put last", "put-new last")

	back := replace(oldProgram) // today's consumer dies with jobs of each kind
	all(back, "resume", "work", "repeat tick", "put back", "drain", "ticks tick")
	all(back, "ticks "+newKind+"tenant")

	today = replace(os.Args[0])
	all(today, "resume", "work", "ticks "+newKind+"tenant", "in-lane", "kept first-old0")
	all(today, "schedules changed "+newKind+"yearly tick", "drain", "ticks tick")
}
