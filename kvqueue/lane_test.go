//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

// putMany puts the numbers below count. Each goes to the lane that lane gives for it.
func putMany(t testing.TB, n *kv.Node, q *Queue[int], count int, lane func(int) any) {
	t.Helper()
	for first := 0; first < count; first += 1000 {
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) (err error) {
			for i := first; i < min(first+1000, count); i++ {
				err = errors.Join(err, q.Put(tx, i, Lane(lane(i))))
			}
			return err
		}))
	}
}

func TestLanesTakeTurns(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d := New[string]("q", Options{}), newDiary()
		work(n, q, 1, func(_ context.Context, j *Job[string]) error {
			d.note(j.Value)
			time.Sleep(time.Second)
			return nil
		})
		for _, v := range strings.Fields("a1 a2 a3 a4 -1 -2 -3 b1 b2") {
			if time.Sleep(time.Millisecond); v[0] == '-' {
				put(t, n, q, v)
			} else {
				put(t, n, q, v, Lane(v[:1]))
			}
		}
		put(t, n, q, "b3", Lane("b"), Delay(12*time.Second))
		time.Sleep(14 * time.Second)
		d.has(t, "0s a1", "1s -1", "2s a2", "3s b1", "4s -2", "5s a3", "6s b2", "7s -3", "8s a4",
			"12s b3")
		if left, err := n.Count(t.Context(), q.Prefix()); left != 1 || err != nil {
			t.Errorf("got %d keys and %v, want only a lease", left, err)
		}
	})
}

func TestAFloodedLaneDelaysNoOther(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, started := New[int]("q", Options{}), make(chan time.Time, 1)
		putMany(t, n, q, testkit.BySize(3000, 3000, 100_000), func(int) any { return "flood" })
		work(n, q, 4, func(_ context.Context, j *Job[int]) error {
			if j.Value < 0 {
				started <- time.Now()
			}
			time.Sleep(100 * time.Millisecond)
			return nil
		})
		time.Sleep(time.Second)
		began := time.Now()
		put(t, n, q, -1, Lane("other"))
		if waited := (<-started).Sub(began); waited > 300*time.Millisecond {
			t.Errorf("got a wait of %v", waited)
		}
	})
}

func TestPerLaneHoldsInTheWholeCluster(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		const lanes, jobs, limit = 3, 90, 2
		c := kvtest.NewGroup(t, 2, kvtest.Split(2))
		q := New[int]("q", Options{PerLane: limit, Backoff: func(int) time.Duration { return 0 }})
		var running [lanes]atomic.Int64
		var done, atLimit atomic.Int64
		for i := range 3 {
			work(c.Node(i%2), q, 4, func(_ context.Context, j *Job[int]) error {
				defer running[j.Value%lanes].Add(-1)
				if now := running[j.Value%lanes].Add(1); now > limit {
					t.Errorf("got %d jobs of a lane at once", now)
				} else if now == limit {
					atLimit.Add(1)
				}
				if time.Sleep(time.Duration(100+j.Value) * time.Millisecond); j.Value%7+j.Try == 1 {
					return errors.New("once more")
				}
				done.Add(1)
				return nil
			})
		}
		putMany(t, c.Node(0), q, jobs, func(i int) any { return i % lanes })
		within(t, 10*time.Second, "all jobs", func() bool { return done.Load() == jobs })
		if atLimit.Load() < jobs/2 {
			t.Errorf("got only %d starts that filled a lane", atLimit.Load())
		}
	})
}

func TestTheCostOfLanesFollowsTheJobs(t *testing.T) {
	testkit.Slow(t)
	cost := func(jobs, lanes int) (perJob float64) {
		bubble(t, func(t *testing.T, n *kv.Node) {
			q := New[int]("q", Options{PerLane: 1})
			putMany(t, n, q, jobs, func(i int) any { return i % lanes })
			var done, last atomic.Int64
			before := n.Status().Transactions.Calls
			work(n, q, 8, func(_ context.Context, j *Job[int]) error {
				if was := last.Swap(int64(j.Value)); lanes == 1 && was > int64(j.Value) {
					t.Errorf("got job %d after %d", j.Value, was)
				}
				time.Sleep(time.Millisecond)
				done.Add(1)
				return nil
			})
			within(t, time.Duration(jobs)*10*time.Millisecond, "all jobs",
				func() bool { return done.Load() == int64(jobs) })
			perJob = float64(n.Status().Transactions.Calls-before) / float64(jobs)
		})
		return perJob
	}
	for _, lanes := range []int{1, testkit.BySize(30, 30, 10_000)} {
		few, many := cost(max(30, lanes), lanes), cost(10*max(30, lanes), lanes)
		t.Logf("%d lanes: %.1f and %.1f transactions for a job", lanes, few, many)
		if few < 1 || many > 1.3*few {
			t.Errorf("got a cost that grows faster than the jobs")
		}
	}
}

