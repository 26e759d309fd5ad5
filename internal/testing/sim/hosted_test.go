//go:build heavy

package sim

import (
	"math/rand/v2"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/kvhost"
)

// Seeds from rig.FirstHostSeed on run on kvhost. The clients and their checks are those of the
// other seeds. The faults are those of rig.Fleet, and stops, starvation and wrong clocks.

// firstOneVoterSeed is the first seed with a single voter. The last comes before the liveness runs.
const firstOneVoterSeed = 2_500_000

// host makes a plan one for kvhost. The hosts decide what the operators of bare nodes do.
func (p *plan) host(seed uint64, r *rand.Rand) {
	p.hosted, p.fleet = true, rig.DrawPlan(r)
	p.split, p.more = p.fleet.Spread, p.fleet.Hosts()-simNodes
	p.raft, p.disk, p.auto, p.lease = true, true, true, cluster.DefaultLease
	p.lossy, p.wander, p.spare, p.rate, p.bulk, p.syncRate = false, false, false, 0, 0, 0
	p.defaults, p.bursts = seed%2 == 0, seed%7 < 2
	p.faults = p.faults[:6+r.IntN(5)]
	if seed >= firstOneVoterSeed && seed < firstLivenessSeed {
		p.fleet.OneVoter, p.jumps = true, false // the cluster believes that voter's clock
	}
}

// runOnHosts is the whole run, in its bubble.
func (w *trial) runOnHosts() {
	w.openFleet()
	defer w.end(w.watch()) // also when the run was broken off
	w.seedHosts()
	w.seedExtras()
	w.faulty.Store(true)
	w.startClients()
	w.startExtras()
	for _, f := range w.plan.faults {
		w.schedule.Pass(f.wait)
		w.strikeBurst(f.n)
		w.strikeHost(f.n, w.rng(1000+uint64(f.n)))
	}
	w.schedule.Finish()
	w.heal()
	w.operators.Wait()
	if w.plan.live != nil {
		w.outlast()
	}
	w.fleet.Rest()
	w.burstCalmly()
	w.ending.Store(true)
	w.clients.Wait()
	w.fleet.EndArchive()
	w.fleet.Settle()
	w.await(500*time.Millisecond, w.groupsEqual)
	if !w.t.Failed() {
		w.finishGroups()
		w.finishBursts()
	}
	w.finishExtras()
}

func (w *trial) openFleet() {
	w.prepare()
	var clocks *rand.Rand
	if w.plan.jumps {
		clocks = w.rng(999)
	}
	w.fleet = rig.NewFleet(w.t, w.plan.fleet, rig.Simulation{
		Network: w.net, Trace: &w.trace.Trace, Schedule: &w.schedule, HealLinks: w.net.Heal,
		Count: total.events.Add, Clocks: clocks,
		Configure: func(i int, o *kvhost.Options) {
			h := w.hosts[i]
			if w.plan.leases {
				o.Lease = w.nextLease()
			}
			if !w.plan.defaults {
				w.hurry(&o.Node)
			}
			if w.plan.fleet.OneVoter && !w.plan.defaults {
				// It listens for three heartbeats when it starts. Old leases must outlast that.
				o.Heartbeat = 100 * time.Millisecond
			}
			if l := w.plan.live; l != nil && l.smallLog {
				o.Node.LogBytes, o.Node.JournalBytes = 8<<10, -1
			}
			h.hook(&o.Node)
			h.end.Store(new(o.Transport))
			o.Transport = starvable{&stoppable{Transport: o.Transport, gate: &h.gate}, &h.reports}
		},
		Started: func(i int) { w.hosts[i].node.Store(w.fleet.Node(i)) },
		Ending:  func(i int) { w.hosts[i].abandon() },
	})
	w.fleet.Open()
}

// seedHosts writes what is there from the start.
func (w *trial) seedHosts() {
	ctx := within(w.t, time.Minute)
	w.fill(ctx)
	if w.plan.split {
		w.seedGrowth(ctx)
	}
	if w.plan.split && w.plan.live != nil { // its few faults leave no time for the splits
		w.fleet.Settle()
	}
}

// strikeHost does one thing to the cluster. A third of it happens to a primary.
func (w *trial) strikeHost(n int, r *rand.Rand) {
	hosts := w.fleet.Len()
	i := r.IntN(hosts)
	if p := w.leader(); r.IntN(3) == 0 && p >= 0 {
		i = p
	}
	j := (i + 1 + r.IntN(hosts-1)) % hosts
	switch x := r.IntN(12); {
	case w.starveHosts(n):
	case n == 1 && hosts < len(w.hosts): // early, so that faults hit the moves that follow
		w.fleet.Grow()
	case w.plan.fleet.OneVoter && n%3 == 0:
		w.fleet.Crash(r, 0)
	case x == 0:
		w.does(n, "corrupt", " a block between %s and %s", nodeID(i), nodeID(j))
		w.corrupt(nodeID(i), nodeID(j))
	case x < 3:
		w.faultProcess(n, r, w.hosts[i], r.IntN(processFaults))
	default:
		w.fleet.Strike(r, i, j)
	}
}

// disturbed tells the fleet that a process is stopped or starved for a while.
func (w *trial) disturbed(d time.Duration) {
	if w.plan.hosted {
		w.fleet.Unwell(d)
	}
}

// lookAtHosts checks the logs of the further nodes of the hosts too.
func (w *trial) lookAtHosts() {
	for i := range w.fleet.Len() {
		h := w.hosts[i]
		if h.awake() == nil {
			continue
		}
		if w.fleet.SickDisk(i) { // it does not get on meanwhile
			h.held.Store(time.Now().UnixNano())
		}
		for _, n := range w.fleet.Host(i).Nodes() {
			w.lookAtLog(n, n.Status())
		}
	}
}
