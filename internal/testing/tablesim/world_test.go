//go:build heavy

package tablesim

import (
	"context"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

var seeds = rig.SeedFlags(testkit.BySize(1, 4, 100))

func TestMain(m *testing.M) {
	testkit.ManyStores()
	os.Exit(m.Run())
}

// TestSeeds runs the seeds that the flags select. Unless they say where to begin, it adds a quarter
// as many on kvhost.
func TestSeeds(t *testing.T) {
	var total rig.Tally
	run := func(t *testing.T, seed uint64) {
		w := &world{seed: seed, r: rand.New(rand.NewPCG(seed, 0)), count: total.Add}
		defer w.trace.PrintIfFailed(t)
		kvtest.Bubble(t, w.run)
	}
	seeds.Run(t, run)
	if !rig.FlagGiven("seed", "first") {
		rig.Seeds{First: rig.FirstHostSeed, Count: (seeds.Count + 3) / 4}.Run(t, run)
	}
	t.Log(&total)
	missing := total.Missing(exactQueries, looseQueries, exactSums, looseSums, jobsDone,
		fullLanes, refusedAsTaken, mergedQueries, multiSums, localQueries)
	if seeds.Count > 1 && missing != nil {
		t.Errorf("the seeds had no %q", missing)
	}
}

// world is one seed: a cluster, its clients and its faults.
type world struct {
	seed  uint64
	t     *testing.T
	r     *rand.Rand         // only for the test's goroutine
	count func(event string) // adds to the tally of all seeds

	net      *transport.Network
	bare     *kvtest.Cluster // nil on kvhost
	fleet    *rig.Fleet      // the other way round
	nodes    [6]atomic.Pointer[kv.Node]
	size     int // how many nodes there are from the start
	schedule rig.Schedule
	trace    rig.Trace
	streams  atomic.Uint64 // of random numbers

	restUntil atomic.Int64 // Unix time in ns until which the clients rest

	tables
	lots
	jobs
}

func (w *world) random() *rand.Rand { return rand.New(rand.NewPCG(w.seed, w.streams.Add(1))) }

func (w *world) run(t *testing.T) {
	w.t, w.net = t, transport.NewNetwork(transport.WithSeed(w.seed))
	w.trace.Begin(nil)
	w.declareTables(w.seed%2 == 1)
	w.declareLots(w.seed%2 == 1)
	w.declareQueue()
	w.open()
	for w.olds[0].Prepare(t.Context(), w.nodes[0].Load()) != nil ||
		w.newLots.Prepare(t.Context(), w.nodes[0].Load()) != nil {
		time.Sleep(time.Second)
	}
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	for _, step := range []func(context.Context, *kv.Node, *rand.Rand){
		w.write, w.write, w.write, w.query, w.query, w.deploy, w.produce, w.querySum, w.churn,
		w.churn} {
		r := w.random()
		clients.Go(func() { w.repeat(ctx, r, step) })
	}
	for round := range 4 {
		if round == 2 && w.seed%8 > 5 { // the writers come back while the sweep clears its flags
			rest := time.Minute - rig.Between(w.r, 0, 300*time.Millisecond)
			w.restUntil.Store(time.Now().Add(rest).UnixNano())
			w.schedule.Pass(rest)
		}
		w.schedule.Pass(rig.Between(w.r, 100*time.Millisecond, time.Second))
		if w.fleet != nil {
			w.fleet.Strike(w.r, round%w.size, (round+1+w.r.IntN(w.size-1))%w.size)
			w.fleet.Operate(w.r, w.r.IntN(rig.Peers))
		} else {
			w.strike()
		}
	}
	w.schedule.Finish()
	stop()
	if clients.Wait(); w.fleet != nil {
		w.fleet.Rest()
	}
	w.checkJobs(w.nodes[0].Load())
	w.checkSeen(w.nodes[0].Load())
	w.checkTable(w.nodes[0].Load())
	w.checkLots(w.nodes[0].Load())
}

// repeat is a client. It calls through any node, and gives some calls up early.
func (w *world) repeat(
	ctx context.Context, r *rand.Rand, step func(context.Context, *kv.Node, *rand.Rand),
) {
	for ctx.Err() == nil {
		patience := 3 * time.Second
		if r.IntN(6) == 0 {
			patience = rig.Between(r, 0, 15*time.Millisecond)
		}
		call, cancel := context.WithTimeout(ctx, patience)
		step(call, w.nodes[r.IntN(w.size)].Load(), r)
		cancel()
		time.Sleep(time.Until(time.Unix(0, w.restUntil.Load())))
		time.Sleep(rig.Between(r, 0, 200*time.Millisecond))
	}
}

func (w *world) open() {
	if w.seed >= rig.FirstHostSeed {
		p := rig.DrawPlan(w.r)
		p.Spread, p.Archive, w.size = true, false, rig.Peers+1
		var clocks *rand.Rand
		if w.seed%3 == 0 {
			clocks = w.random()
		}
		w.fleet = rig.NewFleet(w.t, p, rig.Simulation{Network: w.net, Trace: &w.trace,
			Schedule: &w.schedule, HealLinks: w.heal, Count: w.count, Ending: func(int) {},
			Configure: func(int, *kvhost.Options) {}, Clocks: clocks,
			Started: func(i int) { w.started(i, w.fleet.Node(i)) }})
		w.fleet.Open()
	} else {
		w.size = 4
		w.bare = kvtest.NewGroup(w.t, w.size, kvtest.WithNetwork(w.net))
		for i := range w.size {
			w.started(i, w.bare.Node(i))
		}
	}
	w.heal()
}

func (w *world) started(i int, n *kv.Node) {
	w.nodes[i].Store(n)
	w.consume(n)
}

func nodeID(i int) cluster.NodeID { return cluster.NodeID(kvtest.ID(i)) }

// heal leaves each link a small delay, so that calls can be cancelled in the middle.
func (w *world) heal() {
	w.net.Heal()
	for i := range w.size {
		for j := range i {
			w.net.Delay(nodeID(i), nodeID(j), time.Duration(1+(i+j)%3)*time.Millisecond)
		}
	}
}

// strike gives bare nodes one fault, and ends it. They keep their data in memory, so only one may
// be dead at a time, and only while all are in sync.
func (w *world) strike() {
	i := w.r.IntN(w.size)
	w.awaitSync()
	switch view := w.bare.Coordinator.View(); {
	case len(view.Groups) == 1 && w.r.IntN(2) == 0:
		primary := w.bare.Primary()
		ctx, cancel := w.bare.Context()
		defer cancel()
		_, err := w.bare.Node(primary).Split(ctx, cluster.Slots(0, cluster.NumSlots/2-1),
			[]string{kvtest.ID((primary + 1) % w.size), kvtest.ID((primary + 2) % w.size)})
		if w.trace.Add("split: %v", err); err == nil {
			w.count(rig.Splits)
		}
	case w.r.IntN(3) > 0:
		w.trace.Add("kill %s", nodeID(i))
		w.count("kills")
		w.bare.Kill(i)
		time.Sleep(rig.Between(w.r, 0, time.Second))
		w.bare.Restart(i)
		w.started(i, w.bare.Node(i))
	default:
		name, details := rig.HarmLink(w.net, w.r.IntN(rig.LinkFaults), w.r, nodeID(i),
			nodeID((i+1+w.r.IntN(w.size-1))%w.size))
		w.trace.Add("%s %s", name, details)
		w.count("faults of links")
		time.Sleep(rig.Between(w.r, 0, 2*time.Second))
		w.heal()
	}
}

func (w *world) awaitSync() {
	w.bare.WaitStatus(0, "all are in sync", func(kv.Status) bool {
		inSync := 0
		for _, g := range w.bare.Coordinator.View().Groups {
			inSync += len(g.InSync())
		}
		return inSync == w.size
	})
}
