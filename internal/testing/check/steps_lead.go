package check

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/replica"
)

// This file has what the coordinator does, with its leases and its failover controller, and what a
// primary does.

// coordinator emits the steps of the coordinator. Commands arrive late, once, twice or never.
// Leases end, and the controller fails over.
func (x *expansion) coordinator() {
	c, s := x.c, x.from
	for k := range uint8(maxCommands) {
		if s.commands[k].kind == 0 {
			continue
		}
		x.try(stDecide, k, 0, func(s *state) {
			cmd := s.commands[k]
			s.commands[k] = command{}
			c.decide(s, cmd)
		})
		x.fault(stLose, k, 0, func(s *state) { s.commands[k] = command{} })
		x.fault(stDouble, k, 0, func(s *state) { c.decide(s, s.commands[k]) })
	}
	for g := range uint8(numGroups) {
		holder := s.lease[g]
		if holder != 0 && !s.holds(holder-1, g+1) {
			// The holder's lease always ends first. The holder counts from before it asked. The
			// coordinator counts from after its answer, and for longer.
			x.try(stLeaseOver, g+1, 0, func(s *state) { s.lease[g] = 0 })
		}
	}
	x.controller()
}

// holds reports whether the node counts on a lease of the group.
func (s *state) holds(i, group uint8) bool { return s.nodes[i].has(held) && s.nodes[i].group == group }

// controller emits the steps of the failover controller for the main group.
func (x *expansion) controller() {
	c, s := x.c, x.from
	v := c.views.get(s.view)
	g := v.group()
	if !g.there || int(g.epoch) >= c.cfg.Epochs {
		return
	}
	over := s.lease[v.main-1] == 0 || c.cfg.Defects.NoLeaseWait
	if g.transition != cluster.Failover {
		lost := g.primary == 0
		if !lost {
			p := &s.nodes[g.primary-1]
			lost = !p.has(alive) || v.incs[g.primary-1] != g.opener && !c.cfg.Defects.SameEpoch ||
				!p.leads() && p.view == s.view && p.canGo() // the primary asks for no lease
		}
		if lost && s.lease[v.main-1] == 0 {
			x.propose(stBegin, 0, 0, command{s.view, cmdBegin, 0})
		}
		return
	}
	for i := range uint8(numNodes) {
		x.seal(v, i)
	}
	if !over {
		return
	}
	if s.forced != 0 {
		to := s.forced - 1
		if g.members&(1<<to) != 0 {
			x.propose(stPromote, to, 1, command{s.view, cmdPromote, 0x20 | 1<<to<<2 | to})
		}
	}
	var set uint8
	best := -1
	for i := range uint8(numNodes) {
		if s.seals[i] != 0 && g.inSync&(1<<i) != 0 {
			set |= 1 << i
			best = max(best, s.position(s.seals[i]-1))
		}
	}
	for i := range uint8(numNodes) {
		if set&(1<<i) != 0 && s.position(s.seals[i]-1) == best {
			x.propose(stPromote, i, 0, command{s.view, cmdPromote, set<<2 | i})
		}
	}
}

// seal emits the step in which a member that has obeyed the open transition tells the controller
// where its store ends.
func (x *expansion) seal(v *view, i uint8) {
	s, n := x.from, &x.from.nodes[i]
	g := v.group()
	if s.seals[i] != 0 || !n.has(alive) || !n.has(announced) || n.view != s.view ||
		n.group != v.main || v.home[i] != v.main || v.stores[i] != n.store ||
		n.state() == replica.Joining || n.phase() == replica.Installing || n.state() == replica.Failed {
		return
	}
	if n.epoch != g.epoch+1 && !x.c.cfg.Defects.NoSeal {
		return
	}
	x.try(stSeal, i, 0, func(s *state) { s.seals[i] = 1 + n.base })
}

