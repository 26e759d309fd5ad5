//go:build heavy

package deploysim

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue/periodic"
	model "github.com/hessonite/kv/internal/testing/deploymodel"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvqueue"
)

const (
	cronSteps = 30
	// cronPeriod leaves room for a few steps.
	cronPeriod = time.Minute
	// takeover is how long the other processes may need to replace the voucher of one that has
	// stopped.
	takeover = 3 * periodic.CheckEvery
)

// cronJob is the value of a schedule.
type cronJob struct {
	Schedule int
	Value    uint8
}

type cronProcess struct {
	model.Schedules
	host int
}

// cronWorld has a queue twice: in the model, and in the store.
type cronWorld struct {
	*rig
	queue     *kvqueue.Queue[cronJob]
	processes []cronProcess

	model model.Queue
	// dead counts the dead letters of each schedule, as the model has them.
	dead [model.Names]int
	// due is the period of each schedule's run that the model has waiting or held.
	due [model.Names]time.Time

	mu   sync.Mutex
	runs []string // since the last comparison
}

func TestCron(t *testing.T) {
	testkit.Slow(t)
	forSeeds(t, testkit.BySize(6, 30, 200), func(r *rig) {
		w := &cronWorld{rig: r, queue: kvqueue.New[cronJob]("cron", kvqueue.Options{})}
		for range cronSteps {
			w.step()
			time.Sleep(time.Second)
			w.compare()
		}
	})
}

func (w *cronWorld) step() {
	next := time.Now().Truncate(cronPeriod).Add(cronPeriod)
	choice := w.random.IntN(10)
	switch {
	case choice < 2 || time.Until(next) < takeover+5*time.Second:
		w.beginPeriod(next)
	case len(w.processes) == 0 || choice < 5 && len(w.processes) < maxProcesses:
		w.start(pick(w.rig, model.CronPrograms()))
	default:
		w.stop(w.random.IntN(len(w.processes)))
	}
}

func (w *cronWorld) beginPeriod(period time.Time) {
	w.note("the period %s begins", period.UTC().Format(time.TimeOnly))
	time.Sleep(time.Until(period))
	for i, s := range w.model {
		if s.Run == model.Scheduled {
			w.due[i] = period
		}
	}
	w.model.BeginPeriod()
}

func (w *cronWorld) start(d model.Schedules) {
	w.note("start %s", d.Name)
	w.parts = nil
	for i, value := range d.Values {
		if value != 0 {
			w.parts = append(w.parts, kvqueue.Periodic(w.queue, fmt.Sprint(i),
				kvqueue.Schedule{Every: cronPeriod}, cronJob{i, value}))
		}
	}
	if d.Works {
		w.parts = append(w.parts, kvqueue.Worker(w.queue, model.Names, w.handle))
	}
	w.processes = append(w.processes, cronProcess{d, w.hosts.AddWorker()})
	dead := w.model.Declare(d)
	for i := range w.dead {
		if dead.Has(i) {
			w.dead[i]++
		}
	}
}

func (w *cronWorld) stop(i int) {
	w.note("stop %s", w.processes[i].Name)
	w.hosts.Stop(w.processes[i].host)
	stopped := w.processes[i]
	w.processes = slices.Delete(w.processes, i, i+1)
	for name, value := range stopped.Values {
		declares := func(p cronProcess) bool { return p.Values[name] != 0 }
		if value != 0 && slices.ContainsFunc(w.processes, declares) {
			time.Sleep(takeover)
			return
		}
	}
}

func (w *cronWorld) handle(_ context.Context, _ *kv.Node, j *kvqueue.Job[cronJob]) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.runs = append(w.runs, describeRun(j.Value, j.Period))
	return nil
}

func describeRun(j cronJob, period time.Time) string {
	return fmt.Sprintf("schedule %d with %d for %s", j.Schedule, j.Value,
		period.UTC().Format(time.TimeOnly))
}

// compare lets the model do what the processes have done by themselves, and compares the results.
func (w *cronWorld) compare() {
	var running []model.Schedules
	for _, p := range w.processes {
		running = append(running, p.Schedules)
	}
	w.model.TakeOver(running)
	var want []string
	if slices.ContainsFunc(running, func(d model.Schedules) bool { return d.Works }) {
		for i, value := range w.model.Claim(running) {
			if value != 0 {
				want = append(want, describeRun(cronJob{i, value}, w.due[i]))
			}
		}
	}
	w.compareRuns(want)
	w.compareSchedules(running)
	w.compareDeadLetters()
}

func (w *cronWorld) compareRuns(want []string) {
	w.mu.Lock()
	got := w.runs
	w.runs = nil
	w.mu.Unlock()
	slices.Sort(got)
	if !slices.Equal(got, want) {
		w.fail("got the runs %q, want %q", got, want)
	}
}

// scheduleState is what the model and the store must agree on.
type scheduleState struct {
	Value      uint8
	Run        model.RunState
	IsDeclared bool
}

func (w *cronWorld) compareSchedules(running []model.Schedules) {
	var got, want [model.Names]scheduleState
	for i, s := range w.model {
		declares := func(d model.Schedules) bool { return d.Values[i] != 0 }
		want[i] = scheduleState{s.Value, s.Run, slices.ContainsFunc(running, declares)}
	}
	for s, err := range w.queue.Schedules(w.store().Reader(w.Context())) {
		w.must(err)
		state := scheduleState{Value: s.Value.Value, Run: model.Waiting, IsDeclared: !s.Held}
		if s.JobID == "" {
			state.Run = model.Held
		} else if s.Period.After(time.Now()) {
			state.Run = model.Scheduled
		}
		got[s.Value.Schedule] = state
	}
	if got != want {
		w.fail("got the schedules %+v, want %+v", got, want)
	}
}

func (w *cronWorld) compareDeadLetters() {
	var got [model.Names]int
	for j, err := range w.queue.Dead(w.store().Reader(w.Context()), "") {
		w.must(err)
		got[j.Value.Schedule]++
	}
	if got != w.dead {
		w.fail("got %v dead letters of the schedules, want %v", got, w.dead)
	}
}
