//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// A worker loses its network as its handler commits, for longer than Patience. The commit or only
// its answer is lost, and the consumer's lease outlasts that or not.
func TestUnconfirmedDoneHasItsEffectOnce(t *testing.T) {
	testkit.Slow(t)
	for name, fault := range map[string]struct {
		arrives bool
		outage  time.Duration
	}{
		"the answer is lost":            {true, 16 * time.Second},
		"the commit is lost":            {false, 16 * time.Second},
		"the answer and lease are lost": {true, 40 * time.Second},
		"the commit and lease are lost": {false, 40 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) {
				c, q := kvtest.NewHosts(t, 1), New[int]("q", Options{})
				worker, effect := c.AddWorker(), []byte("effect")
				c.Ready(worker)
				var runs atomic.Int64
				first := make(chan error, 1)
				n := c.Node(worker)
				work(n, q, 1, func(ctx context.Context, j *Job[int]) error {
					run := runs.Add(1)
					err := n.Transact(ctx, func(tx *kv.Tx) error {
						tx.Add(effect, 1)
						err := j.Done(tx)
						if run == 1 {
							c.DeadLink(0, worker)
							if !fault.arrives {
								c.DeadLink(worker, 0)
							}
						}
						return err
					})
					if run == 1 {
						first <- errors.Join(err, ctx.Err())
					}
					return err
				})
				put(t, c.Node(0), q, 0)
				began := time.Now()
				if err := <-first; !errors.Is(err, kv.ErrUnconfirmed) ||
					errors.Is(err, context.Canceled) {
					t.Fatalf("the transaction got %v after %v", err, time.Since(began))
				}
				time.Sleep(fault.outage - time.Since(began))
				c.Heal()
				time.Sleep(time.Minute) // a second effect would have come by now

				wantRuns := int64(2)
				if fault.arrives {
					wantRuns = 1
				}
				got, err := c.Node(0).Get(t.Context(), effect)
				s := stats(t, c.Node(0), q)
				if string(got) != "1" || runs.Load() != wantRuns || s.Due+s.Running+s.Dead > 0 {
					t.Errorf("%q effects (%v) in %d runs, and the queue has %+v",
						got, err, runs.Load(), s)
				}
			})
		})
	}
}
