package rig

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

const lease = cluster.DefaultLease

// harm is what is wrong with a fleet at present.
type harm struct {
	lasting     int // faults that have not ended
	sickDisk    [Spare + 1]atomic.Bool
	readOnly    [Spare + 1]atomic.Bool
	port        [Spare + 1]atomic.Int32
	hungForGood [Spare + 1]atomic.Bool // stays set after Cure
	filled      atomic.Bool
	wrongClock  *int // the host whose clock jumps in this run
}

// SickDisk reports whether the disk of a host is slow, hung or full.
func (f *Fleet) SickDisk(i int) bool { return f.harm.sickDisk[i].Load() }

// HasFilled reports whether any disk has been full in this run.
func (f *Fleet) HasFilled() bool { return f.harm.filled.Load() }

// Strike does one thing to host i, or to its link with host j. Both must have been added. The fault
// ends by the Schedule. None destroys the last copy of anything, so nothing acknowledged may be
// lost.
func (f *Fleet) Strike(r *rand.Rand, i, j int) {
	f.jumpClock(i)
	switch x := r.IntN(20); {
	case x < 4:
		name, details := HarmLink(f.Network, r.IntN(LinkFaults), r, id(i), id(j))
		f.lasts(r, name, details, f.sim.HealLinks)
	case x < 6:
		f.harmOneWay(r, i, j)
	case x < 10 && i != Worker:
		f.harmDisk(r, i)
	case x < 13:
		f.Crash(r, i)
	case x < 15:
		f.redeploy(r, i)
	case x < 16:
		f.replaceDisk(r, i)
	default:
		f.Operate(r, i)
	}
}

func id(i int) cluster.NodeID { return cluster.NodeID(kvtest.ID(i)) }

func (f *Fleet) does(name, details string) {
	f.sim.Count(name)
	f.sim.Trace.Add("fault: %s%s", name, details)
}

// lasts notes a fault that ends after a while: before a lease is over, after it, or after the host
// counts as gone in some plans.
func (f *Fleet) lasts(r *rand.Rand, name, details string, end func()) {
	f.does(name, details)
	f.harm.lasting++
	d := Pick(r, Between(r, 0, lease/2), Between(r, lease, 2*lease), Between(r, lease, 6*lease))
	f.sim.Schedule.After(d, func() {
		f.sim.Trace.Add("end of: %s%s", name, details)
		end()
		f.harm.lasting--
	})
}

// Unwell notes a fault of the simulation's own that lasts for d. No disk is lost meanwhile.
func (f *Fleet) Unwell(d time.Duration) {
	f.harm.lasting++
	f.sim.Schedule.After(d, func() { f.harm.lasting-- })
}

// jumpClock may set a wall clock. The store allows for one wrong clock, so it is always that of the
// first host that it is called for. The last jump stays until the end of the run.
func (f *Fleet) jumpClock(i int) {
	r := f.sim.Clocks
	if r == nil || r.IntN(4) == 0 {
		return
	}
	if f.harm.wrongClock == nil {
		f.harm.wrongClock = &i
	}
	const day = 24 * time.Hour
	d := Pick(r, 0, day, -day, 365*day, time.Until(time.Unix(0, 0)), Between(r, -2*lease, 2*lease))
	f.does("wall clock", fmt.Sprintf(" of %s is off by %v", id(*f.harm.wrongClock), d))
	f.ShiftClock(*f.harm.wrongClock, d)
}

func (f *Fleet) harmOneWay(r *rand.Rand, i, j int) {
	name := "lossy one way"
	if r.IntN(2) == 0 {
		f.LossyLink(i, j, Pick(r, 0.02, 0.3))
	} else {
		name = "slow one way"
		f.SlowLink(i, j, Between(r, time.Millisecond, 400*time.Millisecond))
	}
	f.lasts(r, name, fmt.Sprintf(" %s -> %s", id(i), id(j)), f.sim.HealLinks)
}

func (f *Fleet) harmDisk(r *rand.Rand, i int) {
	f.harm.sickDisk[i].Store(true)
	name, details := "hung disk", " of "+kvtest.ID(i)
	switch r.IntN(3) {
	case 0:
		f.HangDisk(i)
	case 1:
		d := Pick(r, Between(r, 0, 30*time.Millisecond), Between(r, 0, 700*time.Millisecond))
		name, details = "slow disk", fmt.Sprintf("%s by %v", details, d)
		f.SlowDisk(i, d)
	default:
		free := Pick[int64](r, 0, 200<<20, 400<<20) // the steps of datadir.Space
		name, details = "full disk", fmt.Sprintf("%s with %d MiB", details, free>>20)
		f.harm.filled.Store(true)
		f.FillDisk(i, free)
	}
	f.lasts(r, name, details, func() { f.healDisk(i) })
}

