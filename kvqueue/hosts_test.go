//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

func TestHostsShareTheJobs(t *testing.T) {
	testkit.Slow(t)
	for name, load := range map[string]struct {
		batch          int
		pause, longest time.Duration // between the batches; of a job
	}{
		"backlog":   {500, 0, time.Millisecond},
		"slow jobs": {500, 0, 200 * time.Millisecond},
		"trickle":   {2, 3 * time.Millisecond, time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) {
				c, q := kvtest.NewHosts(t, 3), New[int]("q", Options{})
				c.Settle()
				var ran [3]atomic.Int64
				for i := range ran {
					c.SlowLink(i, (i+1)%3, 200*time.Microsecond)
					work(c.Node(i), q, 32, func(context.Context, *Job[int]) error {
						time.Sleep(rand.N(load.longest))
						ran[i].Add(1)
						return nil
					})
				}
				time.Sleep(time.Second)
				jobs := testkit.BySize[int64](3000, 3000, 30_000)
				for range int(jobs) / load.batch {
					must(t, c.Node(0).Transact(t.Context(), func(tx *kv.Tx) (err error) {
						for range load.batch {
							err = errors.Join(err, q.Put(tx, 0))
						}
						return err
					}))
					time.Sleep(load.pause)
				}
				for s := (Stats{Due: 1}); s.Due+s.Running > 0; s = stats(t, c.Node(0), q) {
					time.Sleep(time.Second)
				}
				a, b, d, claims := ran[0].Load(), ran[1].Load(), ran[2].Load(), q.claims.Load()
				t.Logf("%d, %d and %d jobs, with %d claims", a, b, d, claims)
				if a+b+d != jobs || min(a, b, d) < jobs/5 || claims > jobs*11/10 {
					t.Fail()
				}
			})
		})
	}
}

func TestABusyConsumerHoldsNoJobUp(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		q := New[int]("q", Options{})
		work(n, q, 1, func(ctx context.Context, _ *Job[int]) error {
			<-ctx.Done()
			return ctx.Err()
		})
		put(t, n, q, 0)
		time.Sleep(time.Second)
		for i := range 3 * headSize {
			put(t, n, q, i)
		}
		var started, overtaken atomic.Int64
		work(n, q, 1, func(_ context.Context, j *Job[int]) error {
			overtaken.Store(max(overtaken.Load(), started.Add(1)-int64(j.Value)))
			time.Sleep(time.Millisecond)
			return nil
		})
		time.Sleep(20 * time.Second)
		if started.Load() != 3*headSize || overtaken.Load() > 100 {
			t.Fatalf("%d jobs have started, one of them %d places late",
				started.Load(), overtaken.Load())
		}
	})
}

func TestLeases(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c, q := kvtest.NewHosts(t, 3), New[int]("q", Options{Lease: 3 * time.Second, Tries: 1})
		var worker [8]int
		var runs atomic.Int64
		ends := make(chan error, 10)
		start := func(i int) {
			worker[i] = c.AddWorker()
			work(c.Node(worker[i]), q, 1, func(ctx context.Context, j *Job[int]) error {
				runs.Add(int64(j.Try))
				<-ctx.Done()
				ends <- context.Cause(ctx)
				return ctx.Err()
			})
		}
		check := func(after time.Duration, wantRuns int64, want Stats) {
			t.Helper()
			time.Sleep(after)
			s := stats(t, c.Node(0), q)
			if s.Consumers, s.OldestDue = 0, 0; s != want || runs.Load() != wantRuns {
				t.Fatalf("%d runs and %+v, want %d and %+v", runs.Load(), s, wantRuns, want)
			}
		}
		start(0)
		time.Sleep(10 * time.Second) // so it has the lease of an idle consumer
		put(t, c.Node(0), q, 0)
		time.Sleep(time.Second)
		start(1)
		check(10*time.Second, 1, Stats{Running: 1})

		c.Stop(worker[0])
		check(time.Second, 2, Stats{Running: 1})
		<-ends
		start(2)
		for host := range 3 {
			c.DeadLink(worker[1], host)
		}
		check(4500*time.Millisecond, 3, Stats{Running: 1, Losses: 1})
		if cause := <-ends; !errors.Is(cause, ErrLeaseLost) {
			t.Fatal(cause)
		}
		for i := 2; i < 6; i++ {
			start(i + 1)
			c.Kill(worker[i])
			time.Sleep(5 * time.Second)
			for range 48 { // the longest pause after a loss
				if stats(t, c.Node(0), q).Scheduled > 0 {
					time.Sleep(time.Second)
				}
			}
			time.Sleep(time.Second)
		}
		check(0, 6, Stats{Dead: 1, Losses: rawqueue.MaxLosses})
	})
}

// A claim whose answer is lost leaves a job that its consumer does not know of.
func TestAJobThatItsConsumerDoesNotHold(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d := New[int]("q", Options{}), newDiary()
		work(n, q, 1, func(_ context.Context, j *Job[int]) error { d.note(j.Try); return nil })
		time.Sleep(time.Second)
		base := q.store.Key(rawqueue.Consumers)
		for it, err := range n.Scan(t.Context(), base) {
			must(t, err)
			token := rawqueue.Claim{Consumer: string(it.Key[len(base):]), Number: 99}.QueueKey("id")
			must(t, n.Set(t.Context(), q.store.Key(token), []byte("1 {} 0")))
		}
		time.Sleep(3 * time.Second)
		d.has(t, "2s 1")
		if s := stats(t, n, q); s != (Stats{Consumers: 1}) {
			t.Errorf("%+v", s)
		}
	})
}

func TestJobThatEndsItsHostsDiesAlone(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c, q := kvtest.NewHosts(t, 1), New[int]("q", Options{Lease: 500 * time.Millisecond})
		for i := range 8 {
			put(t, c.Node(0), q, i)
		}
		for range rawqueue.MaxLosses + 1 {
			w, crash := c.AddWorker(), make(chan bool, 1)
			work(c.Node(w), q, 8, func(_ context.Context, j *Job[int]) error {
				if j.Value == 0 {
					crash <- true
				}
				time.Sleep(20 * time.Millisecond)
				return nil
			})
			select {
			case <-crash:
				c.Kill(w)
			case <-time.After(10 * time.Second):
			}
		}
		if s := stats(t, c.Node(0), q); s.Dead != 1 || s.Due+s.Scheduled+s.Running > 0 {
			t.Errorf("%+v", s)
		}
	})
}
