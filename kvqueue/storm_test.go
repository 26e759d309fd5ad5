//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvtest"
)

// Jobs of all kinds fail, snooze, and are cancelled, paused and hurried, while their workers are
// killed. Each job has a counter, to which its Done adds 1 and its Cancel 100, in the same
// transactions.
func TestEachJobEndsOnceInAStorm(t *testing.T) {
	seed := testseed.For(t)
	kvtest.Bubble(t, func(t *testing.T) {
		const perLane = 2
		c, r := kvtest.NewHosts(t, 1), rand.New(rand.NewPCG(seed, 0))
		n, q := c.Node(0), New[int]("q", Options{Lease: time.Second, PerLane: perLane, Tries: 2,
			Backoff: func(int) time.Duration { return 300 * time.Millisecond }})
		counter := func(id string) []byte { return []byte("ended/" + id) }
		start := func() int {
			w := c.AddWorker()
			n := c.Node(w)
			work(n, q, 3, func(ctx context.Context, j *Job[int]) error {
				time.Sleep(rand.N(200 * time.Millisecond))
				switch rand.N(6) {
				case 0:
					return errors.New("no")
				case 1:
					return Snooze(200 * time.Millisecond)
				}
				return n.Transact(ctx, func(tx *kv.Tx) error {
					tx.Add(counter(j.ID), 1)
					return j.Done(tx)
				})
			})
			return w
		}
		workers, ids := []int{start(), start()}, []string{add(t, n, q, 0).ID}
		keys := map[string]string{} // of Coalesce, with the lane, by ID
		hasTwin := func(tx *kv.Tx, id string) bool {
			return keys[id] != "" && slices.ContainsFunc(ids, func(other string) bool {
				if keys[other] != keys[id] {
					return false
				}
				_, err := q.Get(tx, other)
				return err == nil
			})
		}
		steerOne := func(f func(tx *kv.Tx, id string) error) {
			id := ids[max(0, len(ids)-1-r.IntN(10))]
			if err := steer(t, n, f, id); err != nil && !errors.Is(err, kv.ErrNotFound) {
				t.Fatal(err)
			}
		}
		for step := range testkit.BySize(200, 400, 4000) {
			switch choice := r.IntN(20); {
			case step%50 == 49:
				c.Kill(workers[0])
				workers = append(workers[1:], start())
			case choice < 2:
				steerOne(func(tx *kv.Tx, id string) error {
					tx.Add(counter(id), 100)
					return q.Cancel(tx, id)
				})
			case choice < 4:
				steerOne(q.RunNow)
			case choice < 6:
				transact(t, n, func(tx *kv.Tx) error { q.store.Pause(tx, step%3 == 0); return nil })
			default:
				key := strconv.Itoa(r.IntN(4))
				lane := r.IntN(2)
				kind := []struct {
					opts []PutOption
					key  string
				}{
					{},
					{opts: []PutOption{Lane(key)}},
					{opts: []PutOption{Lane(key)}},
					{[]PutOption{Coalesce(key)}, key},
					{[]PutOption{Coalesce(key), Lane(lane)}, fmt.Sprint(key, " in ", lane)},
					{opts: []PutOption{Lane(key), Delay(time.Second)}},
				}[r.IntN(6)]
				if a := add(t, n, q, step, kind.opts...); !a.Duplicate {
					ids, keys[a.ID] = append(ids, a.ID), kind.key
				}
			}
			time.Sleep(time.Duration(r.IntN(60)) * time.Millisecond)
			inLane := map[rawqueue.Lane]int{}
			must(t, n.ReadTransact(t.Context(), func(tx *kv.ReadTx) error {
				clear(inLane)
				running := rawqueue.Filter{State: rawqueue.IsRunning}
				for j, err := range q.store.List(tx, running, "") {
					if inLane[j.Lane()]++; err != nil {
						return err
					} else if j.Lane() != "" && inLane[j.Lane()] > perLane {
						return fmt.Errorf("got too many jobs in the lane %s", j.Lane())
					}
				}
				return nil
			}))
		}
		transact(t, n, func(tx *kv.Tx) error { q.Resume(tx); return nil })
		// That is less than the minute after which a job with Coalesce would look by itself.
		within(t, testkit.BySize(50*time.Second, 50*time.Second, time.Hour), "no job", func() bool {
			for _, j := range deadJobs(t, n, q) {
				transact(t, n, func(tx *kv.Tx) error {
					err := q.Retry(tx, j.ID)
					if _, gone := q.Get(tx, j.ID); errors.Is(gone, kv.ErrNotFound) {
						if !hasTwin(tx, j.ID) {
							return fmt.Errorf("job %s is lost in Retry, and has no twin", j.ID)
						}
						tx.Add(counter(j.ID), 100) // merged into its twin
					}
					return err
				})
			}
			empty := true
			must(t, n.ReadTransact(t.Context(), func(tx *kv.ReadTx) error {
				for _, err := range q.List(tx, Filter{}) {
					empty = false
					return err
				}
				return nil
			}))
			return empty
		})
		for _, id := range ids {
			if got, _ := n.Get(t.Context(), counter(id)); string(got) != "1" &&
				string(got) != "100" {
				t.Errorf("job %s: got the counter %q, want 1 or 100", id, got)
			}
		}
	})
}
