//go:build heavy

package kvqueue

import (
	"errors"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
)

func TestWriteBesideAnotherOneFailsTheTransaction(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q := New[int]("q", Options{})
		job := &Job[int]{queue: q.queue}
		hourly := Schedule{Every: time.Hour}
		for name, write := range map[string]func(*kv.Tx) error{
			"Put":             func(tx *kv.Tx) error { return q.Put(tx, 1, Unique("key")) },
			"Done":            job.Done,
			"Retry":           func(tx *kv.Tx) error { return q.Retry(tx, "id") },
			"Delete":          func(tx *kv.Tx) error { return q.Delete(tx, "id") },
			"Cancel":          func(tx *kv.Tx) error { return q.Cancel(tx, "id") },
			"RunNow":          func(tx *kv.Tx) error { return q.RunNow(tx, "id") },
			"RepeatTx":        func(tx *kv.Tx) error { return q.RepeatTx(tx, "a", hourly, 1) },
			"StopRepeatingTx": func(tx *kv.Tx) error { return q.StopRepeatingTx(tx, "a") },
		} {
			err := n.Transact(t.Context(), func(tx *kv.Tx) error {
				must(t, hook.BeginWrite(tx)) // as another goroutine does
				defer hook.EndWrite(tx)
				_ = write(tx)
				return nil
			})
			if !errors.Is(err, kv.ErrInvalid) {
				t.Errorf("the transaction with %s got %v", name, err)
			}
		}
	})
}
