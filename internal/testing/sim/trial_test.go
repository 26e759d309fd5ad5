//go:build heavy

package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

const (
	simNodes = 3   // but see plan.more
	oldKeys  = 150 // are there from the start, and never change
	// spareFirst and the slots above it hold nothing that is checked for loss: the nemesis assigns
	// and releases them.
	spareFirst = cluster.NumSlots - 256

	connectTimeout = 500 * time.Millisecond
	stallTimeout   = time.Second
	syncPatience   = 3 * time.Second
	lagTimeout     = 600 * time.Millisecond
	retryMax       = 300 * time.Millisecond
)

// mainSlots hold what is checked.
func mainSlots() cluster.SlotSet  { return cluster.Slots(0, spareFirst-1) }
func spareSlots() cluster.SlotSet { return cluster.Slots(spareFirst, cluster.NumSlots-1) }

// trial is one run: the cluster, those who use it, and what they saw.
type trial struct {
	seed     uint64
	plan     plan
	dir      string          // of voters; "" if nothing is kept on a disk
	t        *testing.T      // of the bubble
	c        *kvtest.Cluster // of bare nodes; nil in plans for kvhost
	fleet    *rig.Fleet      // the other way round
	net      *transport.Network
	schedule rig.Schedule // of the fleet
	trace    trace
	history  history
	covered  coverage

	hosts  []*host
	faulty atomic.Bool // hooks and coordinators misbehave
	ending atomic.Bool // the clients are to stop
	spared sync.Map    // goroutines that no scheduler delays (starve_test.go)

	dice struct { // of whoever misbehaves while it is at it
		sync.Mutex
		steps, answers *rand.Rand
	}

	// danger is held by whoever takes a member out of the in-sync set by an operator's command, and
	// asked for by whoever destroys data: never both at once, or the last copy could go. It is a
	// channel, since to wait for a mutex stops virtual time.
	danger chan struct{}
	// heir is a member that held everything acknowledged when another was killed.
	heir cluster.MemberID

	wander      *wander // in plans that do
	growth      growth
	consumer    *consumer
	deleted     int // keys of setAndDelete
	leasesDrawn uint64
	backups     backups
	counters    counters
	locks       locks
	trail       trail
	mirrors     mirrors
	cache       cache
	burstLog    burstLog
	voters      *voters // nil without Raft

	clients   sync.WaitGroup
	operators sync.WaitGroup
	reporters sync.WaitGroup
	reigns    int // of the main group
	began     time.Time
	lasted    time.Duration // in virtual time
	undecided int           // registers of which porcupine could not tell
}

// rng is a source of its own for everybody, so that what one does not shift another's choices.
func (w *trial) rng(stream uint64) *rand.Rand { return rand.New(rand.NewPCG(w.seed, stream)) }

func (w *trial) fail(format string, args ...any) {
	w.t.Helper()
	w.trace.add("FAIL: "+format, args...)
	w.t.Errorf(format, args...)
}

// run is the whole run, in its bubble.
func (w *trial) run(t *testing.T) {
	w.begin(t)
	if w.plan.hosted {
		w.runOnHosts()
		return
	}
	w.open()
	w.seedData()
	w.seedExtras()
	stop := w.watch()
	defer func() { w.end(stop) }() // also when the run was broken off
	w.faulty.Store(true)
	w.startClients()
	w.startExtras()
	w.torment()
	w.heal()
	w.operators.Wait()
	w.repair()
	if w.plan.split {
		w.finishGrowing()
		w.finishExtras()
		return
	}
	w.ending.Store(true)
	w.clients.Wait()
	if w.plan.cache {
		w.finishCaching()
	}
	w.rest()
	switch {
	case t.Failed():
	case w.plan.wander:
		w.finishWandering()
	default:
		w.finishCounting()
		w.finishLocking()
		w.finalReads()
		w.lostRelease()
	}
	w.finishExtras()
}

func (w *trial) begin(t *testing.T) {
	w.t, w.danger, w.began, w.consumer, w.wander = t, make(chan struct{}, 1), time.Now(), newConsumer(), newWander()
	w.spare()
	w.growth.begin()
	w.trace.begin()
}

// end lets everybody end, whatever they are at.
func (w *trial) end(stop func()) {
	w.ending.Store(true)
	for _, h := range w.hosts {
		h.gate.open()
		h.scheduler.relieve()
		h.report(0, 0)
	}
	w.clients.Wait()
	w.reporters.Wait()
	w.mirrors.stop()
	stop()
	time.Sleep(time.Second) // what is still under way arrives
	w.lasted = time.Since(w.began)
}

// prepare makes the network and the machines.
func (w *trial) prepare() {
	p := w.plan
	w.net = transport.NewNetwork(transport.WithSeed(w.seed), transport.WithIdleTimeout(time.Second),
		transport.WithDialTimeout(time.Second), transport.WithLatency(p.latency))
	if p.defaults {
		w.net = transport.NewNetwork(transport.WithSeed(w.seed), transport.WithLatency(p.latency))
	}
	w.dice.steps, w.dice.answers = w.rng(1), w.rng(2)
	clocks := w.rng(4)
	w.hosts = make([]*host, simNodes+p.more)
	for i := range w.hosts {
		w.hosts[i] = newHost(w, i, 1+p.drift*(2*clocks.Float64()-1)/2)
	}
}

