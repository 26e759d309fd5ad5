package adminapi

import (
	"context"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/kvhttp/internal/diagnose"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
)

// This file checks the orders that change the members of a group.

func (o *order) join(context.Context) error {
	name := words.PlainName(o.Target)
	g, exists := o.view.GroupNamed(o.Target)
	own, member := o.view.GroupOf(o.id)
	switch free := o.view.Unowned(); {
	case exists && member && own.Continues(g.ID):
		o.say("%s is a member of group %s already.", o.id, name)
	case member:
		return fmt.Errorf("%s belongs to %s; `kvctl replicate` moves it to another group",
			o.id, orderGroup(own))
	case exists:
		o.say("%s copies the data of group %s, and becomes a replica.", o.id, name)
		if !g.Continues(o.status.Holds) {
			o.warnOfReplacing()
		}
		o.sayHostsUndo()
	case free.IsEmpty():
		_, err := o.groupCalled(o.Target)
		if err == nil {
			err = fmt.Errorf("%s is a group's ID; use `kvctl replicate` with its primary", name)
		}
		return err
	case o.keys() > 0 || len(o.view.Former) > 0: // the slots may begin without their data
		o.warn("%s opens group %s with slots %s. They begin empty, unless it holds all that their "+
			"last owner acknowledged.", o.id, name, free)
	default:
		o.say("%s opens group %s with slots %s.", o.id, name, free)
	}
	o.copies = true
	o.does(func(ctx context.Context) error { return o.node.Join(ctx, o.Target) },
		"%s is in sync in group %s.", o.id, name)
	return nil
}

func (o *order) replicate(context.Context) error {
	primary := cluster.NodeID(o.Target)
	g, err := o.groupLedBy(primary)
	if err != nil {
		return err
	}
	if primary == o.id {
		return fmt.Errorf("%s cannot replicate itself", o.id)
	}
	o.say("%s will follow %s, the primary of %s.", o.id, primary, orderGroup(g))
	if own, member := o.view.GroupOf(o.id); own.ID != g.ID {
		if member {
			if err := o.checkLeave(own); err != nil {
				return err
			}
		}
		o.warnOfReplacing()
		o.sayHostsUndo()
	}
	result, opts := "is in sync with", []kv.ReplicateOption(nil)
	if o.Async {
		result, opts = "has begun to follow", append(opts, kv.Async())
	}
	o.copies = true
	o.does(func(ctx context.Context) error { return o.node.Replicate(ctx, o.Target, opts...) },
		"%s %s %s.", o.id, result, primary)
	return nil
}

func (o *order) detach(context.Context) error {
	g, member := o.view.GroupOf(o.id)
	if member {
		if err := o.checkLeave(g); err != nil {
			return err
		}
		o.sayHostsUndo()
	}
	// Without a group too: the node may still remember one that the view has lost.
	o.say("%s keeps its data, and follows no primary.", o.id)
	o.does(o.node.Detach, "%s is in no group.", o.id)
	return nil
}

func (o *order) checkLeave(g cluster.Group) error {
	if g.Primary.Node == o.id && len(g.Members) > 1 {
		return fmt.Errorf("%s leads %s; first run `kvctl handover %s`",
			o.id, orderGroup(g), admin.Quote(o.id))
	}
	m, _ := g.Member(o.id)
	if _, err := o.view.Apply(cluster.Leave{On: g.On(), Member: m.MemberID}); err != nil {
		return err
	}
	o.warnOfLeaving(o.id)
	return nil
}

func (o *order) reset(context.Context) error {
	if me, listed := o.view.Nodes[o.id]; listed {
		trial := cluster.Reset{Node: me.MemberID(), Store: cluster.NewStoreID()}
		if _, err := o.view.Apply(trial); err != nil {
			return err
		}
	}
	o.warn("%s will DROP ALL ITS DATA. That cannot be undone.", o.id)
	o.noteData()
	o.sayOnlyCopy()
	o.warnOfLeaving(o.id)
	o.does(o.node.Reset, "%s has dropped its data.", o.id)
	return nil
}

func (o *order) forget(context.Context) error {
	id := cluster.NodeID(o.Target)
	info, err := o.nodeInfo(id)
	if err != nil {
		return err
	}
	if o.answers(id) {
		return admin.Errorf(admin.Passing, "%s still runs; stop it first", id)
	}
	if _, err := o.view.Apply(cluster.Forget{Node: info.MemberID()}); err != nil {
		return err
	}
	o.warn("The cluster will forget %s. If it comes back, it has its data and no group.", id)
	o.rely(info.Store, info.Incarnation)
	o.warnOfLeaving(id)
	if o.isVoter(o.Target) {
		o.say("It stays a voter until `kvctl voters remove %s`.", admin.Quote(id))
	}
	o.does(func(ctx context.Context) error {
		return o.node.Forget(ctx, o.Target, kv.WithStore(info.Store))
	}, "%s is forgotten.", id)
	return nil
}

