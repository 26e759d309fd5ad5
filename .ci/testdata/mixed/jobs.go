// Both releases share a queue and sessions: side by side, after a rollback, and when the level has
// risen. The transaction that puts a job with the value V also sets put/V. The one that finishes it
// adds one to done/V.

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvqueue"
)

func init() {
	story("jobs", shareJobs)
	for name, do := range map[string]func(context.Context, *kv.Node, string) error{
		"work": work, "hold": hold, "put": put, "put-shared": putShared, "drain": drain,
		"every": every, "cron": cron, "tenant": tenant, "stop-tenant": stopTenant, "ticks": ticks,
		"worked": worked, "shown": shown, "pause": pause, "resume": resume, "run-now": runNow,
		"schedules": schedules, "produce": produce, "has-put": hasPut,
	} {
		orders[name] = func(ctx context.Context, h *kvhost.Host, arg string) (any, error) {
			return nil, do(ctx, h.Node(), arg)
		}
	}
}

func shareJobs(s *site) {
	s.found(old, old, old)
	change := func(program string) {
		s.kill("c")
		s.start("c", program)
		s.settle()
	}
	s.do("c", "every tick", "every changed", "put first", "put-shared first", "login early")

	change(today)
	s.do("c", "shown first-c", "put-shared first", "work", "every tick", "cron yearly")
	s.do("c", "ticks changed", "drain", "hold", "tenant")
	s.do("a", "work", "put mixed", "put-shared old-first")
	s.do("b", "work")
	s.do("c", "put mixed", "put-shared old-first", "put-shared new-first")
	s.do("a", "put-shared new-first", "worked a")
	s.do("c", "worked c", "ticks tick", "cron changed")
	s.shareSessions("a", "c")
	s.do("c", "pause", "run-now yearly", "put last", "login late")

	change(old) // today's consumer dies with jobs of each kind
	s.do("c", "shown last-c", "resume", "work", "every tick", "put back", "drain")
	s.do("c", "ticks tick", "ticks tenant", "shown first-c")
	s.hasSession("late", true)
	s.do("c", "pause", "put-shared waiting")

	// What the last release has stored still counts under the formats of today's level.
	for _, id := range peerIDs {
		s.replace(id, today)
	}
	s.raise()
	s.do("c", "put-shared waiting", "put-shared first", "put-shared old-first", "resume", "work")
	s.do("c", "shown back-c", "ticks tenant", "stop-tenant", "schedules changed tick yearly")
	s.do("c", "drain", "ticks tick")
	for _, token := range []string{"early", "late"} {
		s.hasSession(token, true)
		s.do("c", "login "+token, "logout "+token)
		s.hasSession(token, false)
	}
}

type job = kvqueue.Job[string]

var q = kvqueue.New[string]("q", kvqueue.Options{Lease: 3 * time.Second, Tries: 2, PerLane: 2,
	KeepDone: time.Hour, Backoff: func(int) time.Duration { return 50 * time.Millisecond }})

