//go:build heavy

package tablesim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/kvqueue"
)

const (
	jobsDone      = "jobs done"
	jobsCancelled = "jobs cancelled"
	fullLanes     = "full lanes"
)

// jobs are those of a seed. A job's value is a name. Its producer sets put/NAME in the same
// transaction, its consumer adds one to done/NAME with Done, and whoever cancels it adds one to
// cancelled/NAME.
type jobs struct {
	queue    *kvqueue.Queue[string]
	perLane  int
	promised sync.Map              // the names whose transactions have returned nil
	latest   atomic.Pointer[named] // the job that was last put or started
	draining atomic.Bool           // consumers no longer stop, because a new one hides a stuck one
}

type named struct{ id, name string }

func (w *world) declareQueue() {
	w.perLane = 1 + w.r.IntN(2)
	w.queue = kvqueue.New[string]("jobs", kvqueue.Options{
		Lease: rig.Pick(w.r, time.Second, 3*time.Second), Tries: 1000, PerLane: w.perLane,
		Grace:   rig.Pick(w.r, 0, 200*time.Millisecond),
		Backoff: func(int) time.Duration { return 50 * time.Millisecond }})
}

func (w *world) produce(ctx context.Context, n *kv.Node, r *rand.Rand) {
	switch r.IntN(12) {
	case 0:
		_ = w.queue.Repeat(ctx, n, "tick",
			kvqueue.Schedule{Every: rig.Pick(r, time.Second, time.Second/2)}, "")
	case 1:
		w.pause(ctx, n, r)
	case 2, 3:
		w.steer(ctx, n, r)
	default:
		w.put(ctx, n, r)
	}
}

func (w *world) put(ctx context.Context, n *kv.Node, r *rand.Rand) {
	name, tries := fmt.Sprint(r.Uint64()), 1
	opts := []kvqueue.PutOption{kvqueue.Delay(rig.Pick(r, 0, 0, time.Second))}
	if lane := rig.Pick(r, "", "", "a", "a", "a", "b"); lane != "" {
		opts = append(opts, kvqueue.Lane(lane))
	}
	switch r.IntN(6) {
	case 0, 1:
		opts, tries = append(opts, kvqueue.Unique(name)), 2
	case 2:
		opts = append(opts, kvqueue.Coalesce("key"))
	}
	for range tries {
		var added kvqueue.Added
		err := n.Transact(ctx, func(tx *kv.Tx) (err error) {
			if tries > 1 { // Cancel frees the key, so a late try could take it again
				if _, err := tx.Get([]byte("cancelled/" + name)); !errors.Is(err, kv.ErrNotFound) {
					added.Duplicate = true
					return err
				}
			}
			if added, err = w.queue.Add(tx, name, opts...); err == nil && !added.Duplicate {
				tx.Add([]byte("put/"+name), 1)
			}
			return err
		})
		if w.trace.Add("put %s: %+v, %v", name, added, err); err == nil && !added.Duplicate {
			w.promised.Store(name, nil)
			w.latest.Store(&named{added.ID, name})
		}
	}
}

// pause pauses the queue for a moment. If Resume fails, a later one ends the pause.
func (w *world) pause(ctx context.Context, n *kv.Node, r *rand.Rand) {
	if n.Transact(ctx, func(tx *kv.Tx) error { w.queue.Pause(tx); return nil }) == nil {
		w.count("pauses")
	}
	w.put(ctx, n, r)
	time.Sleep(rig.Between(r, 0, 200*time.Millisecond))
	_ = w.resume(context.WithoutCancel(ctx), n)
}

func (w *world) resume(ctx context.Context, n *kv.Node) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	return n.Transact(ctx, func(tx *kv.Tx) error { w.queue.Resume(tx); return nil })
}

// steer cancels the latest job, or makes it due.
func (w *world) steer(ctx context.Context, n *kv.Node, r *rand.Rand) {
	if j := w.latest.Load(); j != nil && r.IntN(3) == 0 {
		_ = n.Transact(ctx, func(tx *kv.Tx) error { return w.queue.RunNow(tx, j.id) })
	} else if j != nil {
		w.cancel(ctx, n, *j)
	}
}

// cancel also checks that Cancel misses only a job that has ended.
func (w *world) cancel(ctx context.Context, n *kv.Node, j named) {
	missed := false
	err := n.Transact(ctx, func(tx *kv.Tx) error {
		missed = false
		err := w.queue.Cancel(tx, j.id)
		if errors.Is(err, kv.ErrNotFound) {
			ends, err := tx.GetMany([][]byte{[]byte("done/" + j.name),
				[]byte("cancelled/" + j.name)})
			missed = !slices.ContainsFunc(ends, kv.Item.Exists)
			return err
		}
		tx.Add([]byte("cancelled/"+j.name), 1)
		return err
	})
	if w.trace.Add("cancel %s: %v", j.name, err); err == nil && missed {
		w.t.Errorf("Cancel has not found job %s, which has not ended", j.name)
	}
}

