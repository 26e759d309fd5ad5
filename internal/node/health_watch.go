package node

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/health"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/sender"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/replica"
)

// healthWatch gathers the signs that package health judges. Its goroutine waits for nothing but its
// timer, because the disk may hang, and the driver with it. health_act.go carries the verdicts out.
type healthWatch struct {
	n    *Node
	wake chan struct{}
	disk health.Meter // of the commits of the node's own store

	found atomic.Pointer[findings]
	errands

	// Only run uses the rest.
	memory   health.Memory
	sessions map[cluster.MemberID]*sender.Session // at the last look
	base     cluster.LSN                          // committed at the last look
	pending  time.Time                            // since when more has waited in vain
	steps    uint64                               // of the disk, at the last look
	lastStep time.Time                            // the look at which that number last changed
}

// findings are what Status shows of the last look.
type findings struct {
	health.Verdict
	commit, stall time.Duration // see Node.DiskPace
	// sickDisk means that this replica's disk hangs, or that its primary has found it slow.
	sickDisk bool
	backlogs map[cluster.NodeID]sender.Backlog // of the replicas that this primary keeps out
	epoch    cluster.Epoch                     // in which the node was primary at that look, or zero
}

// resignsUnheard reports whether this primary asks to be replaced, and the view does not say so.
func (w *healthWatch) resignsUnheard() bool {
	found := w.found.Load()
	if !found.Declines || found.epoch == 0 {
		return false
	}
	g, me, _ := routing.Membership(w.n.coord.View(), w.n.state.Member())
	return g.Epoch == found.epoch && g.Transition.Kind == cluster.NoTransition && !me.Health.Declines
}

func newHealthWatch(n *Node) *healthWatch {
	w := &healthWatch{n: n, wake: make(chan struct{}, 1)}
	w.found.Store(&findings{})
	return w
}

// kick asks for a look now.
func (w *healthWatch) kick() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// minPause keeps a run of new views from causing as many looks, each of which may cause another.
const minPause = 5 * time.Millisecond

// run looks again and again, until ctx ends.
func (w *healthWatch) run(ctx context.Context) error {
	t := time.NewTimer(health.IdlePeriod)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-w.wake:
		case <-ctx.Done():
			return nil
		}
		period := health.IdlePeriod
		if w.look() {
			period = health.Period
		}
		if wait.Sleep(ctx, minPause) != nil {
			return nil
		}
		t.Reset(min(period, max(w.n.cfg.LagTimeout/4, w.n.cfg.RetryMin)) - minPause)
	}
}

// look judges once. It reports whether any replica has records under way.
func (w *healthWatch) look() (busy bool) {
	n := w.n
	clock := n.cfg.Clock.Now()
	v, state := n.coord.View(), n.state.Load()
	g, me, listed := routing.Membership(v, n.state.Member())
	if !listed || !n.state.AnnouncedIn(v) {
		s := health.Signs{Now: time.Now()}
		if n.state.AnnouncedIn(v) { // a copy that was replaced because it hangs goes on saying so
			w.lookAtDisk(&s)
		}
		w.found.Store(&findings{stall: s.Self.Stall})
		w.memory = health.Memory{}
		return false
	}
	delays := n.cfg.Delays()
	s := health.Signs{
		Clock: clock, HandedOver: cluster.Epoch(n.Operator.handed.Load()),
		Now: time.Now(), Options: n.cfg.Health, Hosted: n.cfg.Hosted, MinInSync: n.cfg.Need(),
		Lease: n.cfg.Lease(), LagTimeout: n.cfg.LagTimeout, View: v, Group: g,
		Self:        health.Member{Member: me, Delay: delays.Own},
		Leased:      n.lease.Valid(),
		Failed:      state.Machine.State == replica.Failed,
		HandingOver: w.handing.Load(), HandOverFailed: w.handOverFailed.Load(),
	}
	w.lookAtDisk(&s)
	for _, m := range g.Members {
		if m.MemberID != me.MemberID {
			delay := insync.HostDelays{Self: n.cfg.ID.Host(), Delays: delays}.Of(m.Node)
			s.Others = append(s.Others, health.Member{Member: m, Delay: delay})
		}
	}
	term := state.Term
	if s.Serves = state.Machine.State == replica.Primary && term != nil && term.Group == g.ID &&
		term.Epoch == g.Epoch; s.Serves {
		busy = w.lookAtReplicas(&s, term)
	} else {
		w.sessions = nil
	}
	var verdict health.Verdict
	verdict, w.memory = health.Judge(w.memory, s)
	sickDisk := g.Primary != me.MemberID &&
		(verdict.Trouble == cluster.HungDisk || me.Health.Sidelined == cluster.SlowDisk)
	found := &findings{Verdict: verdict, sickDisk: sickDisk,
		commit: s.Self.Lag, stall: s.Self.Stall}
	if g.Primary == me.MemberID {
		found.epoch = g.Epoch
		found.backlogs = w.measureBacklogs(&s)
	}
	w.found.Store(found)
	w.carryOut(verdict, &s, term)
	return busy
}

