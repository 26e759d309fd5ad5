package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/replica"
)

// proposals proposes commands that follow from the node's state alone, and repeats them until the
// view agrees:
//
//   - Announce, if the view does not show the node with its present address, store and incarnation.
//   - Leave, if the view lists the node in a group that it has given up on.
//   - Reset, if a reset was ordered.
//   - Cancel, for a hand-over of this primary that nobody carries out.
//   - Confirm, Shrink and Sideline, if this primary's in-sync set has to change.
//   - ReleaseSlots and Split, if their outcome is unknown.
//   - PlanSplit, to withdraw the plan of a split that has failed.
//
// It is level-triggered: update computes what is wanted now, and run proposes it.
type proposals struct {
	n    *Node
	wake chan struct{}

	mu   sync.Mutex
	want []wanted
	grow map[cluster.MemberID]growing
}

type wanted struct {
	cmd  cluster.Command
	may  func(context.Context) error // asked before each try; may be nil
	done func(err error)             // called with the outcome; may be nil
}

// growing is a member that has caught up and is on its way into the in-sync set. It is required
// already, and is proposed when it has acknowledged target.
type growing struct {
	term   *insync.Term
	target cluster.LSN
}

func newProposals(n *Node) *proposals {
	return &proposals{n: n, wake: make(chan struct{}, 1), grow: map[cluster.MemberID]growing{}}
}

func (p *proposals) kick() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// update computes what has to be proposed. The driver calls it whenever the view or the state has
// changed.
func (p *proposals) update(v cluster.View, m replica.Machine, r *insync.Term) {
	if m.State == replica.Opening || m.State == replica.Closed {
		return
	}
	n := p.n
	n.Operator.checkReset(v)
	var want []wanted
	if c, order := n.Operator.pendingReset(v), n.Operator.resetting.Load(); c != nil {
		if !order.asking.Load() { // otherwise the caller of Reset asks
			want = append(want,
				wanted{cmd: c, may: n.Operator.keepsLastCopy, done: func(err error) {
					if errors.Is(err, cluster.ErrRefused) {
						n.Operator.withdrawReset(order, err)
					}
				}})
		}
	} else if n.Operator.resetDecided(v) {
		// The data is dropped as soon as the state machine allows it. To announce it again would
		// undo the reset.
	} else if info, ok := v.Nodes[n.cfg.ID]; !ok || info != n.info() {
		want = append(want, wanted{cmd: cluster.Announce{Node: n.info()}})
	} else if g, member, listed := routing.Membership(v, n.state.Member()); listed &&
		m.State == replica.Unassigned && member.Since <= m.GaveUp {
		want = append(want, wanted{cmd: cluster.Leave{On: g.On(), Member: member.MemberID},
			may: n.Operator.keepsLastCopy})
	} else if c := n.Operator.abandoned(g); listed && c != nil {
		want = append(want, wanted{cmd: c})
	}
	if m.State == replica.Primary && r != nil {
		if g, ok := v.Groups[r.Group]; ok && g.Epoch == r.Epoch {
			leavers := r.Leavers(g, n.now())
			p.bringBack(v, g, r)
			p.readmit(r)
			want = append(want, p.memberChanges(v, g, r, leavers)...)
			want = append(want, wantAll(records(g, r))...)
		}
	}
	want = append(want, wantAll(n.state.Held.Open(v))...)
	want = append(want, n.Operator.withdrawal(v)...)
	p.mu.Lock()
	changed := len(want) > 0
	p.want = want
	p.mu.Unlock()
	if changed {
		p.kick()
	}
}

// readmit finds members outside the set that have the whole log, on links on which they have caught
// up. If nobody writes, no acknowledgement follows the end of a probation that would bring such a
// member back.
func (p *proposals) readmit(r *insync.Term) {
	_, end := r.Log.Bounds()
	for _, s := range p.n.sender.Sessions() {
		acked := s.Acked()
		if s.Term == r && s.CaughtUp() && acked >= end &&
			!r.Admits(s.Member) && !r.IsGone(s.Member) {
			p.caughtUp(r, s.Member)
			r.Ack(s.Member, acked, p.n.now())
		}
	}
}