func (f *Fleet) healDisk(i int) {
	f.HealDisk(i)
	f.harm.sickDisk[i].Store(false)
}

// ErrPlanned is the error with which a simulation lets a step fail.
var ErrPlanned = errors.New("planned fault")

// ending is called before a host is killed or stopped.
func (f *Fleet) ending(i int) {
	f.sim.Ending(i)
	f.checkFailures(i, f.Host(i))
}

// checkFailures looks at the failed nodes of a host. Only a planned fault, a full disk, or one
// that has hung for a minute excuses a failure. The host reopens such a node, so the rig also
// looks at each change of the view.
func (f *Fleet) checkFailures(i int, h *kvhost.Host) {
	for _, n := range h.Nodes() {
		s := n.Status()
		if s.State != replica.Failed || errors.Is(s.Reason, ErrPlanned) || !f.Running(i) ||
			f.Host(i) != h {
			continue
		}
		timedOut := errors.Is(s.Reason, context.DeadlineExceeded) ||
			strings.Contains(s.Reason.Error(), "no progress for")
		if timedOut && f.harm.hungForGood[i].Load() {
			continue
		}
		if !errors.Is(s.Reason, kv.ErrDisk) || !strings.Contains(s.Reason.Error(), "bytes left") {
			f.fail("%s has failed: %v", s.ID, s.Reason)
		}
	}
}

// Crash kills a host, and starts it again later. Its disk keeps all that it has acknowledged, so
// any number of hosts may be dead at once.
func (f *Fleet) Crash(r *rand.Rand, i int) {
	f.ending(i)
	f.Kill(i)
	f.lasts(r, "kill", " "+kvtest.ID(i), func() { f.revive(i) })
}

// redeploy stops a host in order, and starts it again later. Close may give up on its disk.
func (f *Fleet) redeploy(r *rand.Rand, i int) {
	f.lasts(r, "stop", " "+kvtest.ID(i), func() { f.revive(i) })
	f.ending(i)
	f.Stop(i)
}

// replaceDisk gives a host an empty disk, if all else is well. Otherwise it only kills the host.
func (f *Fleet) replaceDisk(r *rand.Rand, i int) {
	// An only peer with an empty disk founds a new cluster, and an only vote is lost for good.
	needed := f.plan.OneVoter && (i == 0 || f.Host(i).Coordinator().Status().Votes)
	if f.harm.lasting > 0 || i == Worker || needed || f.whole() != nil {
		f.Crash(r, i)
		return
	}
	f.ending(i)
	f.LoseDisk(i)
	f.lasts(r, "lost disk", " of "+kvtest.ID(i), func() { f.revive(i) })
}

// revive starts a host unless it runs. Open needs the disk.
func (f *Fleet) revive(i int) {
	if i < f.Len() {
		if f.Running(i) {
			return
		}
		f.healDisk(i)
	}
	f.Start(i)
	f.adopt(i)
}

// Operate does what operators do, through host i: it adds a host, drains one, hands a group over,
// or pauses the planner for a while. It does not wait for the outcome.
func (f *Fleet) Operate(r *rand.Rand, i int) {
	h, target := f.Host(i), Pick(r, 0, 1, 2, Spare)
	switch x := r.IntN(4); {
	case f.Len() < f.plan.Hosts():
		f.Grow()
	case x < 2 && f.plan.Grows && f.drained < 0:
		f.drained = target
		f.order("drain", " "+kvtest.ID(target), func(ctx context.Context) error {
			return h.Drain(ctx, kvtest.ID(target))
		})
	case x == 0:
		f.order("pause", "", h.Pause) // Rest resumes
	default:
		f.handOver(r, h)
	}
}

// Grow adds the spare host, if the plan has one and it is not there yet.
func (f *Fleet) Grow() {
	if f.Len() < f.plan.Hosts() {
		f.does("add host", "")
		f.revive(Spare)
	}
}

func (f *Fleet) handOver(r *rand.Rand, h *kvhost.Host) {
	v := f.View()
	g := v.Groups[Pick(r, v.GroupIDs()...)]
	n, to := f.Find(g.Primary.Node), string(Pick(r, g.Members...).Node)
	if n == nil {
		n = h.Node() // which must refuse
	}
	f.order("hand-over", " to "+to, func(ctx context.Context) error { return n.HandOver(ctx, to) })
}

func (f *Fleet) order(name, details string, do func(context.Context) error) {
	f.does(name, details)
	f.operators.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 2*lease)
		defer cancel()
		f.sim.Trace.Add("%s%s: %v", name, details, do(ctx))
	})
}