// lookAtDisk adds the signs of the node's own disk. It makes no progress if applied records wait in
// vain for their commit, or if the driver waits for it.
func (w *healthWatch) lookAtDisk(s *health.Signs) {
	n := w.n
	if n.disk == nil {
		return
	}
	last, base := n.ring.Last(), n.engine.Base().LSN
	switch {
	case last <= base:
		w.pending = time.Time{}
	case base != w.base || w.pending.IsZero():
		w.pending = s.Now
	default:
		s.Self.Stall = s.Now.Sub(w.pending)
	}
	if began := n.drv.stepBegan.Load(); began != nil {
		s.Self.Stall = max(s.Self.Stall, s.Now.Sub(*began))
	}
	w.base = base
	if steps := n.disk.Steps(); steps != w.steps {
		w.steps, w.lastStep = steps, s.Now
	}
	s.LastDiskStep = w.lastStep
	s.Self.Pace = w.disk.Read(s.Now)
	s.Full = n.disk.DiskFull()
}

// lookAtReplicas adds what a primary knows of its replicas. It reports whether any has records
// under way.
func (w *healthWatch) lookAtReplicas(s *health.Signs, term *insync.Term) (busy bool) {
	ended := w.n.sender.TakeEnded()
	if w.sessions == nil { // it did not serve at the last look, and has ended those itself
		ended = nil
	}
	w.sessions = map[cluster.MemberID]*sender.Session{}
	for _, session := range w.n.sender.Sessions() {
		if session.Term == term {
			w.sessions[session.Member] = session
		}
	}
	for host := range s.View.Hosts {
		if !slices.ContainsFunc(s.Group.Members,
			func(m cluster.Member) bool { return m.Node.Host() == host }) {
			s.Outsiders = append(s.Outsiders, w.n.linkTo(cluster.NodeID(host)))
		}
	}
	for i := range s.Others {
		m := &s.Others[i]
		m.Link = w.n.linkTo(m.Node)
		term.Describe(m, s.Now)
		session := w.sessions[m.MemberID]
		if session != nil {
			m.Connected = true
			m.CaughtUp = session.CaughtUp()
			m.Pace = session.Pace.Read(s.Now)
			m.Large = session.SendsLarge()
		}
		m.Broke = slices.Contains(ended, m.Node)
		busy = busy || m.Required && (m.Busy > 0 || !term.Reached(m.MemberID, w.n.ring.Last()))
	}
	return busy
}

// measureBacklogs goes on from the last look. A replica is measured from when it is kept out until
// it is in sync again.
func (w *healthWatch) measureBacklogs(s *health.Signs) map[cluster.NodeID]sender.Backlog {
	before, now := w.found.Load().backlogs, map[cluster.NodeID]sender.Backlog{}
	for _, m := range s.Others {
		if b, known := before[m.Node]; !m.Out.IsZero() || known && !m.InSync {
			b.Measure(w.sessions[m.MemberID], s.Now)
			now[m.Node] = b
		}
	}
	return now
}

// linkTo returns what this node's host knows about its link to the host of another.
func (n *Node) linkTo(id cluster.NodeID) health.Link {
	if n.cfg.Link == nil {
		return health.Link{}
	}
	return n.cfg.Link(id.Host())
}
