package kvqueue

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// These tests are about the keys of Unique and Coalesce.

func TestTheEarlierTimeWinsExceptAfterAFailure(t *testing.T) {
	for name, lane := range map[string][]PutOption{"plain": nil, "lane": {Lane("a")}} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *kv.Node) {
				q := New[int]("q", Options{
					Backoff: func(int) time.Duration { return 9 * time.Second }})
				d, answers := newDiary(), []error{errors.New("no"), Snooze(time.Hour), nil}
				work(n, q, 1, func(_ context.Context, j *Job[int]) (err error) {
					d.note(j.Value, j.Try)
					err, answers = answers[0], answers[1:]
					return err
				})
				// The third put makes it due at 4 s. The fourth meets its backoff, and the last its
				// snooze.
				for i, delay := range []time.Duration{3600, 7200, 0, 0, 0, 0, 0, 0} {
					put(t, n, q, i, append(lane, Coalesce("key"), Delay(delay*time.Second))...)
					time.Sleep(2 * time.Second)
				}
				d.has(t, "4s 0 1", "13s 0 2", "14s 0 2")
			})
		})
	}
}

func TestRetriedJobsWithOneCoalesceKeyMerge(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q := New[int]("q", Options{Tries: 1})
		work(n, q, 1, func(context.Context, *Job[int]) error { return errors.New("no") })
		for i := range 20 {
			put(t, n, q, i, Coalesce("key"))
			time.Sleep(time.Second)
		}
		twin := add(t, n, q, 20, Coalesce("key"), Delay(time.Hour)).ID
		transact(t, n, func(tx *kv.Tx) error { q.Pause(tx); return nil })
		time.Sleep(time.Second)
		for _, j := range deadJobs(t, n, q) {
			must(t, steer(t, n, q.Retry, j.ID))
		}
		if got := list(t, n, q, Filter{}); len(got) != 1 || got[0].ID != twin ||
			got[0].Due.After(time.Now()) {
			t.Errorf("got %+v, want only the twin, which is due", got)
		}
	})
}

func TestKeysThatBelongToALane(t *testing.T) {
	for name, option := range map[string]func(string) PutOption{"Unique": UniqueInLane,
		"Coalesce": CoalesceInLane} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *kv.Node) {
				q, d := New[string]("q", Options{}), newDiary()
				put(t, n, q, "acme", option("sync"), Lane("acme"))
				slot := cluster.KeySlot([]byte("{acme#}"))
				for it, err := range n.Scan(t.Context(), q.Prefix()) {
					if must(t, err); cluster.KeySlot(it.Key) != slot {
						t.Errorf("got the key %q outside the lane's slot", it.Key)
					}
				}
				put(t, n, q, "duplicate", Lane("acme"), option("sync"))
				put(t, n, q, "zeta", option("sync"), Lane("zeta"), Delay(time.Second))
				put(t, n, q, "all", Unique("sync"), Lane("acme"), Delay(2*time.Second))
				work(n, q, 1, func(_ context.Context, j *Job[string]) error {
					d.note(j.Value)
					return nil
				})
				time.Sleep(3 * time.Second)
				d.has(t, "0s acme", "1s zeta", "2s all")
				err := n.Transact(t.Context(), func(tx *kv.Tx) error {
					return q.Put(tx, "", option("sync"))
				})
				if !errors.Is(err, kv.ErrInvalid) {
					t.Errorf("got %v without a lane, want ErrInvalid", err)
				}
			})
		})
	}
}