// decide applies a command to the coordinator's view, with the real View.Apply.
func (c *Checker) decide(s *state, cmd command) {
	real, ok := c.build(cmd)
	if !ok {
		return
	}
	next, ok := c.views.apply(s.view, viewCommand{cmd: cmd}, real)
	if !ok || next == s.view {
		return
	}
	old := c.views.get(s.view)
	s.view = next
	now := c.views.get(next)
	if bad := now.invalid; bad != nil {
		c.fault("view.Check: %v", bad)
	}
	if now.group().transition != cluster.Failover || old.group().transition != cluster.Failover {
		s.seals = [numNodes]uint8{}
	}
	if now.group().transition != cluster.Failover {
		s.forced = 0
	}
	if cmd.kind == cmdPromote && cmd.arg&0x20 != 0 {
		if n := &s.nodes[cmd.arg&3]; n.history == now.main {
			s.safe &= n.base // the operator was told what may be lost
		} else {
			s.safe = 0
		}
	}
	if !now.group().there {
		s.safe = 0 // the data is given up with the group
	}
}

// leader emits the steps of a node that leads its group.
func (x *expansion) leader(i uint8) {
	c, n := x.c, &x.from.nodes[i]
	if n.has(held) {
		x.fault(stExpire, i, 0, func(s *state) { s.nodes[i].clear(held) })
	}
	if !n.leads() || n.view == 0 {
		return
	}
	if !n.has(held) && n.state() != replica.Fenced {
		x.event(stLeaseLost, i, 0, replica.Event{Kind: replica.LeaseLost, Group: groups[n.group],
			Epoch: cluster.Epoch(n.epoch)})
	}
	mine := &c.views.get(n.view).groups[n.group]
	if n.state() == replica.Fenced && n.has(announced) && mine.primary == i+1 && mine.epoch == n.epoch && mine.transition == cluster.NoTransition && x.grants(i) {
		x.grant(i)
	}
	if n.group != c.views.get(n.view).main {
		return
	}
	x.split(i)
	if n.state() == replica.Primary && n.has(held) && n.has(reign) {
		x.write(i)
		x.commit(i)
		x.members(i)
	}
	if mine.transition == cluster.HandOver && mine.primary == i+1 && mine.epoch == n.epoch {
		x.handOver(i, mine)
	}
}

// grants reports whether the coordinator gives the node a lease if it asks. The coordinator goes by
// its own view, and never gives a lease to an incarnation that did not open the epoch.
func (x *expansion) grants(i uint8) bool {
	s, n := x.from, &x.from.nodes[i]
	v := x.c.views.get(s.view)
	g, holder := &v.groups[n.group], s.lease[n.group-1]
	return g.primary == i+1 && g.epoch == n.epoch && g.transition == cluster.NoTransition && v.stores[i] == n.store &&
		(g.opener == n.inc || x.c.cfg.Defects.SameEpoch) && (holder == 0 || holder == i+1 || x.c.cfg.Defects.NoLeaseWait)
}

// grant emits the answer to a node's request for a lease. An answer that comes late is not
// modelled: it is of no use to the node, which counts from before it asked.
func (x *expansion) grant(i uint8) {
	n := &x.from.nodes[i]
	x.s = *x.from
	x.s.lease[n.group-1] = i + 1
	x.s.nodes[i].set(held)
	if x.c.event(&x.s, i, replica.Event{Kind: replica.LeaseGranted, Group: groups[n.group], Epoch: cluster.Epoch(n.epoch)}) {
		x.c.reconcile(&x.s, i)
		x.c.tidy(&x.s)
		x.emit(step{stGrant, i, 0}, &x.s)
	}
}

// yield emits the step in which a node releases its lease of its own accord.
func (x *expansion) yield(i uint8) {
	n := &x.from.nodes[i]
	x.s = *x.from
	x.s.nodes[i].clear(held)
	if x.c.event(&x.s, i, replica.Event{Kind: replica.LeaseLost, Group: groups[n.group], Epoch: cluster.Epoch(n.epoch)}) {
		x.c.reconcile(&x.s, i)
		x.c.tidy(&x.s)
		x.emit(step{stYield, i, 0}, &x.s)
	}
}