// checkSeats counts the running jobs of a lane, at one instant.
func (w *world) checkSeats(ctx context.Context, n *kv.Node, lane rawqueue.Lane) {
	ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	var seats []string
	err := n.Transact(ctx, func(tx *kv.Tx) error {
		seats = nil
		for it, err := range tx.Scan(append(w.queue.Prefix(), "j/t/"+lane...), kv.KeysOnly()) {
			if err != nil {
				return err
			}
			seats = append(seats, string(it.Key))
		}
		return nil
	})
	if err == nil && len(seats) > w.perLane {
		w.t.Errorf("got the seats %q, want at most %d", seats, w.perLane)
	} else if err == nil && len(seats) == w.perLane {
		w.count(fullLanes)
	}
}

// consume runs a consumer on a node, and now and then stops it in order.
func (w *world) consume(n *kv.Node) {
	r := w.random()
	n.Go(func(ctx context.Context) {
		for ctx.Err() == nil {
			term, stop := context.WithCancel(ctx)
			timer := time.AfterFunc(rig.Between(r, time.Second, 20*time.Second), func() {
				if !w.draining.Load() {
					stop()
				}
			})
			_ = w.queue.Work(term, n, 1+r.IntN(3),
				func(ctx context.Context, j *kvqueue.Job[string]) error {
					return w.try(ctx, n, j)
				})
			timer.Stop()
			stop()
		}
	})
}

func (w *world) try(ctx context.Context, n *kv.Node, j *kvqueue.Job[string]) error {
	r, name := w.random(), cmp.Or(j.Value, fmt.Sprint("period ", j.Period.UnixMilli()))
	if j.Value != "" {
		w.latest.Store(&named{j.ID, name})
	}
	if lane := (rawqueue.Job{QueueKey: j.ID}).Lane(); lane != "" {
		w.checkSeats(ctx, n, lane)
		time.Sleep(rig.Between(r, 0, 300*time.Millisecond)) // so that the lane fills up
	}
	switch r.IntN(16) {
	case 0:
		return errors.New("a planned failure")
	case 1:
		panic("a planned panic")
	case 2: // it goes on without its lease
		time.Sleep(rig.Between(r, 0, 3*time.Second))
		ctx = context.WithoutCancel(ctx)
	case 3:
		w.count("snoozes")
		return kvqueue.Snooze(rig.Pick(r, 0, 300*time.Millisecond))
	case 4, 5: // a Cancel through any node races with Done, which alone can tell the handler of it
		if ctx = context.WithoutCancel(ctx); j.Value != "" {
			other := w.nodes[r.IntN(w.size)].Load()
			call, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			var race sync.WaitGroup
			defer race.Wait()
			race.Go(func() { w.cancel(call, cmp.Or(other, n), named{j.ID, name}) })
			time.Sleep(rig.Between(r, 0, 30*time.Millisecond))
		}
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
	w.draining.Store(true)
	for began := time.Now(); ; time.Sleep(500 * time.Millisecond) {
		err := cmp.Or(w.queue.StopRepeating(ctx, n, "tick"), w.resume(ctx, n))
		s, statsErr := w.queue.Stats(ctx, n)
		if err = cmp.Or(err, statsErr); err == nil && w.isEmpty(ctx, n) {
			if s.Losses > 0 {
				w.count("seeds with lost leases")
			}
			break
		} else if time.Since(began) > time.Minute {
			for it := range n.Scan(ctx, w.queue.Prefix()) {
				w.trace.Add("left: %s = %.200s", it.Key, it.Value)
			}
			w.t.Fatalf("the queue does not become empty: %+v, %v", s, err)
		}
	}
	type counts [3]string
	found := map[string]counts{}
	for i, prefix := range []string{"put/", "done/", "cancelled/"} {
		for it, err := range n.Scan(ctx, []byte(prefix), kv.Linearizable()) {
			if err != nil {
				w.t.Fatal(err)
			}
			name := string(it.Key[len(prefix):])
			c := found[name]
			c[i] = string(it.Value)
			found[name] = c
		}
	}
	for name, c := range found {
		switch {
		case c == counts{"1", "1", ""}:
			w.count(jobsDone)
		case c == counts{"1", "", "1"}:
			w.count(jobsCancelled)
		case c != counts{"", "1", ""} || !strings.HasPrefix(name, "period"):
			w.t.Errorf("job %s was put, done and cancelled %q times", name, c)
		}
	}
	for name := range w.promised.Range {
		if found[name.(string)][0] == "" {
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
			err = cmp.Or(err, w.queue.Retry(tx, j.ID))
			if _, gone := w.queue.Get(tx, j.ID); errors.Is(gone, kv.ErrNotFound) {
				tx.Add([]byte("cancelled/"+j.Value), 1) // merged into its twin
			}
			return err
		}
		// Beside the jobs, these are the keys of lanes and of Coalesce.
		for _, kind := range strings.Fields("j/w/ j/r/ j/x/ j/s/ j/t/ l/ j/o/ j/b/ k/") {
			for _, err := range tx.Scan(append(w.queue.Prefix(), kind...), kv.Limit(1)) {
				empty = false
				return err
			}
		}
		return nil
	}) == nil && empty
}
