package tablesim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/kvqueue"
)

const jobsDone = "jobs done"

// jobs are those of a seed. A job's value is a name. Its producer sets put/NAME in the same
// transaction, and its consumer adds one to done/NAME with Done.
type jobs struct {
	queue    *kvqueue.Queue[string]
	promised sync.Map // the names whose transactions have returned nil
}

func (w *world) declareQueue() {
	w.queue = kvqueue.New[string]("jobs", kvqueue.Options{
		Lease: rig.Pick(w.r, time.Second, 3*time.Second), Tries: 1000,
		Backoff: func(int) time.Duration { return 50 * time.Millisecond }})
}

func (w *world) produce(ctx context.Context, n *kv.Node, r *rand.Rand) {
	if r.IntN(8) == 0 {
		_ = w.queue.Repeat(ctx, n, "tick",
			kvqueue.Schedule{Every: rig.Pick(r, time.Second, time.Second/2)}, "")
		return
	}
	name, tries := fmt.Sprint(r.Uint64()), 1
	opts := []kvqueue.PutOption{kvqueue.Delay(rig.Pick(r, 0, 0, time.Second))}
	if r.IntN(2) == 0 {
		opts, tries = append(opts, kvqueue.Unique(name)), 2
	}
	for range tries {
		if n.Transact(ctx, func(tx *kv.Tx) error {
			tx.Set([]byte("put/"+name), nil)
			return w.queue.Put(tx, name, opts...)
		}) == nil {
			w.promised.Store(name, nil)
		}
	}
}

// consume runs a consumer on a node, and now and then stops it in order.
func (w *world) consume(n *kv.Node) {
	r := w.random()
	n.Go(func(ctx context.Context) {
		for ctx.Err() == nil {
			term, stop := context.WithTimeout(ctx, rig.Between(r, time.Second, 20*time.Second))
			_ = w.queue.Work(term, n, 1+r.IntN(3),
				func(ctx context.Context, j *kvqueue.Job[string]) error {
					return w.try(ctx, n, j)
				})
			stop()
		}
	})
}

func (w *world) try(ctx context.Context, n *kv.Node, j *kvqueue.Job[string]) error {
	r, name := w.random(), cmp.Or(j.Value, fmt.Sprint("period ", j.Period.UnixMilli()))
	switch r.IntN(16) {
	case 0:
		return errors.New("a planned failure")
	case 1:
		panic("a planned panic")
	case 2: // it goes on without its lease
		time.Sleep(rig.Between(r, 0, 3*time.Second))
		ctx = context.WithoutCancel(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, rig.Pick(r, time.Second, time.Second,
		rig.Between(r, 0, 20*time.Millisecond)))
	defer cancel()
	called := false
	err := n.Transact(ctx, func(tx *kv.Tx) error {
		tx.Add([]byte("done/"+name), 1)
		called = true
		return j.Done(tx)
	})
	if errors.Is(err, kvqueue.ErrLeaseLost) {
		w.count("tokens that were refused")
	}
	if w.trace.Add("job %s, try %d: %v", name, j.Try, err); called && r.IntN(4) == 0 {
		return rig.Pick(r, nil, errors.New("it does not matter now"))
	}
	return err
}

// checkJobs waits until the queue is empty, and counts what its jobs have written.
func (w *world) checkJobs(n *kv.Node) {
	ctx := w.t.Context()
	for began := time.Now(); ; time.Sleep(500 * time.Millisecond) {
		err := w.queue.StopRepeating(ctx, n, "tick")
		s, statsErr := w.queue.Stats(ctx, n)
		if err = cmp.Or(err, statsErr); err == nil && w.isEmpty(ctx, n) {
			if s.Losses > 0 {
				w.count("seeds with lost leases")
			}
			break
		} else if time.Since(began) > time.Minute {
			w.t.Fatalf("the queue does not become empty: %+v, %v", s, err)
		}
	}
	found := map[string]string{}
	for _, prefix := range []string{"put/", "done/"} {
		for it, err := range n.Scan(ctx, []byte(prefix), kv.Linearizable()) {
			if err != nil {
				w.t.Fatal(err)
			}
			found[string(it.Key)] = cmp.Or(string(it.Value), "yes")
		}
	}
	for key, value := range found {
		kind, name, _ := strings.Cut(key, "/")
		switch {
		case kind == "put" && found["done/"+name] == "":
			w.t.Errorf("job %s is lost", name)
		case kind == "put":
			w.count(jobsDone)
		case value != "1" || found["put/"+name] == "" && !strings.HasPrefix(name, "period"):
			w.t.Errorf("job %s was done %s times, and put: %q", name, value, found["put/"+name])
		}
	}
	for name := range w.promised.Range {
		if found["put/"+name.(string)] == "" {
			w.t.Errorf("job %s was acknowledged, and does not exist", name)
		}
	}
}

// isEmpty also gives the jobs that have lost five leases another chance.
func (w *world) isEmpty(ctx context.Context, n *kv.Node) (empty bool) {
	return n.Transact(ctx, func(tx *kv.Tx) error {
		empty = true
		for j, err := range w.queue.Dead(tx, "") {
			if empty = false; err == nil && !strings.Contains(j.Error, "lease was lost") {
				w.t.Errorf("a job has died of %s", j.Error)
			}
			return cmp.Or(err, w.queue.Retry(tx, j.ID))
		}
		for _, kind := range []string{"j/w/", "j/r/"} {
			for _, err := range tx.Scan(append(w.queue.Prefix(), kind...), kv.Limit(1)) {
				empty = false
				return err
			}
		}
		return nil
	}) == nil && empty
}