func TestLanesDoNotWaitForAClockThatWasAhead(t *testing.T) {
	testkit.Slow(t)
	believed(t, func(t *testing.T, c *kvtest.Hosts, shift func(time.Duration)) {
		q, n := New[int]("q", Options{}), c.Node(0)
		var runs atomic.Int64
		shift(month)
		put(t, n, q, 0, Lane("z"))
		shift(0)
		put(t, n, q, 0, Lane("z"), Delay(time.Hour)) // it sorts before the first
		work(n, q, 1, func(context.Context, *Job[int]) error { runs.Add(1); return nil })
		within(t, time.Second, "the job", func() bool { return runs.Load() == 1 })
	})
}

func TestWhatALaneMayBe(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q := New[int]("q", Options{})
		for want, part := range map[string]any{"": "", "{a}/#\xff": "{a}/#\xff", "7": new(uint8(7)),
			"key": kvtable.K("key"), strings.Repeat("x", 125): strings.Repeat("x", 125)} {
			id := add(t, n, q, 0, Lane(part)).ID
			got, err := q.Get(n.Reader(t.Context()), id)
			if found := list(t, n, q, Filter{Lane: part}); err != nil || len(found) != 1 ||
				found[0].ID != id || fmt.Sprint(got.Lane) != want {
				t.Errorf("got %+v, %+v and %v, want the lane %q", got, found, err, want)
			}
		}
		for _, part := range []any{nil, (*string)(nil), struct{}{}, kvtable.K(), kvtable.K(1, 2),
			strings.Repeat("x", 126)} {
			err := n.Transact(t.Context(), func(tx *kv.Tx) error {
				return q.Put(tx, 0, Lane(part))
			})
			if !errors.Is(err, kv.ErrInvalid) && !errors.Is(err, kv.ErrTooLarge) {
				t.Errorf("got %v for the lane %#v", err, part)
			}
		}
	})
}

// RunQueue for all these lanes would take more than the reserve.
func TestAStoreThatIsFullOfLanesDrains(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		n, err := kv.Open(t.Context(), kv.Options{MaxMemory: 1 << 20})
		must(t, err)
		defer n.Close()
		q, jobs := New[int]("q", Options{}), int64(0)
		for ; err == nil; jobs++ {
			err = n.Transact(t.Context(), func(tx *kv.Tx) error { return q.Put(tx, 0, Lane(jobs)) })
		}
		var done atomic.Int64
		work(n, q, 4, func(context.Context, *Job[int]) error {
			if done.Add(1) <= 4 {
				time.Sleep(5 * time.Second) // meanwhile the consumer enqueues lanes
			}
			return nil
		})
		defer func() { t.Log(done.Load(), "of", jobs-1, "jobs have run") }()
		within(t, 3*time.Minute, "all jobs", func() bool { return done.Load() == jobs-1 })
	})
}

// The watch may be far behind the consumer's own writes.
func TestOnlyOneUnseenLaneUsesTheReserve(t *testing.T) {
	var age time.Duration
	first := &readyFlag{qkey: "first"}
	c := &consumer{cache: &watchCache{}, age: func() time.Duration { return age },
		urgent: first, urgentUntil: never, enqueuing: 1}
	c.endEnqueue(enqueued{flag: first})
	if c.mayUseReserve() {
		t.Error("a second lane may use the reserve before the watch has shown the first")
	}
	if first.gone = true; !c.mayUseReserve() {
		t.Error("the reserve stays shut after the watch has caught up")
	}
	if first.gone, age = false, watchLag; !c.mayUseReserve() {
		t.Error("the reserve stays shut for a flag that was set again")
	}
}

func TestLongLanesCostLittleMoreThanTheEndsOfTheirJobs(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		const jobs = 1280
		q := New[int]("q", Options{PerLane: 32})
		putMany(t, n, q, jobs, func(i int) any { return i % 40 })
		var done atomic.Int64
		before := n.Status().Transactions.Calls
		work(n, q, 32, func(context.Context, *Job[int]) error {
			time.Sleep(10 * time.Millisecond)
			done.Add(1)
			return nil
		})
		within(t, time.Minute, "all jobs", func() bool { return done.Load() == jobs })
		perJob := float64(n.Status().Transactions.Calls-before) / jobs
		if t.Log(perJob, "transactions for a job"); perJob > 2 {
			t.Error("want at most 2")
		}
	})
}
