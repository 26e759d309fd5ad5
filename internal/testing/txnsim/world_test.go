//go:build heavy

package txnsim

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

const (
	lease    = 300 * time.Millisecond // of bare nodes
	maxDelay = 4 * time.Millisecond   // of a sound link
)

// workload is what the clients of a seed do.
type workload interface {
	// keys returns keys that it uses. A split tries to part them.
	keys() []string
	// prepare writes what is there from the start.
	prepare(tx *kv.Tx)
	// step makes one call, or a few.
	step(c *client)
	// finish reads everything after the faults, and checks what is left to check.
	finish(c *client) error
}

// world is one seed: a cluster, its clients and its faults.
type world struct {
	seed  uint64
	disk  bool
	whole bool // it begins with one group, and is in no hurry to split, so most runs are local
	load  workload
	total *rig.Tally

	t      *testing.T
	c      *kvtest.Cluster // of bare nodes; nil on kvhost
	fleet  *rig.Fleet      // the other way round
	net    *transport.Network
	lease  time.Duration
	tap    *tap
	hosts  []atomic.Pointer[process]
	delays map[[2]int]time.Duration // of the sound links
	tasks  sync.WaitGroup           // clients and operators

	// Only the goroutine of the test uses these.
	r        *rand.Rand
	schedule rig.Schedule

	ordering atomic.Bool // an operator is at work
	danger   sync.Mutex  // a kill and a leave must not each rely on the other's copy

	trace rig.Trace
}

// process is one life of a node.
type process struct {
	*kv.Node
	id   string
	dead atomic.Bool // set before the kill: what the node says afterwards does not count
	// calls ends when a fault cancels the calls that are under way.
	calls  context.Context
	cancel context.CancelFunc
	mu     sync.Mutex // guards calls and cancel
}

func newProcess(i int, n *kv.Node) *process {
	p := &process{Node: n, id: kvtest.ID(i)}
	p.calls, p.cancel = context.WithCancel(context.Background())
	return p
}

func newWorld(seed uint64, total *rig.Tally) *world {
	return &world{seed: seed, disk: seed%8 == 0, whole: seed%11 > 6, total: total,
		r: rand.New(rand.NewPCG(seed, 0))}
}

func (w *world) newWorkload() workload {
	switch w.seed % 5 {
	case 0:
		return newPhantoms(w.r)
	case 1:
		return newBank(w.r)
	case 4:
		if w.seed%2 == 0 {
			return newCounters(w.r)
		}
	}
	return newLists(w.r)
}

func (w *world) run(t *testing.T) {
	w.t, w.load = t, w.newWorkload()
	w.trace.Begin(nil)
	if w.seed >= rig.FirstHostSeed {
		w.openFleet()
	} else {
		w.open()
		defer w.countViews()()
	}
	w.prepare()
	defer w.tasks.Wait()
	w.torment()
	w.tasks.Wait()
	if w.fleet != nil {
		w.fleet.Rest()
		w.fleet.EndArchive()
	}
	w.awaitRest()
	c := w.newClient()
	c.ctx, c.p = testcluster.Within(t, time.Minute), w.hosts[c.r.IntN(len(w.hosts))].Load()
	testcluster.Must(t, w.load.finish(c))
	w.awaitRest()
}

// open makes one group of all nodes but the last one.
func (w *world) open() {
	nodes := 5 + w.r.IntN(2)
	w.lease = lease
	w.net = transport.NewNetwork(transport.WithSeed(w.seed),
		transport.WithIdleTimeout(2*time.Second), transport.WithDialTimeout(time.Second))
	opts := []kvtest.Option{kvtest.WithNetwork(w.net), kvtest.WithOptions(w.configure),
		kvtest.WithCoordinator(cluster.WithAutoFailover(true), cluster.WithLease(lease))}
	if w.disk { // stores on disk cost most
		nodes, opts = 4, append(opts, kvtest.OnDisk())
	}
	w.note("%T on %d nodes, on disk: %v", w.load, nodes, w.disk)
	w.c = kvtest.NewCluster(w.t, nodes, opts...)
	w.makeRoom(nodes)
	testcluster.Primary(w.t, w.c, 0)
	for i := range nodes {
		if w.adopt(i); i > 0 && i < nodes-1 {
			testcluster.Follow(w.t, w.c, i, 0)
		}
	}
}

