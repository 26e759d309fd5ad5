//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hessonite/kv"
)

// Code that a handler shares with others may cancel the very job that runs it.
func TestDoneFinishesAJobThatItsTransactionHasCancelled(t *testing.T) {
	for name, enqueue := range map[string]func(*kv.Tx, *Queue[int]) error{
		"plain":    func(tx *kv.Tx, q *Queue[int]) error { return q.Put(tx, 0) },
		"unique":   func(tx *kv.Tx, q *Queue[int]) error { return q.Put(tx, 0, Unique("k")) },
		"coalesce": func(tx *kv.Tx, q *Queue[int]) error { return q.Put(tx, 0, Coalesce("k")) },
		"lane":     func(tx *kv.Tx, q *Queue[int]) error { return q.Put(tx, 0, Lane("acme")) },
		"periodic": func(tx *kv.Tx, q *Queue[int]) error {
			return q.RepeatTx(tx, "p", Schedule{Every: 10 * time.Second}, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *kv.Node) {
				q := New[int]("q", Options{KeepDone: time.Hour})
				transact(t, n, func(tx *kv.Tx) error { return enqueue(tx, q) })
				work(n, q, 1, func(ctx context.Context, j *Job[int]) error {
					err := n.Transact(ctx, func(tx *kv.Tx) error {
						tx.Add([]byte("runs"), 1)
						return errors.Join(q.Cancel(tx, j.ID), j.Done(tx))
					})
					time.Sleep(time.Second)
					if err != nil || ctx.Err() != nil {
						t.Errorf("got %v, and the context has ended with %v", err, context.Cause(ctx))
					}
					return err
				})
				time.Sleep(15 * time.Second)
				runs, _ := n.Get(t.Context(), []byte("runs"))
				done := list(t, n, q, Filter{State: Done})
				if string(runs) != "1" || len(done) != 1 {
					t.Fatalf("got %q runs, and the done jobs %+v", runs, done)
				}
				found, err := q.Get(n.Reader(t.Context()), done[0].ID)
				cancelled := list(t, n, q, Filter{State: Cancelled})
				if err != nil || found.State != Done || len(cancelled) > 0 {
					t.Errorf("got %+v, %v, and the cancelled jobs %+v", found, err, cancelled)
				}
			})
		})
	}
}

func TestDoneFailsAfterAnotherTransactionHasCancelledTheJob(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q, d := New[int]("q", Options{}), newDiary()
		put(t, n, q, 0)
		work(n, q, 1, func(_ context.Context, j *Job[int]) error {
			d.note(steer(t, n, q.Cancel, j.ID), n.Transact(t.Context(), j.Done))
			return nil
		})
		time.Sleep(time.Second)
		d.has(t, "0s <nil> "+ErrLeaseLost.Error())
	})
}
