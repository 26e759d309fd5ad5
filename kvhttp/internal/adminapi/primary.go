package adminapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/replica"
)

// This file checks the orders that give a group another primary.

func (o *order) handOver(context.Context) error {
	to := cluster.NodeID(o.Target)
	g, err := o.groupLedBy(o.id)
	if g.Transition.Kind != cluster.NoTransition {
		return admin.Errorf(admin.Passing, "%s is changing its primary", orderGroup(g))
	}
	if now := g.Primary.Node; now != "" && (now == to || to == "" && now != o.id) {
		o.say("%s leads %s already.", now, orderGroup(g))
		return nil
	}
	if err == nil {
		err = o.checkSuccessor(g, to)
	}
	if err != nil {
		return err
	}
	o.say("%s hands %s over to %s. Writes wait for a moment, and none is lost.",
		o.id, orderGroup(g), cmp.Or(to, "its best replica"))
	if o.view.Placement.Spread {
		o.sayHostsUndo()
	}
	o.run = func(ctx context.Context) (string, error) {
		err := o.node.HandOver(ctx, o.Target)
		now := o.node.Coordinator().View().Groups[g.ID]
		return fmt.Sprintf("%s leads %s.", now.Primary.Node, orderGroup(g)), err
	}
	return nil
}

func (o *order) checkSuccessor(g cluster.Group, to cluster.NodeID) error {
	ready := func(r kv.ReplicaStatus) bool {
		return r.InSync && r.Linked && (to == "" || r.ID == string(to))
	}
	switch _, member := g.Member(to); {
	case to != "" && !member:
		var members []string
		for _, m := range g.Members {
			members = append(members, string(m.Node))
		}
		return fmt.Errorf("%q is no member of %s, which has %s", to, orderGroup(g), idList(members))
	case len(g.Members) == 1:
		return fmt.Errorf("%s has no replica", o.id)
	case !slices.ContainsFunc(o.status.Replicas, ready):
		return admin.Errorf(admin.Passing, "%s must first be in sync and linked to %s",
			cmp.Or(to, "a replica"), o.id)
	case !o.status.CanRead:
		return admin.Errorf(admin.Passing, "%s does not serve at the moment", o.id)
	}
	return nil
}

func (o *order) failover(context.Context) error {
	g, err := o.groupOf(o.id)
	if err != nil {
		return err
	}
	if g.Primary.Node == o.id && g.Transition.Kind == cluster.NoTransition {
		o.say("%s leads %s already.", o.id, orderGroup(g))
		return nil
	}
	if o.status.State == replica.Failed { // the failover would stop the primary all the same
		return fmt.Errorf("the storage of %s has failed; choose another member", o.id)
	}
	o.warn("%s will take over %s.", o.id, orderGroup(g))
	o.rely(g.ID, g.Epoch, o.status.StoreID)
	if err := cmp.Or(o.checkLoss(g), o.checkOldPrimary(g)); err != nil {
		return err
	}
	o.run = func(ctx context.Context) (string, error) {
		r, err := o.node.Failover(ctx, kv.FailoverOptions{Force: o.Force, AssertDead: o.AssertDead})
		loss := "No acknowledged write was lost."
		if r.Lost || o.recovered(g) {
			loss = "Acknowledged writes may be missing."
		}
		return fmt.Sprintf("%s leads %s in epoch %d. %s", o.id, orderGroup(g), r.Epoch, loss), err
	}
	return nil
}

// recovered reports whether the group is in the failover that consensus.Recover has opened. Its
// members are in sync only as far as the recovered voter had heard.
func (o *order) recovered(g cluster.Group) bool {
	c, ok := o.node.Coordinator().(interface{ Generation() cluster.ID })
	return ok && g.Transition.Kind == cluster.Failover &&
		g.Transition.ID == cluster.TransitionID(c.Generation())
}