func (w *world) makeRoom(hosts int) {
	w.hosts, w.delays = make([]atomic.Pointer[process], hosts), map[[2]int]time.Duration{}
}

// prepare writes what is there from the start, and gives the links their delays.
func (w *world) prepare() {
	testcluster.Must(w.t, w.hosts[0].Load().Transact(w.t.Context(), func(tx *kv.Tx) error {
		w.load.prepare(tx)
		return nil
	}))
	for i := range w.hosts {
		for j := range i {
			d := between(w.r, maxDelay/20, maxDelay)
			w.delays[[2]int{i, j}], w.delays[[2]int{j, i}] = d, d
		}
	}
	w.healLinks()
	w.tap = newTap(w.net, w.total.Add)
}

// configure makes the options of a bare node.
func (w *world) configure(i int, o *kv.Options) {
	o.LogBytes = 1 << 20
	o.RetryMin, o.RetryMax = 10*time.Millisecond, 300*time.Millisecond
	o.LagTimeout = pick(w.sourceOf(i), 2*lease, 8*lease, 8*lease)
	w.disturb(i, o)
}

func (w *world) sourceOf(i int) *rand.Rand { return rand.New(rand.NewPCG(w.seed, uint64(i)+1)) }

// disturb gives the nodes of a process a disk that takes its time, and in some seeds a wrong clock.
func (w *world) disturb(i int, o *kv.Options) {
	r := w.sourceOf(i)
	testcluster.Hooks(o).Disk.Small = true
	if w.seed%7 == 0 { // the IDs of transactions have the caller's time
		off := between(r, -2*time.Minute, 2*time.Minute)
		testcluster.SetWall(o, func() time.Time { return time.Now().Add(off) })
	}
	var mu sync.Mutex
	// Reads must meet writes that the disk does not show yet.
	testcluster.SetCommit(o, func() error {
		mu.Lock()
		d := pick(r, 0, between(r, 0, maxDelay))
		mu.Unlock()
		time.Sleep(d)
		return nil
	})
}

// adopt lets the clients use a node that was started.
func (w *world) adopt(i int) {
	p := newProcess(i, w.c.Node(i))
	p.Observe(func(tr replica.Transition) {
		if tr.To.State == replica.Failed && !p.dead.Load() {
			w.fail("%s has failed: %v", p.id, tr.Cause)
		}
	})
	w.hosts[i].Store(p)
}

// countViews counts splits and failovers, until the returned function is called.
func (w *world) countViews() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		last := w.c.Coordinator.View()
		for v := range w.c.Coordinator.Watch(ctx) {
			for id, g := range v.Groups {
				old, known := last.Groups[id]
				if !known {
					w.total.Add(splits)
				} else if old.Transition.Kind == cluster.Failover && old.Epoch != old.Birth.Epoch &&
					g.Epoch > old.Epoch {
					w.total.Add(failovers)
				}
				if g.Version != old.Version {
					w.note("%v", g)
				}
			}
			last = v
		}
	})
	return func() { cancel(); wg.Wait() }
}

func (w *world) note(format string, args ...any) { w.trace.Add(format, args...) }

// view returns the newest view.
func (w *world) view() cluster.View {
	if w.fleet != nil {
		return w.fleet.View()
	}
	return w.c.Coordinator.View()
}

// added returns how many hosts there are so far.
func (w *world) added() int {
	if w.fleet != nil {
		return w.fleet.Len()
	}
	return len(w.hosts)
}

func (w *world) fail(format string, args ...any) {
	w.t.Helper()
	w.note("FAIL: "+format, args...)
	w.t.Errorf(format, args...)
}

func nodeID(i int) cluster.NodeID { return cluster.NodeID(kvtest.ID(i)) }

// indexOf returns the index of the host of a node, for up to nine hosts.
func indexOf(id cluster.NodeID) int { return int(id[1] - '1') }

func between(r *rand.Rand, least, most time.Duration) time.Duration {
	return rig.Between(r, least, most)
}

func pick[T any](r *rand.Rand, from ...T) T { return rig.Pick(r, from...) }
