//go:build heavy

package txnsim

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/transport"
	"math/rand/v2"
)

// Seeds from rig.FirstHostSeed on run on kvhost. The workloads and the faults of links are those of
// the other seeds. The hosts split and move their groups by themselves.

// openFleet starts three hosts and a worker. Most clusters have three groups from the start.
func (w *world) openFleet() {
	p := rig.DrawPlan(w.r)
	p.Spread = w.r.IntN(8) > 0 && !w.whole
	w.lease, w.net = cluster.DefaultLease, transport.NewNetwork(transport.WithSeed(w.seed))
	w.note("%T", w.load)
	w.makeRoom(p.Hosts())
	var clocks *rand.Rand
	if w.seed%3 == 0 {
		clocks = rand.New(rand.NewPCG(w.seed, 0))
	}
	w.fleet = rig.NewFleet(w.t, p, rig.Simulation{
		Network: w.net, Trace: &w.trace, Schedule: &w.schedule, HealLinks: w.healLinks,
		Configure: func(i int, o *kvhost.Options) { w.disturb(i, &o.Node) },
		Started:   func(i int) { w.hosts[i].Store(newProcess(i, w.fleet.Node(i))) },
		Ending:    func(i int) { w.hosts[i].Load().dead.Store(true) },
		Count:     w.total.Add,
		Clocks:    clocks,
	})
	w.fleet.Open()
}

// hostFaults are the faults that a round may draw.
func (w *world) hostFaults() []func(sighting) {
	return []func(sighting){w.cutLink, w.cutLink, w.slowLink, w.partition, w.cancelCaller,
		w.killCaller, w.killTarget, w.killTarget, w.strand, w.strikeCaller, w.strikeTarget,
		w.strikeTarget, w.strikeTarget, w.operate, w.operate}
}

func (w *world) strikeCaller(s sighting) { w.fleet.Strike(w.r, s.from, s.to) }
func (w *world) strikeTarget(s sighting) { w.fleet.Strike(w.r, s.to, s.from) }
func (w *world) operate(s sighting)      { w.fleet.Operate(w.r, s.from) }