// memberChanges returns the proposals by which a primary adds members to the in-sync set and
// removes others from it.
func (p *proposals) memberChanges(
	v cluster.View, g cluster.Group, r *insync.Term, leavers []cluster.MemberID,
) []wanted {
	var want []wanted
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range leavers {
		delete(p.grow, id)
		r.Unrequire(id)
		if r.Requires(id) {
			want = append(want, wanted{cmd: removal(g, r, id)})
		}
	}
	for id, gr := range p.grow {
		m, ok := g.Member(id.Node)
		if gr.term != r || !ok || m.MemberID != id || m.InSync || v.Leaving(m) {
			delete(p.grow, id)
			gr.term.Unrequire(id)
			continue
		}
		if !r.Reached(id, gr.target) {
			continue
		}
		r.Propose(id, g.Version)
		want = append(want, wanted{
			cmd: cluster.Confirm{On: g.On(), By: r.Self, Member: id},
			done: func(err error) {
				if decidedAgainst(err) {
					r.Refused(id, g.Version)
				}
			},
		})
	}
	return want
}

// removal returns the command that takes a member out of the in-sync set, with the reason if
// there is one.
func removal(g cluster.Group, r *insync.Term, id cluster.MemberID) cluster.Command {
	if a := r.Absence(id); !a.IsZero() {
		return cluster.Sideline{On: g.On(), By: r.Self, Member: id,
			Cause: a.Cause, Probation: a.Probation}
	}
	return cluster.Shrink{On: g.On(), By: r.Self, Member: id}
}

// records returns the commands that correct what the view says about members outside the set.
func records(g cluster.Group, r *insync.Term) (want []cluster.Command) {
	for _, m := range g.Members {
		a := r.Absence(m.MemberID)
		if !m.InSync && !r.Requires(m.MemberID) &&
			(a.Cause != m.Health.Sidelined || a.Probation != m.Health.Probation) {
			want = append(want, cluster.Sideline{On: g.On(), By: r.Self, Member: m.MemberID,
				Cause: a.Cause, Probation: a.Probation})
		}
	}
	return want
}

// caughtUp is called when a replica reports that it has caught up. The replica is required from now
// on. It is proposed when it has acknowledged where the log ends a moment later.
func (p *proposals) caughtUp(r *insync.Term, id cluster.MemberID) {
	v := p.n.coord.View()
	g, ok := v.Groups[r.Group]
	if !ok || g.Epoch != r.Epoch || r.KeepsOut(id) {
		return
	}
	if m, ok := g.Member(id.Node); !ok || m.MemberID != id || m.InSync || v.Leaving(m) {
		return
	}
	if p.grows(r, id) {
		p.n.drv.kick()
	}
}

// grows records that a member is on its way into the set, and reports whether that is news.
func (p *proposals) grows(r *insync.Term, id cluster.MemberID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if gr, ok := p.grow[id]; ok && gr.term == r && r.Admits(id) {
		return false
	}
	// A member that is on its way must be required. It may be in grow and not be required any more:
	// the term may have seen it enter and leave the set while no proposals were computed.
	p.grow[id] = growing{term: r, target: r.Require(id, p.n.now())}
	return true
}

// acked is called with every acknowledgement. A member on its way into the set may have reached its
// target.
func (p *proposals) acked(id cluster.MemberID) {
	p.mu.Lock()
	gr, ok := p.grow[id]
	p.mu.Unlock()
	if ok && gr.term.Reached(id, gr.target) {
		p.n.drv.kick()
	}
}