// checkLoss says what a failover may lose. It refuses a loss that another member would avoid.
func (o *order) checkLoss(g cluster.Group) error {
	me, _ := g.Member(o.id)
	switch sound := o.soundCopies(g, o.id); {
	case g.Transition.Disputed() && !o.Force:
		return fmt.Errorf("the group is stopped, because its members differ; see what may be "+
			"lost: `kvctl failover %s -force -dry-run`", admin.Quote(o.id))
	case g.Transition.Disputed():
		o.say("ACKNOWLEDGED WRITES MAY BE LOST: all that %s lacks. %s holds writes from before "+
			"the last primary took over, and that primary may have made others since.",
			o.id, g.Transition.To)
		for _, m := range g.Members {
			if n := o.seen(m.Node); n.Answers {
				o.say("%s holds %s, up to record %d.", m.Node, words.Count(int(n.Keys), "key"),
					n.LSN)
			} else {
				o.say("%s does not tell what it holds. That may be more.", m.Node)
			}
		}
		o.warnOfHalves()
		return nil
	case me.InSync && o.recovered(g):
		if o.Force && len(sound) > 0 {
			return fmt.Errorf("the cluster was recovered, so %s may hold more; leave out -force, "+
				"and the member with the most data takes over", sound[0])
		}
		o.say("ACKNOWLEDGED WRITES MAY BE LOST: the cluster was recovered, and %s may have "+
			"dropped out of sync before that. First start all members that have their data.", o.id)
		o.warnOfHalves()
		return nil
	case me.InSync:
		o.say("It is in sync, so no acknowledged write is lost, unless it was made with AckLocal.")
		if !o.Force {
			o.say("If another member in sync holds more, that one takes over instead.")
		}
		return nil
	case slices.Contains(sound, g.Primary.Node):
		return fmt.Errorf("%s is not in sync, and its primary %s runs; let it catch up, "+
			"then use `kvctl handover`", o.id, g.Primary.Node)
	case len(sound) > 0:
		return fmt.Errorf("%s is not in sync, but %s is; `kvctl failover %s` loses nothing",
			o.id, sound[0], admin.Quote(sound[0]))
	case !o.Force:
		return fmt.Errorf("%s is not in sync, and no member in sync answers; bring one back, or "+
			"see what may be lost: `kvctl failover %s -force -dry-run`", o.id, admin.Quote(o.id))
	case !g.Continues(o.status.Holds):
		o.say("ALL DATA OF THE GROUP MAY BE LOST: %s has no complete copy of it.", o.id)
	default:
		o.say("ACKNOWLEDGED WRITES MAY BE LOST: all after record %d of epoch %d, where the data "+
			"of %s ends.", o.status.LSN, o.status.HoldsEpoch, o.id)
	}
	o.warnOfHalves()
	if last := o.status.Link.LastIO; !last.IsZero() {
		o.note("It last heard from a primary %s ago.", words.Age(o.found.At, last))
	}
	o.compareMembers(g)
	return nil
}

// warnOfHalves says what a loss of writes in one group means for the others.
func (o *order) warnOfHalves() {
	if len(o.node.View().Groups) > 1 {
		o.say("HALF A TRANSACTION MAY REMAIN: other groups keep their part of one that is lost here.")
	}
}

// compareMembers says who may have what this node lacks.
func (o *order) compareMembers(g cluster.Group) {
	me := o.seen(o.id)
	// after a split, a store may still name the old group
	hasCopy := func(n report.ClusterNode) bool {
		id, err := cluster.ParseID(n.Holds)
		return err == nil && g.Continues(cluster.GroupID(id))
	}
	for _, m := range g.Members {
		n := o.seen(m.Node)
		ahead := cmp.Or(cmp.Compare(n.Epoch, me.Epoch), cmp.Compare(n.LSN, me.LSN)) > 0
		switch {
		case m.Node == o.id:
		case m.InSync:
			o.say("%s was in sync. If it comes back with its data first, nothing is lost.", m.Node)
		case !n.Answers:
			o.say("%s does not tell what it holds. That may be more.", m.Node)
		case hasCopy(n) && (ahead || !hasCopy(me)):
			o.say("%s HOLDS MORE, up to record %d of epoch %d. Force that one instead.",
				m.Node, n.LSN, n.Epoch)
		default:
			o.say("%s holds no more than %s.", m.Node, o.id)
		}
	}
	o.say("When the others follow %s, they drop the records that it lacks.", o.id)
}

func (o *order) checkOldPrimary(g cluster.Group) error {
	old := g.Primary.Node
	switch runs := old != o.id && o.answers(old); {
	case runs && o.AssertDead:
		return fmt.Errorf("the primary %s is not dead: it answers; leave out -assert-dead", old)
	case runs && g.Transition.Disputed(): // it serves nothing, and cannot hand over
	case runs:
		o.say("The primary %s still answers. Writes that wait there end with an unknown outcome. "+
			"This avoids that:", old)
		o.say("  kvctl handover %s -to %s", admin.Quote(old), admin.Quote(o.id))
	case o.AssertDead:
		o.say("%s does not wait for the old lease. If the old primary is only cut off, TWO "+
			"PRIMARIES answer until that ends.", o.id)
	}
	return nil
}