func (w *trial) open() {
	w.prepare()
	p := w.plan
	opts := []kvtest.Option{kvtest.WithNetwork(w.net), kvtest.WithOptions(w.configure),
		kvtest.WithCoordinator(cluster.WithAutoFailover(p.auto), cluster.WithLease(p.lease), cluster.WithDrift(maxDrift))}
	if p.disk {
		opts = append(opts, kvtest.OnDisk())
	}
	if p.raft {
		opts = append(opts, kvtest.WithCoordinators(func(n *transport.Network, o cluster.Options) kvtest.Coordinators {
			w.voters = newVoters(w, n, o, filepath.Join(w.dir, "voters"))
			return w.voters
		}))
	}
	w.c = kvtest.NewCluster(w.t, len(w.hosts), opts...)
	w.narrow()
	for _, h := range w.hosts {
		h.adopt()
	}
}

// configure makes the options of a node.
func (w *trial) configure(i int, o *kv.Options) {
	p := w.plan
	w.hurry(o)
	o.MinInSync, o.SyncBytesPerSecond = p.minInSync, p.syncRate
	if p.cache {
		o.MaxMemory = cacheLimit
	}
	w.hosts[i].configure(o)
}

// hurry gives a node small logs and short time-outs, so that more happens in a run.
func (w *trial) hurry(o *kv.Options) {
	o.LogBytes, o.TombstoneBytes = w.plan.logBytes, w.plan.tombs
	if w.seed%3 != 0 { // with the journal's tail, replicas would hardly ever need a delta
		o.JournalBytes = -1
	}
	o.LinkTimeout = 500 * time.Millisecond
	o.StallTimeout, o.ConnectTimeout = stallTimeout, connectTimeout
	o.SyncPatience, o.LagTimeout = syncPatience, lagTimeout
	o.RetryMin, o.RetryMax = 10*time.Millisecond, retryMax
}

// first is the node of the first host. It must be running.
func (w *trial) first() *kv.Node { return w.hosts[0].node.Load() }

// seedData makes n1 primary of all that is checked, the others its replicas, and gives them
// something to sync.
func (w *trial) seedData() {
	ctx := within(w.t, time.Minute)
	slots := mainSlots()
	if w.plan.spare {
		slots = cluster.AllSlots()
	}
	if w.plan.wander || w.plan.split {
		slots = cluster.AllSlots()
	}
	_, err := w.c.Node(0).AssignSlots(ctx, slots)
	must(w.t, err)
	if !w.plan.wander {
		w.fill(ctx)
	}
	for i := 1; i < simNodes; i++ {
		w.follow(i)
	}
	if w.plan.rate > 0 {
		w.seedLarge()
	}
	if w.plan.wander {
		w.awaitLevel()
	}
	if w.plan.split {
		w.seedGrowth(ctx)
	}
}

// fill writes what is there from the start.
func (w *trial) fill(ctx context.Context) {
	if w.plan.minInSync > 1 && !w.plan.hosted { // without a replica nothing can be written
		w.follow(1)
	}
	for i := range oldKeys {
		must(w.t, w.set(ctx, mainKey("old", i), fmt.Appendf(nil, "%0100d", i)))
	}
	for i := range w.plan.bulk {
		must(w.t, w.set(ctx, mainKey("bulk", i), make([]byte, 200)))
	}
	w.openBanks(ctx)
}

// follow makes a node a replica of n1 in the in-sync set.
func (w *trial) follow(i int) {
	n, version := w.c.Node(i), w.c.Node(0).View().Version
	if n.Status().Primary == kvtest.ID(0) {
		return
	}
	ctx := within(w.t, time.Minute)
	must(w.t, n.Wait(ctx, func(s kv.Status) bool { return s.View >= version }))
	must(w.t, n.Replicate(ctx, kvtest.ID(0)))
	if m, _ := n.View().Groups[n.Status().Group].Member(nodeID(i)); !m.InSync {
		w.t.Fatalf("%s has replicated %s, and is not in sync", nodeID(i), nodeID(0))
	}
	must(w.t, w.c.Node(0).Wait(within(w.t, time.Minute), func(s kv.Status) bool {
		for _, r := range s.Replicas {
			if r.ID == kvtest.ID(i) && r.InSync {
				return true
			}
		}
		return false
	}))
}

// set writes through n1, which may not know its replica yet that it needs.
func (w *trial) set(ctx context.Context, key, value []byte) error {
	for {
		err := w.first().Set(ctx, key, value)
		if !errors.Is(err, kv.ErrNotEnoughReplicas) {
			return err
		}
		time.Sleep(time.Millisecond)
	}
}

// mainKey is the i-th key with a prefix that lies in the main slots.
func mainKey(prefix string, i int) []byte {
	for n := 0; ; n++ {
		k := fmt.Appendf(nil, "%s-%d-%d", prefix, i, n)
		if cluster.KeySlot(k) < spareFirst {
			return k
		}
	}
}

// mainGroup is the group that holds the main slots.
func mainGroup(v cluster.View) (cluster.Group, bool) {
	for _, id := range v.GroupIDs() {
		if g := v.Groups[id]; g.Slots.Has(0) {
			return g, true
		}
	}
	return cluster.Group{}, false
}
