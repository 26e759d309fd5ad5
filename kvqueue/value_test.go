//go:build heavy

package kvqueue_test

import (
	"errors"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
)

func TestAJobThatWouldChangeIsRefused(t *testing.T) {
	type task struct {
		Path  string
		Args  any
		Cause error
	}
	q := kvqueue.New[task]("tasks", kvqueue.Options{})
	kvtest.Bubble(t, func(t *testing.T) {
		n, err := kv.Open(t.Context(), kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		for _, v := range []task{{Path: "caf\xe9"}, {Args: int64(1<<53 + 1)}, {Cause: errors.New("x")}} {
			err := n.Transact(t.Context(), func(tx *kv.Tx) error { return q.Put(tx, v) })
			if !errors.Is(err, kv.ErrInvalid) {
				t.Errorf("Put of %+v: got %v, want ErrInvalid", v, err)
			}
			err = q.Repeat(t.Context(), n, "hourly", kvqueue.Schedule{Every: time.Hour}, v)
			if !errors.Is(err, kv.ErrInvalid) {
				t.Errorf("Repeat of %+v: got %v, want ErrInvalid", v, err)
			}
		}
	})
}
