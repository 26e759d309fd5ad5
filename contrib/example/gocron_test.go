package main

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/kvgocron"
	"github.com/hessonite/kv/kvtest"
)

// interval is longer than a failover, so the time of a run tells which one it is.
const interval = 5 * time.Second

// timetable has a job that takes no time, on hosts whose timers differ a little.
type timetable struct {
	start time.Time
	mu    sync.Mutex
	runs  [4]int // in each interval
}

func newTimetable() *timetable { return &timetable{start: time.Now().Add(time.Second)} }

func (tt *timetable) schedule(
	t *testing.T, late time.Duration, o gocron.SchedulerOption,
) gocron.Scheduler {
	s := result(gocron.NewScheduler(o)).of(t)
	result(s.NewJob(gocron.DurationJob(interval), gocron.NewTask(func() {
		tt.mu.Lock()
		defer tt.mu.Unlock()
		tt.runs[time.Since(tt.start)/interval]++
	}), gocron.WithStartAt(gocron.WithStartDateTime(tt.start.Add(late))))).of(t)
	s.Start()
	return s
}

func (tt *timetable) awaitRun(i int) {
	time.Sleep(time.Until(tt.start.Add(time.Duration(i) * interval)))
}

func (tt *timetable) wantEachOnce(t *testing.T) {
	t.Helper()
	tt.awaitRun(len(tt.runs) - 1)
	time.Sleep(interval / 2)
	tt.mu.Lock()
	defer tt.mu.Unlock()
	equal(t, "runs in each interval", tt.runs, [4]int{1, 1, 1, 1})
}

// The failover outlasts the tolerance. So the host that is late gets its answer long after the run.
func TestLockerRunsEachJobOnce(t *testing.T) {
	inFailovers(t, 32, func(t *testing.T, c *split) {
		tt := newTimetable()
		for i, late := range []time.Duration{0, hop, 300 * hop} {
			locker := kvgocron.NewLocker(c.hosts[i].Node(), "shop", 0)
			defer tt.schedule(t, late, gocron.WithDistributedLocker(locker)).Shutdown()
		}
		tt.awaitRun(1)
		c.killSoon()
		tt.wantEachOnce(t)
	})
}

func TestLockerLetsNoRunsOverlap(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		ctx := t.Context()
		a := kvgocron.NewLocker(c.Node(1), "{shop}", time.Second)
		b := kvgocron.NewLocker(c.Node(4), "{shop}", time.Second)
		long := result(a.Lock(ctx, "job")).of(t)
		time.Sleep(12 * time.Second) // longer than the lock's TTL
		is(t, result(b.Lock(ctx, "job")).err, kvgocron.ErrTaken)
		for _, other := range []string{"a", "b", "c", "d"} {
			is(t, result(b.Lock(ctx, other)).of(t).Unlock(ctx), nil)
		}
		c.wantSpread(t, "gocron/")
		is(t, long.Unlock(ctx), nil)
		time.Sleep(time.Second)
		is(t, result(b.Lock(ctx, "job")).of(t).Unlock(ctx), nil)
	})
}

// Even with a tolerance of half a day, a run by hand does not stand in for the scheduled one.
func TestARunByHandLeavesTheScheduleAlone(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		n := kvtest.NewGroup(t, 1).Node(0)
		tonight := gocron.WithStartAt(gocron.WithStartDateTime(time.Now().Add(90 * time.Second)))
		var runs atomic.Int64
		var job gocron.Job
		for range 3 {
			locker := kvgocron.NewLocker(n, "shop", 12*time.Hour)
			s := result(gocron.NewScheduler(gocron.WithDistributedLocker(locker))).of(t)
			defer s.Shutdown()
			count := gocron.NewTask(func() { runs.Add(1) })
			job = result(s.NewJob(gocron.DurationJob(24*time.Hour), count, tonight)).of(t)
			s.Start()
		}
		is(t, job.RunNow(), nil)
		time.Sleep(time.Second)
		equal(t, "runs by hand", runs.Swap(0), 1)
		time.Sleep(90 * time.Second)
		equal(t, "scheduled runs", runs.Load(), 1)
	})
}

// The runs that were due in an outage do not pile up, and the schedule goes on after it.
func TestLockerInAnOutage(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		c.outage()
		for _, h := range c.hosts {
			defer result(withLocker(h)).of(t)()
		}
		time.Sleep(40 * time.Second)
		c.SetQuorum(true)
		time.Sleep(10 * time.Second)
		count := result(c.Node(1).Get(t.Context(), []byte("runs/locker"))).of(t)
		if runs := result(strconv.Atoi(string(count))).of(t); runs < 5 || runs > 13 {
			t.Errorf("%d runs in the ten seconds after the outage", runs)
		}
	})
}

// The store fails over at one run, and the leader stops just after the next.
func TestElectorRunsEachJobOnce(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		tt := newTimetable()
		var stop []func()
		for i, h := range c.hosts {
			elector := kvgocron.NewElector(h.Node(), "shop")
			if i == 0 {
				is(t, elector.IsLeader(t.Context()), nil) // for a job that is due at the start
			} else {
				is(t, elector.IsLeader(t.Context()), kvgocron.ErrNotLeader)
			}
			s := tt.schedule(t, time.Duration(i)*300*hop, gocron.WithDistributedElector(elector))
			stop = append(stop, sync.OnceFunc(func() {
				is(t, s.Shutdown(), nil)
				is(t, elector.Close(), nil)
				is(t, elector.IsLeader(t.Context()), kvgocron.ErrNotLeader)
			}))
			defer stop[i]()
		}
		tt.awaitRun(1)
		c.killSoon()
		tt.awaitRun(2)
		time.Sleep(hop / 2)
		stop[0]()
		tt.wantEachOnce(t)
	})
}

func TestElectorOutlastsAnOutageAndItsLeader(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		ctx := t.Context()
		a := kvgocron.NewElector(c.Node(1), "shop")
		is(t, a.IsLeader(ctx), nil)
		c.outage()
		time.Sleep(10 * time.Second)
		is(t, a.IsLeader(ctx), kvgocron.ErrNotLeader)

		other := kvgocron.NewElector(c.Node(4), "other") // its first try waits
		soon, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		is(t, other.IsLeader(soon), context.DeadlineExceeded)
		is(t, other.Close(), nil)

		c.SetQuorum(true)
		time.Sleep(10 * time.Second)
		is(t, a.IsLeader(ctx), nil)

		b := kvgocron.NewElector(c.Node(4), "shop")
		is(t, b.IsLeader(ctx), kvgocron.ErrNotLeader)
		c.Kill(1)
		time.Sleep(11 * time.Second)
		is(t, a.IsLeader(ctx), kvgocron.ErrNotLeader)
		is(t, b.IsLeader(ctx), nil)
		is(t, a.Close(), kv.ErrClosed)
		is(t, b.Close(), nil)
	})
}
