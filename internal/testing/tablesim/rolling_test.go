//go:build heavy

package tablesim

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
)

const (
	rollingHosts, rollingWorkers = 3, 6
	rollingLease                 = 3 * time.Second
	rollingPatience              = rollingLease + 3*time.Second
)

// TestRollingRestarts kills and restarts each host in turn, while long jobs run and short ones
// arrive. No due job may wait for longer than a lease and a few seconds while a worker is free and
// its lane has room.
func TestRollingRestarts(t *testing.T) {
	testkit.Slow(t)
	seeds.Run(t, func(t *testing.T, seed uint64) {
		kvtest.Bubble(t, func(t *testing.T) {
			r := &rolling{t: t, r: rand.New(rand.NewPCG(seed, 0)),
				tries: map[*try]bool{}, live: map[int]*kv.Node{}}
			r.run(seed >= rig.FirstHostSeed)
		})
	})
}

// rolling is one seed of TestRollingRestarts.
type rolling struct {
	t       *testing.T
	r       *rand.Rand
	queue   *kvqueue.Queue[task]
	perLane int
	cluster interface {
		Node(int) *kv.Node
		Kill(int)
	}
	restart func(host int)
	puts    int
	empty   atomic.Bool // in the last look

	// Only the goroutine that calls look uses these.
	unserved map[string]time.Time // since when, by the job's cursor
	longest  time.Duration

	mu    sync.Mutex
	live  map[int]*kv.Node // by host
	tries map[*try]bool    // whose handlers run
}

type task struct {
	Lane  string
	Takes time.Duration
}

type taskJob = kvqueue.Job[task]

type try struct {
	id, lane string
	host     int
	node     *kv.Node
}

func (r *rolling) run(onHosts bool) {
	if onHosts {
		hosts := kvtest.NewHosts(r.t, rollingHosts)
		hosts.Settle()
		r.cluster, r.restart = hosts, func(host int) { hosts.Restart(host) }
	} else {
		nodes := kvtest.NewGroup(r.t, rollingHosts)
		r.cluster, r.restart = nodes, func(host int) { nodes.Restart(host) }
	}
	r.perLane = 1 + r.r.IntN(2)
	r.queue = kvqueue.New[task]("jobs", kvqueue.Options{Lease: rollingLease, PerLane: r.perLane,
		Timeout: time.Hour})
	for host := range rollingHosts {
		r.consume(host)
	}
	for range 12 {
		r.put(task{rig.Pick(r.r, "", "a", "b", "c", "d", "e", "f"),
			rig.Between(r.r, 12*time.Second, 20*time.Second)})
	}
	watching, stop := context.WithCancel(r.t.Context())
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer stop()
	watcher.Go(func() {
		for ; watching.Err() == nil && !r.t.Failed(); time.Sleep(250 * time.Millisecond) {
			r.look(watching)
		}
	})
	for host := range rollingHosts {
		r.pass(rig.Between(r.r, rollingLease, 2*rollingLease))
		r.mu.Lock()
		delete(r.live, host)
		r.mu.Unlock()
		r.cluster.Kill(host)
		r.restart(host)
		r.consume(host)
	}
	r.pass(6 * rollingLease)
	time.Sleep(time.Second) // for a look after the last put
	for began := time.Now(); !r.empty.Load(); time.Sleep(time.Second) {
		if time.Since(began) > 5*time.Minute || r.t.Failed() {
			r.t.Fatal("the queue has not become empty")
		}
	}
	stop()
	watcher.Wait()
	n := r.cluster.Node(0)
	stats, _ := r.queue.Stats(r.t.Context(), n)
	r.t.Logf("%d jobs, %d lost leases, the longest wait %v", r.puts, stats.Losses, r.longest)
	if done, err := n.Get(r.t.Context(), []byte("done")); string(done) != fmt.Sprint(r.puts) {
		r.t.Errorf("got %s jobs done and %v, want %d", done, err, r.puts)
	}
}

func (r *rolling) consume(host int) {
	n := r.cluster.Node(host)
	r.mu.Lock()
	r.live[host] = n
	r.mu.Unlock()
	n.Go(func(ctx context.Context) {
		_ = r.queue.Work(ctx, n, rollingWorkers, func(ctx context.Context, j *taskJob) error {
			t := &try{j.ID, j.Value.Lane, host, n}
			r.mu.Lock()
			r.tries[t] = true
			r.mu.Unlock()
			defer func() {
				r.mu.Lock()
				defer r.mu.Unlock()
				delete(r.tries, t)
			}()
			select {
			case <-time.After(j.Value.Takes):
			case <-ctx.Done():
				return ctx.Err()
			}
			return n.Transact(ctx, func(tx *kv.Tx) error {
				tx.Add([]byte("done"), 1)
				return j.Done(tx)
			})
		})
	})
}

// put adds a job exactly once, through any host.
func (r *rolling) put(v task) {
	r.puts++
	opts := []kvqueue.PutOption{kvqueue.Unique(fmt.Sprint(r.puts))}
	if v.Lane != "" {
		opts = append(opts, kvqueue.Lane(v.Lane))
	}
	for tries := 1; ; tries++ {
		n := r.cluster.Node(r.r.IntN(rollingHosts))
		err := n.Transact(r.t.Context(), func(tx *kv.Tx) error {
			return r.queue.Put(tx, v, opts...)
		})
		if err == nil {
			return
		} else if tries == 100 {
			r.t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// pass lets time pass, while short jobs arrive.
func (r *rolling) pass(d time.Duration) {
	for began := time.Now(); time.Since(began) < d; time.Sleep(500 * time.Millisecond) {
		r.put(task{rig.Pick(r.r, "", "a", "short"), rig.Between(r.r, 0, 300*time.Millisecond)})
	}
}

// look checks how long each job has been unserved. So is one that a dead host has claimed.
func (r *rolling) look(ctx context.Context) {
	r.mu.Lock()
	n := cmp.Or(r.live[0], r.live[1])
	r.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, 250*time.Millisecond)
	defer cancel()
	var jobs []kvqueue.Info[task]
	if n.ReadTransact(ctx, func(tx *kv.ReadTx) error {
		jobs = nil
		for j, err := range r.queue.List(tx, kvqueue.Filter{}) {
			if jobs = append(jobs, j); err != nil {
				return err
			}
		}
		return nil
	}) != nil {
		return
	}
	r.empty.Store(len(jobs) == 0)
	r.mu.Lock()
	defer r.mu.Unlock()
	running, inLane := map[string]bool{}, map[string]int{}
	for t := range r.tries {
		if r.live[t.host] == t.node {
			running[t.id] = true
			inLane[t.lane]++
		}
	}
	before := r.unserved
	r.unserved = map[string]time.Time{}
	for _, j := range jobs {
		if running[j.ID] || j.Due.After(time.Now()) ||
			len(running) == len(r.live)*rollingWorkers ||
			j.Value.Lane != "" && inLane[j.Value.Lane] >= r.perLane {
			continue
		}
		since, was := before[j.Cursor]
		if !was {
			since = time.Now()
		}
		r.unserved[j.Cursor], r.longest = since, max(r.longest, time.Since(since))
		if r.longest > rollingPatience {
			r.t.Errorf("got a wait of %v with %d busy workers: %+v", r.longest, len(running), j)
			return
		}
	}
}
