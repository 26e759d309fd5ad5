//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

const month = 30 * 24 * time.Hour

// believed runs f with one host, whose clock is believed because it is the only one. shift sets it.
func believed(t *testing.T, f func(t *testing.T, c *kvtest.Hosts, shift func(time.Duration))) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 1)
		c.Settle()
		f(t, c, func(d time.Duration) {
			c.ShiftClock(0, d)
			for c.Node(0).Now().Sub(time.Now().Add(d)).Abs() > time.Second {
				time.Sleep(100 * time.Millisecond)
			}
		})
	})
}

// within waits until ok holds.
func within(t *testing.T, limit time.Duration, what string, ok func() bool) {
	t.Helper()
	for began := time.Now(); !ok(); time.Sleep(limit / 50) {
		if time.Since(began) > limit {
			t.Fatalf("want within %v: %s", limit, what)
		}
	}
}

func TestJobsGoByTheClustersTime(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c, q := kvtest.NewHosts(t, 3), New[string]("q", Options{})
		c.Settle()
		c.ShiftClock(0, -month)
		c.ShiftClock(1, month)
		time.Sleep(3 * time.Second)
		d := newDiary()
		put(t, c.Node(0), q, "behind", Delay(1500*time.Millisecond))
		put(t, c.Node(1), q, "ahead", Delay(3200*time.Millisecond))
		work(c.Node(2), q, 1, func(_ context.Context, j *Job[string]) error {
			d.note(j.Value)
			return nil
		})
		time.Sleep(5 * time.Second)
		d.has(t, "1s behind", "3s ahead")
	})
}

func TestScheduleResumesAfterAClockWasAhead(t *testing.T) {
	testkit.Slow(t)
	for name, fails := range map[string]bool{"waiting": false, "in a backoff": true} {
		t.Run(name, func(t *testing.T) {
			believed(t, func(t *testing.T, c *kvtest.Hosts, shift func(time.Duration)) {
				q, n := New[int]("q", Options{Backoff: steady}), c.Node(0)
				var runs atomic.Int64
				must(t, q.Repeat(t.Context(), n, "p", Schedule{Every: 3 * time.Second}, 0))
				work(n, q, 1, func(_ context.Context, j *Job[int]) error {
					if runs.Add(1); fails && time.Until(j.Period) > time.Hour {
						return errors.New("no")
					}
					return nil
				})
				shift(month)
				within(t, 15*time.Second, "three runs", func() bool { return runs.Load() >= 3 })
				shift(0)
				runs.Store(0)
				within(t, 20*time.Second, "three more", func() bool { return runs.Load() >= 3 })
			})
		})
	}
}

func TestASmallStepBackRunsNoPeriodTwice(t *testing.T) {
	testkit.Slow(t)
	believed(t, func(t *testing.T, c *kvtest.Hosts, shift func(time.Duration)) {
		q, n := New[int]("q", Options{}), c.Node(0)
		var last, runs atomic.Int64
		shift(15 * time.Second)
		must(t, q.Repeat(t.Context(), n, "p", Schedule{Every: time.Second}, 0))
		work(n, q, 1, func(_ context.Context, j *Job[int]) error {
			if runs.Add(1); last.Swap(j.Period.Unix()) >= j.Period.Unix() {
				t.Errorf("got the period %v again", j.Period)
			}
			return nil
		})
		within(t, 5*time.Second, "two runs", func() bool { return runs.Load() >= 2 })
		shift(0)
		within(t, 30*time.Second, "more runs", func() bool { return runs.Load() >= 5 })
	})
}

func TestJobsDoNotWaitForAClockThatWasAhead(t *testing.T) {
	testkit.Slow(t)
	believed(t, func(t *testing.T, c *kvtest.Hosts, shift func(time.Duration)) {
		n, q := c.Node(0), New[string]("q", Options{Remember: 3 * time.Second,
			Backoff: func(int) time.Duration { return 9 * time.Second }})
		var ran atomic.Int64
		handle := func(_ context.Context, j *Job[string]) error {
			if j.Value == "fails" && j.Try == 1 {
				return errors.New("no")
			} else if ran.Add(1); j.Value == "delayed" {
				t.Error("got a delayed job early")
			}
			return nil
		}
		shift(month)
		put(t, n, q, "fails")
		put(t, n, q, "done", Unique("key"))
		ctx, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		_ = q.Work(ctx, n, 1, handle)
		put(t, n, q, "prompt")
		put(t, n, q, "delayed", Delay(time.Second))
		shift(0)
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) (err error) {
			for range headSize { // so the others are beyond what a consumer loads
				err = errors.Join(err, q.Put(tx, "delayed", Delay(time.Hour)))
			}
			return err
		}))
		put(t, n, q, "duplicate", Unique("key"))
		work(n, q, 1, handle)
		within(t, time.Second, "the prompt job", func() bool { return ran.Load() == 2 })
		within(t, 10*time.Second, "the failed job", func() bool { return ran.Load() == 3 })
		put(t, n, q, "again", Unique("key"))
		within(t, time.Second, "the unique job", func() bool { return ran.Load() == 4 })
	})
}

