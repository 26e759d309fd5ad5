package rig

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// The hosts of a Fleet: three peers, a worker, and in some plans a host that is added later.
const (
	Peers  = 3
	Worker = Peers
	Spare  = Worker + 1
)

// Plan is what a seed fixes about a Fleet.
type Plan struct {
	Spread    bool
	Copies    int           // 0: the default
	GoneAfter time.Duration // 0: the default, which no run reaches
	Sync      kv.SyncPolicy
	Grows     bool // the spare host is added
	Archive   bool // each peer runs kvarchive
	OneVoter  bool // Options.Peers lists only the first host, and the two others only hold copies
}

// DrawPlan returns a random plan. Most of them have the options that most users have.
func DrawPlan(r *rand.Rand) Plan {
	return Plan{
		Spread: r.IntN(3) == 0, Copies: Pick(r, 0, 0, 2), GoneAfter: Pick(r, 0, 0, 3*time.Second),
		Sync: Pick(r, kv.SyncNever, kv.SyncNever, kv.SyncAlways), Grows: r.IntN(2) == 0,
		Archive: r.IntN(8) == 0,
	}
}

// Hosts returns how many hosts and workers the plan has in the end.
func (p Plan) Hosts() int {
	if p.Grows {
		return Spare + 1
	}
	return Worker + 1
}

// Simulation is what a Fleet needs from the simulation that runs it.
type Simulation struct {
	Network  *transport.Network
	Trace    *Trace
	Schedule *Schedule
	// Configure changes the options of a host each time before it is opened.
	Configure func(i int, o *kvhost.Options)
	// Started is called when a host has been opened, and Ending before it is killed or stopped.
	Started, Ending func(i int)
	// HealLinks ends all faults of the network.
	HealLinks func()
	// Clocks, if set, makes the wall clock of one host jump beside the other faults.
	Clocks *rand.Rand
	// Count is called with each kind of fault and of event that happens, from any goroutine.
	Count func(what string)
}

// Fleet is a cluster of kvhost in a simulation. View, Find, Nodes, SickDisk and HasFilled may be
// called from any goroutine. The other methods are for the test's.
type Fleet struct {
	*kvtest.Hosts
	plan   Plan
	sim    Simulation
	t      *testing.T
	opened time.Time

	decisions Decisions
	archive   kvarchive.Store // nil unless the plan has one
	archiving context.Context
	endCuts   context.CancelFunc
	followers sync.WaitGroup // end when their hosts do
	operators sync.WaitGroup

	harm    harm
	drained int // the host that is being drained, or -1

	rolesChanged atomic.Int64 // Unix ns
}

// The events that a Fleet counts, besides its faults.
const (
	Splits    = "splits"
	Moves     = "moves that ended"
	Failovers = "failovers"
)

// NewFleet returns a fleet that is not open yet, so that the simulation's functions can use it.
func NewFleet(t *testing.T, p Plan, sim Simulation) *Fleet {
	return &Fleet{plan: p, sim: sim, t: t, opened: time.Now(), drained: -1}
}

// Open starts the peers and the worker, and waits until they are ready.
func (f *Fleet) Open() {
	f.sim.Trace.Add("hosts with %+v", f.plan)
	if f.plan.Archive {
		f.archive = kvarchive.Dir(f.t.TempDir())
	}
	f.archiving, f.endCuts = context.WithCancel(f.t.Context())
	f.t.Cleanup(f.operators.Wait) // these two run after the hosts are closed
	f.t.Cleanup(f.followers.Wait)
	f.Hosts = kvtest.NewHosts(f.t, Peers, kvtest.WithNetwork(f.sim.Network),
		kvtest.WithHostOptions(f.configure))
	f.AddWorker()
	for i := range f.Len() {
		f.adopt(i)
	}
}

func (f *Fleet) configure(i int, o *kvhost.Options) {
	p := f.plan
	if o.Dir != "" {
		o.Spread = p.Spread
		o.Copies = p.Copies
		o.GoneAfter = p.GoneAfter
		o.Node.Sync = p.Sync
		o.SplitFloor = 1
	}
	if p.OneVoter {
		o.Peers, o.Copies, o.Node.MinInSync = o.Peers[:1], cmp.Or(p.Copies, Peers), 2
	}
	private.Of(&o.Node).Disk.Small = true
	o.Transport = dialler{o.Transport, &f.harm}
	f.sim.Configure(i, o)
	f.protect(i, o)
}

// adopt takes a host that was started into the run.
func (f *Fleet) adopt(i int) {
	h := f.Host(i)
	f.see(i, h, h.Coordinator().View())
	f.followers.Go(func() {
		for v := range h.Coordinator().Watch(context.Background()) {
			f.see(i, h, v)
			f.checkFailures(i, h)
		}
	})
	if f.archive != nil && i < Peers {
		f.followers.Go(func() {
			o := kvarchive.Options{Every: cutEvery}
			err := kvarchive.Run(f.archiving, h.Node(), f.archive, o)
			if !errors.Is(err, kv.ErrClosed) && !errors.Is(err, context.Canceled) {
				f.fail("the archive of %s has ended: %v", kvtest.ID(i), err)
			}
		})
	}
	f.sim.Started(i)
}

// see checks a view that a host shows. If it is news, see traces and counts what has changed.
func (f *Fleet) see(i int, h *kvhost.Host, v cluster.View) {
	before, err := f.decisions.Add(v, h.Coordinator().Generation())
	if err != nil {
		f.fail("the voter of %s: %v", kvtest.ID(i), err)
	}
	if before == nil {
		return
	}
	for id, g := range v.Groups {
		old, known := before.Groups[id]
		if g.Version != old.Version {
			f.sim.Trace.Add("view %d: %v", v.Version, g)
			f.noteRoles(old, g)
		}
		switch {
		case !known && !g.Birth.IsZero():
			f.sim.Count(Splits)
		case old.Transition.Kind == cluster.Failover && old.Epoch != old.Birth.Epoch &&
			g.Epoch > old.Epoch:
			f.sim.Count(Failovers)
		case known && len(old.Move.To) > 0 && len(g.Move.To) == 0:
			f.sim.Count(Moves)
		}
	}
	if free := v.Unowned(); !free.IsEmpty() {
		f.fail("in view %d nobody has slots %s", v.Version, free)
	}
}

func (f *Fleet) fail(format string, args ...any) {
	f.sim.Trace.Add("FAIL: "+format, args...)
	f.t.Errorf(format, args...)
}

// View returns the newest view that any host has heard of.
func (f *Fleet) View() cluster.View { return f.decisions.Newest() }

// Index returns the index of the host that runs a node.
func Index(id cluster.NodeID) int {
	for i := range Spare + 1 {
		if kvtest.ID(i) == id.Host() {
			return i
		}
	}
	return -1
}

// Find returns the node with an ID if it runs, or nil.
func (f *Fleet) Find(id cluster.NodeID) *kv.Node {
	if i := Index(id); i >= 0 && i < f.Len() && f.Running(i) {
		for _, n := range f.Host(i).Nodes() {
			if hook.NodeOf(n).ID() == id {
				return n
			}
		}
	}
	return nil
}

// Nodes returns the nodes of all hosts that run.
func (f *Fleet) Nodes() (all []*kv.Node) {
	for i := range f.Len() {
		if f.Running(i) {
			all = append(all, f.Host(i).Nodes()...)
		}
	}
	return all
}