// write emits the step in which a primary that has the slot appends a record to its log.
func (x *expansion) write(i uint8) {
	s, n := x.from, &x.from.nodes[i]
	if !x.c.views.get(n.view).group().slot || n.stopped {
		return
	}
	for w := range uint8(x.c.cfg.Records) {
		if s.records[w] == 0 {
			x.try(stWrite, i, 0, func(s *state) {
				s.records[w] = n.epoch
				s.nodes[i].base |= 1 << w
			})
			return
		}
	}
}

// required returns the members that must have applied a record before it is acknowledged or shown
// to a linearizable reader.
func (x *expansion) required(i uint8) uint8 {
	n := &x.from.nodes[i]
	set := x.c.views.get(n.view).group().inSync
	if !x.c.cfg.Defects.NoUnion {
		set |= n.require
	}
	return set &^ (1 << i)
}

// commit emits the step in which a record is acknowledged to its writer, or seen by a reader. Every
// required member has applied the record by then, and all records before it.
func (x *expansion) commit(i uint8) {
	s, n := x.from, &x.from.nodes[i]
	first, second := s.order()
	for k, w := range [2]uint8{first, second} {
		if n.base&w == 0 || s.safe&w != 0 {
			continue
		}
		upTo := w
		if k == 1 {
			upTo |= n.base & first
		}
		for j := range uint8(numNodes) {
			if x.required(i)&(1<<j) != 0 && n.session[j].acked()&upTo != upTo {
				return
			}
		}
		x.try(stCommit, i, w, func(s *state) { s.safe |= upTo })
		return
	}
}

// members emits the changes of the in-sync set. The primary first begins to wait for a member that
// has caught up. It proposes the member once that has reached an end of the log from after that
// moment. It proposes to remove a member that lags behind.
func (x *expansion) members(i uint8) {
	n := &x.from.nodes[i]
	v := x.c.views.get(n.view)
	g := v.group()
	for j := range uint8(numNodes) {
		bit := uint8(1) << j
		switch {
		case j == i || g.members&bit == 0:
		case g.inSync&bit != 0:
			x.fault(stShrink, i, j, func(s *state) { s.add(command{n.view, cmdShrink, j}) })
		case n.session[j].link() != linkCurrent || n.session[j]&sessionInStep == 0:
		case n.require&bit == 0:
			x.try(stRequire, i, j, func(s *state) { s.nodes[i].require |= bit })
		case n.session[j].acked()&n.base == n.base:
			x.propose(stConfirm, i, j, command{n.view, cmdConfirm, j})
		}
	}
}

func (s *state) add(cmd command) {
	for k := range s.commands {
		if s.commands[k].kind == 0 {
			s.commands[k] = cmd
			return
		}
	}
}

// handOver emits the steps of a hand-over. The primary holds its writes until the other member has
// everything. Then it proposes that member. It has released its lease by then, or still has it,
// which is less careful than the real primary. After its deadline the primary asks for the
// cancellation, and does not serve before that is decided.
func (x *expansion) handOver(i uint8, g *group) {
	n := &x.from.nodes[i]
	if n.state() == replica.Draining && n.has(held) && n.session[g.to].acked() == n.base {
		x.yield(i)
	}
	if (n.state() == replica.Draining || n.state() == replica.Fenced) && n.session[g.to].acked() == n.base && int(g.epoch) < x.c.cfg.Epochs {
		set := uint8(1) << i
		for j := range uint8(numNodes) {
			if g.inSync&(1<<j) != 0 && n.session[j].acked() == n.base {
				set |= 1 << j
			}
		}
		if set&(1<<g.to) != 0 {
			x.propose(stHandOverPromote, i, g.to, command{n.view, cmdPromote, set<<2 | g.to})
		}
	}
	if n.state() == replica.Fenced {
		x.propose(stCancel, i, 0, command{n.view, cmdCancel, 0})
	}
}
