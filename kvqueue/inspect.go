package kvqueue

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"strconv"
	"time"

	"github.com/hessonite/kv"
)

// Stats describe a queue in the whole cluster.
type Stats struct {
	Due       int           // jobs that wait for a worker
	Scheduled int           // jobs that wait for their time, or for their next try
	Running   int           // jobs that a consumer has claimed
	Dead      int           // jobs that wait for an operator
	Consumers int           // calls of Work; one that has died counts for up to five minutes
	OldestDue time.Duration // how long the first due job has been due
	// Failures and Losses count the tries that have failed, and those whose lease was lost, since
	// the queue's first job.
	Failures, Losses int64
}

// Stats reads the figures of the queue, one after the other. It counts keys, so its cost grows with
// the number of waiting and dead jobs. Package kvprom exports the figures.
func (q *Queue[T]) Stats(ctx context.Context, n *kv.Node) (s Stats, err error) {
	count := func(into *int, kind string, opts ...kv.ScanOption) {
		if err == nil {
			*into, err = n.Count(ctx, q.keys.key(kind, ""), opts...)
		}
	}
	now := time.Now()
	notDue := q.keys.key(waiting, dueText(now.Add(time.Microsecond)))
	count(&s.Due, waiting, kv.Between(nil, notDue))
	count(&s.Scheduled, waiting, kv.Between(notDue, nil))
	count(&s.Running, running)
	count(&s.Dead, dead)
	if count(&s.Consumers, consumers); err != nil {
		return Stats{}, err
	}
	base := q.keys.key(waiting, "")
	for it, err := range n.Reader(ctx).Scan(base, kv.KeysOnly(), kv.Limit(1)) {
		if err != nil {
			return Stats{}, err
		}
		s.OldestDue = max(0, now.Sub(dueOf(string(it.Key[len(base):]))))
	}
	counters, err := n.GetMany(ctx, [][]byte{q.keys.key(failures, ""), q.keys.key(losses, "")})
	if err != nil {
		return Stats{}, err
	}
	s.Failures, _ = strconv.ParseInt(string(counters[0].Value), 10, 64)
	s.Losses, _ = strconv.ParseInt(string(counters[1].Value), 10, 64)
	return s, nil
}

// DeadJob is a job that is no longer tried.
type DeadJob[T any] struct {
	ID    string
	Value T      // zero if Data cannot be decoded
	Data  []byte // the value as it is stored
	Tries int    // that have failed
	Error string // of the last one, up to 2 KiB
	Died  time.Time
}

// Dead yields the dead jobs, in the order in which they were first due. It begins behind the job
// with the ID after, or with the first if that is empty. An error is the last thing that it yields.
func (q *Queue[T]) Dead(r kv.Reader, after string) iter.Seq2[DeadJob[T], error] {
	return func(yield func(DeadJob[T], error) bool) {
		for it, err := range r.Scan(q.keys.key(dead, ""), kv.After(q.keys.dead(cut(after)))) {
			if err != nil {
				yield(DeadJob[T]{}, err)
				return
			}
			e, _ := decodeEntry(it.Value)
			j := DeadJob[T]{ID: idOf(string(it.Key)), Data: e.data, Tries: e.Failed, Error: e.Error,
				Died: e.Died}
			if json.Unmarshal(e.data, &j.Value) != nil {
				j.Value = *new(T)
			}
			if !yield(j, nil) {
				return
			}
		}
	}
}

// cut makes an ID from outside short enough for a key. The empty one becomes one below all others.
func cut(id string) string {
	if id == "" {
		return "\x00"
	}
	return id[:min(len(id), 100)]
}

// Retry makes a dead job due again, with all its tries. It fails with kv.ErrNotFound if no dead job
// has the ID.
func (q *Queue[T]) Retry(tx *kv.Tx, id string) error {
	raw, err := tx.Get(q.keys.dead(cut(id)))
	if err != nil {
		return err
	}
	e, _ := decodeEntry(raw)
	if len(e.Unique) > 0 {
		key := q.keys.key(uniques, string(e.Unique))
		if holder, err := tx.Get(key); errors.Is(err, kv.ErrNotFound) || string(holder) == id {
			tx.Set(key, []byte(id))
		} else if err != nil {
			return err
		}
	}
	e.Failed, e.Lost, e.Died = 0, 0, time.Time{}
	tx.Delete(q.keys.dead(id))
	q.wait(tx, id, e, time.Now())
	return nil
}

// Delete deletes a dead job. It fails with kv.ErrNotFound if no dead job has the ID.
func (q *Queue[T]) Delete(tx *kv.Tx, id string) error {
	_, err := tx.Get(q.keys.dead(cut(id)))
	if err == nil {
		tx.Delete(q.keys.dead(id))
	}
	return err
}