// warnOfLeaving says what becomes of a node's group without it.
func (o *order) warnOfLeaving(id cluster.NodeID) {
	g, member := o.view.GroupOf(id)
	if !member {
		return
	}
	o.rely(g.ID, g.Epoch, g.Slots)
	switch others := o.soundCopies(g, id); {
	case g.Slots.IsEmpty():
		o.warn("%s leaves %s, which has no slots.", id, orderGroup(g))
	case len(g.Members) == 1:
		o.warn("%s is the LAST MEMBER of %s. The group ends, and the keys in slots %s are served "+
			"no more.", id, orderGroup(g), g.Slots)
	case len(others) == 0:
		o.warn("%s leaves %s. NO OTHER MEMBER in sync answers, so it may have the last copy.",
			id, orderGroup(g))
	default:
		o.warn("%s leaves %s. In sync after that: %s. Writes fail while these are fewer than "+
			"MinInSync.", id, orderGroup(g), idList(others))
		if g.Primary.Node == id {
			o.say("It is the primary, so the group serves nothing until a failover.")
		}
	}
}

// keys counts all entries of the node. After a split, Status.Keys leaves out released slots.
func (o *order) keys() int64 { return o.status.Keys + o.status.LeftoverKeys }

func (o *order) warnOfReplacing() {
	if o.keys() > 0 {
		o.warn("The data of %s is REPLACED when the copy is complete.", o.id)
		o.noteData()
		o.sayOnlyCopy()
	}
}

func (o *order) sayOnlyCopy() {
	g := o.view.Groups[o.status.Holds]
	if o.keys() > 0 && (g.Slots.IsEmpty() || len(o.soundCopies(g, o.id)) == 0) {
		o.say("No other node is known to serve this data. It may be the ONLY COPY.")
	}
}

func (o *order) noteData() {
	o.rely(o.status.StoreID, o.status.Holds)
	o.note("%s holds %s (%s).", o.id, words.Count(int(o.keys()), "key"),
		words.Bytes(o.status.LiveBytes))
}

func (o *order) sayHostsUndo() {
	if p := o.view.Placement; p.Copies != 0 && !p.Paused {
		o.say("The hosts place copies by themselves, and may undo this. `kvctl pause` stops them.")
	}
}

// seen returns what the survey has found out about a node.
func (o *order) seen(id cluster.NodeID) report.ClusterNode {
	for _, n := range o.found.Nodes {
		if n.ID == string(id) {
			return n
		}
	}
	return report.ClusterNode{}
}

func (o *order) answers(id cluster.NodeID) bool {
	return o.seen(id).Answers
}

// soundCopies returns the members of a group, but one, that are in sync and at work. A process that
// the view does not know may have lost what the view says that it has.
func (o *order) soundCopies(g cluster.Group, but cluster.NodeID) (ids []cluster.NodeID) {
	for _, m := range g.InSync() {
		unfit := slices.Contains([]string{diagnose.ConditionSilent, diagnose.ConditionFailed,
			diagnose.ConditionUnknown},
			o.seen(m.Node).Text)
		if m.Node != but && o.answers(m.Node) && !unfit {
			ids = append(ids, m.Node)
		}
	}
	return ids
}

func (o *order) nodeInfo(id cluster.NodeID) (cluster.NodeInfo, error) {
	info, known := o.view.Nodes[id]
	if !known {
		return info, fmt.Errorf("the cluster has no node %q; it has %s",
			id, idList(o.view.NodeIDs()))
	}
	return info, nil
}

func (o *order) groupOf(id cluster.NodeID) (cluster.Group, error) {
	g, member := o.view.GroupOf(id)
	_, err := o.nodeInfo(id)
	if err == nil && !member {
		err = fmt.Errorf("%s is in no group", id)
	}
	return g, err
}

func (o *order) groupLedBy(id cluster.NodeID) (cluster.Group, error) {
	g, err := o.groupOf(id)
	switch {
	case err != nil || g.Primary.Node == id:
		return g, err
	case g.Primary.IsZero():
		return g, admin.Errorf(admin.Passing, "%s has no primary", orderGroup(g))
	}
	return g, fmt.Errorf("%s is not the primary of %s; %s is", id, orderGroup(g), g.Primary.Node)
}

// groupCalled finds a group by its name, or by its ID in full or as kvctl shows it.
func (o *order) groupCalled(name string) (cluster.Group, error) {
	var all []string
	for _, id := range o.view.GroupIDs() {
		g := o.view.Groups[id]
		if name != "" &&
			(name == g.Name || name == id.String() || name == words.ShortID(id.String())) {
			return g, nil
		}
		all = append(all, orderGroup(g))
	}
	return cluster.Group{}, fmt.Errorf("the cluster has no group %q; it has %s", name, idList(all))
}

// orderGroup names a group within a sentence.
func orderGroup(g cluster.Group) string {
	if g.Name != "" {
		return "group " + words.PlainName(g.Name)
	}
	return "group " + words.ShortID(g.ID.String())
}
