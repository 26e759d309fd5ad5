package node

import (
	"context"
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/health"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/transport"
)

// errands are the parts of a verdict that have to wait for something. Each runs as a task, and only
// one of a kind at a time.
type errands struct {
	telling, probing, handing atomic.Bool
	handOverFailed            atomic.Bool
	said                      cluster.Health // as last logged; only the watch uses it
}

// start runs f as a task, unless the one before still runs.
func (w *healthWatch) start(running *atomic.Bool, f func(context.Context)) {
	if running.CompareAndSwap(false, true) {
		w.n.tasks.Go(func(ctx context.Context) {
			defer running.Store(false)
			f(ctx)
		})
	}
}

// carryOut acts on a verdict. It does not wait.
func (w *healthWatch) carryOut(v health.Verdict, s *health.Signs, term *insync.Term) {
	n := w.n
	w.logTrouble(v, s)
	if said := s.Self.Health; v.Trouble != said.Trouble || v.Declines != said.Declines {
		c := cluster.SetTrouble{Member: s.Self.MemberID, Incarnation: n.inc, Trouble: v.Trouble,
			Declines: v.Declines}
		w.start(&w.telling, func(ctx context.Context) {
			ctx, cancel := n.cfg.WithTimeout(ctx, n.cfg.ProposeTimeout)
			defer cancel()
			_, _ = n.coord.Propose(ctx, c) // the next look tries again
		})
	}
	for _, m := range s.Others {
		if a, changes := v.Absences[m.MemberID]; changes {
			w.logAbsence(m, a)
			term.Rule(m.MemberID, a, health.Least(s.Group, s.MinInSync))
			session := w.sessions[m.MemberID]
			if session != nil && !session.CaughtUp() && !a.MayThrottle() {
				term.Unthrottle(session)
			}
			n.drv.kick()
		}
	}
	for _, id := range v.Dial {
		for _, d := range n.dialers {
			d.Open(transport.Peer{ID: id, Addr: s.View.Nodes[id].Addr})
		}
	}
	if v.Probe {
		w.start(&w.probing, func(context.Context) { n.Writes.Probe() })
	}
	if v.HandOver != "" {
		w.handOverFailed.Store(false)
		w.start(&w.handing, func(ctx context.Context) { w.handOver(ctx, v.HandOver, v.Because) })
	}
}

// handOver hands over, unless an operator's command runs. It does not wait for the successor's key
// index: slow scans are better than slow writes.
func (w *healthWatch) handOver(ctx context.Context, to cluster.NodeID, cause cluster.Ailment) {
	n := w.n
	done, err := n.Operator.operation("hand over")
	if err != nil {
		return
	}
	defer done()
	switch cause {
	case cluster.Well:
		n.log.Info("this primary is outside the primary zone, it hands over", "to", to)
	case cluster.Starved:
		n.log.Warn("this primary is starved of CPU time, it hands over",
			"to", to, "delay", n.cfg.Delays().Own)
	default:
		n.log.Warn("this primary is sick, it hands over", "to", to, "cause", cause.String())
	}
	if err := n.Operator.handOver(ctx, to); err != nil && ctx.Err() == nil {
		n.log.Warn("the hand-over has failed", "to", to, "error", err)
		w.handOverFailed.Store(true)
	}
	w.kick()
}

// logTrouble logs what has changed in the node's verdict on itself. A full disk and a failed store
// have lines of their own.
func (w *healthWatch) logTrouble(v health.Verdict, s *health.Signs) {
	log, old := w.n.log, w.said
	resigns := v.Declines && s.Group.Primary == s.Self.MemberID
	w.said = cluster.Health{Trouble: v.Trouble, Declines: resigns}
	switch {
	case v.Trouble == cluster.HungDisk && old.Trouble != cluster.HungDisk:
		log.Warn("the disk does not answer", "for", s.Self.Stall)
	case v.Trouble < cluster.HungDisk && old.Trouble == cluster.HungDisk:
		log.Info("the disk answers again")
	}
	if resigns && !old.Declines {
		log.Warn("this primary is sick, it asks for a failover", "cause", v.Trouble.String())
	}
}

func (w *healthWatch) logAbsence(m health.Member, a health.Absence) {
	log := w.n.log.With("member", m.Node)
	switch {
	case a.IsZero() && m.Out.Cause == cluster.Starved:
		log.Info("a replica that was starved may enter the in-sync set again")
	case a.IsZero():
		log.Info("a replica may enter the in-sync set again", "cause", m.Out.Cause.String())
	case a.Cause == m.Out.Cause || m.Gone: // rollCall has logged that
	case a.Cause == cluster.Far || !m.Required:
		log.Info("a replica is kept out of the in-sync set", "cause", a.Cause.String())
	case a.Cause == cluster.Starved:
		log.Warn("a replica is starved of CPU time, it is proposed out until it is well",
			"delay", m.Delay)
	default:
		log.Warn("a member of the in-sync set does not keep up, it is proposed out",
			"cause", a.Cause.String(), "lag", max(m.Lag, m.Stall), "probation", a.Probation)
	}
}