// gone is called when the link of a member has ended. If the member was not proposed yet, it will
// not be.
func (p *proposals) gone(r *insync.Term, id cluster.MemberID) {
	p.mu.Lock()
	gr, ok := p.grow[id]
	if ok && gr.term == r {
		delete(p.grow, id)
	}
	p.mu.Unlock()
	if ok {
		r.Unrequire(id)
		p.n.drv.kick()
	}
}

func (p *proposals) propose(ctx context.Context, w wanted) error {
	ctx, cancel := p.n.cfg.WithTimeout(ctx, p.n.cfg.ProposeTimeout)
	defer cancel()
	if w.may != nil {
		if err := w.may(ctx); err != nil {
			return err
		}
	}
	_, err := p.n.coord.Propose(ctx, w.cmd)
	return err
}

// run makes the proposals that are wanted, until ctx ends. It repeats them after a while, or as
// soon as the view has changed. On the same view, a refused one would be refused again at once. If
// one was decided, the view that shows it is on its way here.
func (p *proposals) run(ctx context.Context) error {
	retry := time.NewTimer(p.n.cfg.RetryMin)
	defer retry.Stop()
	var last struct {
		failures int // in a row
		view     uint64
		until    time.Time
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-p.wake:
		case <-retry.C:
			// Compute again: a refused command may be allowed by now.
			p.n.drv.kick()
			retry.Reset(p.pace())
			continue
		}
		seen := p.n.coord.View().Version
		if last.view == seen && time.Now().Before(last.until) {
			continue
		}
		p.mu.Lock()
		want := p.want
		p.want = nil
		p.mu.Unlock()
		refused := false
		for _, w := range want {
			err := p.propose(ctx, w)
			if err != nil && !errors.Is(err, cluster.ErrStaleCommand) && ctx.Err() == nil {
				p.n.log.Debug("a proposal failed", "command", w.cmd.Name(), "error", err)
				p.n.logAnnounce(w.cmd, err)
			}
			if w.done != nil {
				w.done(err)
			}
			refused = refused || err != nil
		}
		if len(want) == 0 {
			continue
		}
		pause := min(p.pace(), p.n.cfg.RetryMin<<min(last.failures, 16))
		last.view, last.until = seen, time.Now().Add(pause)
		if refused {
			last.failures++
		} else {
			last.failures = 0
			p.n.drv.kick()
		}
		retry.Reset(pause)
	}
}

// pace returns how often the proposals are computed again while nothing happens.
func (p *proposals) pace() time.Duration {
	return min(max(p.n.cfg.LagTimeout/4, p.n.cfg.RetryMin), 5*time.Second)
}

// decidedAgainst reports whether a proposal is known to have been refused. After any other failure
// it may still be decided.
func decidedAgainst(err error) bool {
	return err != nil && (errors.Is(err, cluster.ErrStaleCommand) ||
		errors.Is(err, cluster.ErrRefused) || errors.Is(err, cluster.ErrInvalid) ||
		errors.Is(err, cluster.ErrUnknownNode) || errors.Is(err, cluster.ErrUnknownGroup))
}

// bringBack puts recalled members on their way into the set, once they have caught up on a link.
func (p *proposals) bringBack(v cluster.View, g cluster.Group, r *insync.Term) {
	for _, m := range g.Members {
		if v.Leaving(m) && r.Recalls(m.MemberID) {
			r.Release(m.MemberID)
			r.Unrequire(m.MemberID)
		}
	}
	for _, s := range p.n.sender.Sessions() {
		if s.Term == r && s.CaughtUp() && r.Recalls(s.Member) && !r.IsGone(s.Member) {
			p.caughtUp(r, s.Member)
			r.Ack(s.Member, s.Acked(), p.n.now())
		}
	}
}

// wantAll returns commands as proposals.
func wantAll(cmds []cluster.Command) (want []wanted) {
	for _, c := range cmds {
		want = append(want, wanted{cmd: c})
	}
	return want
}