func TestAPromptJobIsDueWhateverItsTime(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, h := New[int]("q", Options{}), head{whole: true}
		put(t, n, q, 0, Delay(time.Millisecond))
		time.Sleep(time.Second)
		put(t, n, q, 0)
		for it, err := range n.Scan(t.Context(), q.Prefix()) {
			must(t, err)
			h.add(q.store.QueueKey(it.Key))
		}
		chosen, _ := h.choose(share{of: 1}, 2, moment{wall: time.Now().Add(-month)})
		if len(chosen) != 1 || chosen[0] != h.jobs[1] {
			t.Errorf("got %d jobs, want the second", len(chosen))
		}
	})
}

func TestLeasesFromAClockThatWasAheadEnd(t *testing.T) {
	testkit.Slow(t)
	believed(t, func(t *testing.T, c *kvtest.Hosts, shift func(time.Duration)) {
		q, n := New[int]("q", Options{Lease: 9 * time.Second}), c.Node(0)
		var runs atomic.Int64
		handle := func(ctx context.Context, _ *Job[int]) error {
			runs.Add(1)
			<-ctx.Done()
			return ctx.Err()
		}
		shift(month)
		idle := q.store.Key(rawqueue.Consumers + "idle")
		must(t, n.Set(t.Context(), idle, rawqueue.LeaseValue(idleLease), kv.TTL(idleLease)))
		w := c.AddWorker()
		work(c.Node(w), q, 1, handle)
		put(t, n, q, 0)
		within(t, 5*time.Second, "the first try", func() bool { return runs.Load() == 1 })
		work(n, q, 1, handle)
		time.Sleep(time.Second)
		c.Kill(w)
		shift(0)
		within(t, 25*time.Second, "the second try", func() bool { return runs.Load() == 2 })
		if it, err := n.Lookup(t.Context(), idle); err != nil ||
			time.Until(it.ExpiresAt) > time.Hour {
			t.Errorf("got an idle lease until %v, and %v", it.ExpiresAt, err)
		}
	})
}

func TestASlowClockRepeatsNoPeriodAndEndsNoSnooze(t *testing.T) {
	testkit.Slow(t)
	const day = 24 * time.Hour
	believed(t, func(t *testing.T, c *kvtest.Hosts, shift func(time.Duration)) {
		q, n := New[string]("q", Options{}), c.Node(0)
		var ran []string
		life := func(days time.Duration, value string) { // of the service, from 1 January on
			shift(days * day)
			must(t, q.Repeat(t.Context(), n, "p", Schedule{Cron: "@monthly"}, value))
			ctx, stop := context.WithTimeout(t.Context(), 3*time.Second)
			defer stop()
			_ = q.Work(ctx, n, 1, func(_ context.Context, j *Job[string]) error {
				if j.Period.IsZero() {
					ran = append(ran, j.Value)
					return Snooze(7 * day)
				}
				ran = append(ran, j.Period.Format("Jan"))
				return nil
			})
		}
		for _, days := range []time.Duration{20, 32, 61} {
			life(days, "a")
		}
		put(t, n, q, "snoozes")
		life(62, "a")
		life(30, "a")   // within the periods that have run
		life(-400, "b") // before all of them, and with another value
		life(63, "b")
		life(92, "b")
		if got := strings.Join(ran, " "); got != "Feb Mar snoozes snoozes Apr" {
			t.Errorf("got the runs %q", got)
		}
	})
}

func TestPeriodsThatRanEarlyAreLeftOutWhenTheyCome(t *testing.T) {
	testkit.Slow(t)
	believed(t, func(t *testing.T, c *kvtest.Hosts, shift func(time.Duration)) {
		q, n := New[int]("q", Options{}), c.Node(0)
		var periods sync.Map
		var runs atomic.Int64
		shift(time.Hour) // so the series begins under the wrong clock
		must(t, q.Repeat(t.Context(), n, "p", Schedule{Every: 2 * time.Second}, 0))
		work(n, q, 1, func(_ context.Context, j *Job[int]) error {
			if _, again := periods.LoadOrStore(j.Period.Unix(), nil); again {
				t.Errorf("got the period %v again", j.Period)
			}
			runs.Add(1)
			return nil
		})
		began := time.Now()
		more := func(count int64) {
			want := runs.Load() + count
			within(t, time.Minute, "further runs", func() bool { return runs.Load() >= want })
		}
		more(3)
		shift(0)
		more(3)
		shift(time.Hour - time.Since(began) - 8*time.Second) // shortly before the first run
		more(6)
	})
}