// work starts a consumer. A third of its tries fail, so each release rewrites and buries jobs.
func work(_ context.Context, n *kv.Node, _ string) error {
	n.Go(func(ctx context.Context) {
		_ = q.Work(ctx, n, 8, func(ctx context.Context, j *job) error {
			if holds.Load() && strings.HasSuffix(j.Value, "held") {
				held <- struct{}{}
				<-ctx.Done()
			}
			if rand.N(3) == 0 {
				return errors.New("bad luck")
			}
			return n.Transact(ctx, func(tx *kv.Tx) error {
				if j.Period.IsZero() {
					tx.Add([]byte("done/"+j.Value), 1)
				} else {
					tx.Add(fmt.Append(nil, "done/", j.Value, "/", j.Period.UnixMicro()), 1)
				}
				tx.Add([]byte("by/"+self), 1)
				return j.Done(tx)
			})
		})
	})
	return nil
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
		return errors.Join(putOne(tx, "held"), putOne(tx, "lane-held", kvqueue.Lane(0)),
			putOne(tx, "coalesced-held", kvqueue.Coalesce("held")))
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

func putOne(tx *kv.Tx, value string, opts ...kvqueue.PutOption) error {
	tx.Set([]byte("put/"+value), nil)
	return q.Put(tx, value, opts...)
}

const jobsOfAKind = 8

// put puts jobs of this host alone. Their values begin with PHASE-ID.
func put(ctx context.Context, n *kv.Node, phase string) (err error) {
	for i := 0; i < jobsOfAKind && err == nil; i++ {
		v, lane := fmt.Sprint(phase, "-", self, i), kvqueue.Lane(i%3)
		delay := kvqueue.Delay(time.Duration(i%2) * time.Second)
		err = n.Transact(ctx, func(tx *kv.Tx) error {
			return errors.Join(putOne(tx, v, delay), putOne(tx, v+"-lane", lane, delay),
				putOne(tx, v+"-coalesced", kvqueue.Coalesce(v), delay),
				putOne(tx, v+"-own", lane, kvqueue.Coalesce(v), delay))
		})
	}
	return err
}

// produce starts a load that puts jobs. Their values begin with the phase.
func produce(_ context.Context, n *kv.Node, phase string) error {
	return repeat(func(ctx context.Context) error {
		time.Sleep(50 * time.Millisecond) // the consumers must keep up
		value := fmt.Sprint(phase, "-", steps.Load())
		return n.Transact(ctx, func(tx *kv.Tx) error { return putOne(tx, value) })
	})
}

// hasPut checks how many jobs were ever put.
func hasPut(ctx context.Context, n *kv.Node, want string) error {
	got, err := n.Count(ctx, []byte("put/"), kv.Linearizable())
	if err != nil || fmt.Sprint(got) != want {
		return fmt.Errorf("got %d jobs, %v; want %s", got, err, want)
	}
	return nil
}

// putShared puts jobs with each kind of unique key. They are the same for each caller.
func putShared(ctx context.Context, n *kv.Node, phase string) (err error) {
	for i := 0; i < jobsOfAKind && err == nil; i++ {
		v, lane := fmt.Sprint("unique-", phase, i), kvqueue.Lane(i%3)
		err = n.Transact(ctx, func(tx *kv.Tx) error {
			return errors.Join(putOne(tx, v, kvqueue.Unique(v)),
				putOne(tx, v+"-lane", lane, kvqueue.Unique(v+"-lane")),
				putOne(tx, v+"-own", lane, kvqueue.Unique(v+"-own")))
		})
	}
	return err
}

// shown checks that List and Get find each job of one call of put, whatever its state.
func shown(ctx context.Context, n *kv.Node, prefix string) error {
	return await(ctx, n, func() (string, error) { // a job that changes its state may be missed
		found := map[string]bool{}
		for j, err := range q.List(n.Reader(ctx), kvqueue.Filter{}) {
			if err != nil {
				return "", err
			}
			if !strings.HasPrefix(j.Value, prefix) {
				continue
			}
			if got, err := q.Get(n.Reader(ctx), j.ID); err != nil || got.Value != j.Value {
				return "", fmt.Errorf("the job %s: got %q, %v", j.Value, got.Value, err)
			}
			found[j.Value] = true
		}
		if len(found) != 4*jobsOfAKind {
			return fmt.Sprintf("got %d jobs of %s, want %d", len(found), prefix, 4*jobsOfAKind), nil
		}
		return "", nil
	})
}

var often = kvqueue.Schedule{Every: 200 * time.Millisecond}

func every(ctx context.Context, n *kv.Node, name string) error {
	return q.Repeat(ctx, n, name, often, name)
}

// cron begins a series, or changes one with Every.
func cron(ctx context.Context, n *kv.Node, name string) error {
	return q.Repeat(ctx, n, name, kvqueue.Schedule{Cron: "@ANNUALLY", Zone: "Europe/Berlin"}, name)
}

// tenant begins a series in a lane.
func tenant(ctx context.Context, n *kv.Node, _ string) error {
	return n.Transact(ctx, func(tx *kv.Tx) error {
		return q.RepeatTx(tx, "zoë's bill", often, "tenant", kvqueue.Lane("zoë"))
	})
}

func stopTenant(ctx context.Context, n *kv.Node, _ string) error {
	return n.Transact(ctx, func(tx *kv.Tx) error {
		return q.StopRepeatingTx(tx, "zoë's bill", kvqueue.Lane("zoë"))
	})
}

func pause(ctx context.Context, n *kv.Node, _ string) error {
	return n.Transact(ctx, func(tx *kv.Tx) error {
		q.Pause(tx)
		return nil
	})
}

func resume(ctx context.Context, n *kv.Node, _ string) error {
	return n.Transact(ctx, func(tx *kv.Tx) error {
		q.Resume(tx)
		return nil
	})
}

// runNow makes the run of a series due.
func runNow(ctx context.Context, n *kv.Node, name string) error {
	for p, err := range q.Schedules(n.Reader(ctx)) {
		if err != nil {
			return err
		}
		if p.Name == name {
			return n.Transact(ctx, func(tx *kv.Tx) error { return q.RunNow(tx, p.JobID) })
		}
	}
	return fmt.Errorf("there is no series %s", name)
}

// schedules waits for a run of each of the named series, and until each has a further one.
func schedules(ctx context.Context, n *kv.Node, names string) (err error) {
	for name := range strings.FieldsSeq(names) {
		err = errors.Join(err, awaitKeys(ctx, n, "done/"+name+"/", 1))
	}
	return errors.Join(err, await(ctx, n, func() (string, error) {
		var living []string
		for p, err := range q.Schedules(n.Reader(ctx)) {
			if err != nil {
				return "", err
			}
			if j, _ := q.Get(n.Reader(ctx), p.JobID); j.State == kvqueue.Waiting {
				living = append(living, p.Name)
			}
		}
		slices.Sort(living)
		if strings.Join(living, " ") != names {
			return fmt.Sprintf("got runs of %q, want %s", living, names), nil
		}
		return "", nil
	}))
}

// await retries dead jobs until lacks returns "".
func await(ctx context.Context, n *kv.Node, lacks func() (string, error)) error {
	for said := "an answer"; ; time.Sleep(100 * time.Millisecond) {
		for j, err := range q.Dead(n.Reader(ctx), "") {
			if err == nil { // otherwise the next round finds it
				_ = n.Transact(ctx, func(tx *kv.Tx) error { return q.Retry(tx, j.ID) })
			}
		}
		what, err := lacks()
		if ctx.Err() != nil {
			return fmt.Errorf("lost or stuck: %s", said)
		}
		if err != nil || what == "" {
			return err
		}
		said = what
	}
}

// drain waits until each job is done, and none is left that could be a duplicate. None may be done
// twice.
func drain(ctx context.Context, n *kv.Node, _ string) error {
	return await(ctx, n, func() (string, error) {
		r := n.Reader(ctx)
		for _, state := range []kvqueue.State{kvqueue.Waiting, kvqueue.Running, kvqueue.Dead} {
			for j, err := range q.List(r, kvqueue.Filter{State: state}) {
				if err != nil || strings.HasPrefix(j.Value, "unique-") {
					return "the end of the job " + j.Value, err
				}
			}
		}
		done := map[string]bool{}
		for it, err := range r.Scan([]byte("done/")) {
			if err != nil || string(it.Value) != "1" {
				return "", fmt.Errorf("%s: got %q and %v, want 1", it.Key, it.Value, err)
			}
			done[strings.TrimPrefix(string(it.Key), "done/")] = true
		}
		for it, err := range r.Scan([]byte("put/")) {
			if value := strings.TrimPrefix(string(it.Key), "put/"); !done[value] {
				return "the job " + value, err
			}
		}
		return "", nil
	})
}

// worked waits until a host has finished a job.
func worked(ctx context.Context, n *kv.Node, id string) error {
	return awaitKeys(ctx, n, "by/"+id, 1)
}

// ticks waits for three more runs of a periodic job.
func ticks(ctx context.Context, n *kv.Node, name string) error {
	first, err := n.Count(ctx, []byte("done/"+name+"/"))
	if err != nil {
		return err
	}
	return awaitKeys(ctx, n, "done/"+name+"/", first+3)
}

func awaitKeys(ctx context.Context, n *kv.Node, prefix string, want int) error {
	return await(ctx, n, func() (string, error) {
		if got, err := n.Count(ctx, []byte(prefix)); got < want {
			return fmt.Sprintf("got %d keys in %s, want %d", got, prefix, want), err
		}
		return "", nil
	})
}
