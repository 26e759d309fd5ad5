package adminapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/kvhttp/internal/words"
)

// This file checks the orders that change the owner of slots.

// slots returns the slots that the order names. all is what the word "all" stands for.
func (o *order) slots(all cluster.SlotSet) (slots cluster.SlotSet, err error) {
	switch o.Value {
	case "all":
		slots = all
	case "unowned":
		slots = o.view.Unowned()
	default:
		slots, err = cluster.ParseSlotSet(o.Value)
	}
	if err == nil && slots.IsEmpty() {
		err = fmt.Errorf("%q names no slot at the moment", o.Value)
	}
	return slots, err
}

// countedSlots returns slots with their count, by which an operator notices a mistyped list.
func countedSlots(slots cluster.SlotSet) string {
	list := strings.ReplaceAll(slots.String(), ",", ", ")
	return fmt.Sprintf("%s (%s)", words.Count(slots.Len(), "slot"), list)
}

func (o *order) assign(context.Context) error {
	slots, err := o.slots(cluster.AllSlots())
	if err != nil {
		return err
	}
	g, member := o.view.GroupOf(o.id)
	switch taken := slots.Minus(o.view.Unowned()).Minus(g.Slots); {
	case !taken.IsEmpty():
		return fmt.Errorf("slots %s have an owner; `kvctl release` frees them", taken)
	case !member:
		o.say("%s opens a group with %s.", o.id, countedSlots(slots))
	case g.Primary.Node != o.id:
		return fmt.Errorf("%s is a replica; name its primary, or first run `kvctl detach %s`",
			o.id, admin.Quote(o.id))
	case o.Target != "" && o.Target != g.Name:
		return fmt.Errorf("%s leads %s; -name is for a new group", o.id, orderGroup(g))
	default:
		o.say("%s adds %s to %s.", o.id, countedSlots(slots), orderGroup(g))
	}
	o.warnOfEarlierData(slots)
	opts := []kv.AssignOption{kv.GroupName(o.Target)}
	if o.Adopt {
		opts = append(opts, kv.Adopt())
	}
	o.run = func(ctx context.Context) (string, error) {
		kept, err := o.node.AssignSlots(ctx, slots, opts...)
		result := fmt.Sprintf("%s serves %s.", o.id, countedSlots(slots))
		if !kept.Slots.IsEmpty() {
			result += fmt.Sprintf(" It has kept its data in slots %s.", kept.Slots)
		}
		return result, err
	}
	return nil
}

func (o *order) warnOfEarlierData(slots cluster.SlotSet) {
	former := slices.DeleteFunc(slices.Clone(o.view.Former),
		func(f cluster.FormerOwner) bool { return !f.Slots.Overlaps(slots) })
	o.rely(former)
	switch empty := o.keys() == 0; {
	case empty && len(former) == 0:
		return
	case empty:
		o.warn("The slots BEGIN EMPTY: %s has none of the data of their last owner.", o.id)
	case o.Adopt:
		o.warn("It serves the data that it holds in these slots, even if that is outdated.")
	default:
		o.warn("It DELETES the data that it holds in these slots, unless that is all that their " +
			"last owner acknowledged. -adopt keeps it.")
	}
	o.noteData()
}

func (o *order) release(context.Context) error {
	g, err := o.groupLedBy(o.id)
	if err != nil {
		return err
	}
	slots, err := o.slots(g.Slots)
	if err != nil {
		return err
	}
	if other := slots.Minus(g.Slots); !other.IsEmpty() {
		return fmt.Errorf("%s does not hold slots %s", orderGroup(g), other)
	}
	o.warn("%s will give up %s. ALL REQUESTS for these keys FAIL until `kvctl assign` gives them "+
		"an owner. The data stays on the members.", o.id, countedSlots(slots))
	o.rely(g.ID)
	o.sayHostsUndo()
	o.does(func(ctx context.Context) error { return o.node.ReleaseSlots(ctx, slots) },
		"No group serves %s now.", countedSlots(slots))
	return nil
}

func (o *order) split(context.Context) error {
	if len(o.To) == 0 {
		return errors.New("name the nodes that are to leave")
	}
	g, err := o.groupOf(cluster.NodeID(o.To[0]))
	if err != nil {
		return err
	}
	plan, err := o.splitPlan(g)
	if err != nil {
		return err
	}
	member, err := o.localMember(g)
	if err != nil {
		return err
	}
	stay := slices.DeleteFunc(o.soundCopies(g, ""),
		func(id cluster.NodeID) bool { return slices.Contains(plan.To, id) })
	o.warn("%s leave %s for a new group of %s. Slots %s stay with %s.", countedSlots(plan.Slots),
		orderGroup(g), idList(plan.To), g.Slots.Minus(plan.Slots), idList(stay))
	o.say("Groups NEVER MERGE again. From now on a batch with keys of both parts fails.")
	o.rely(g.ID)
	o.run = func(ctx context.Context) (string, error) {
		id, err := member.Split(ctx, plan.Slots, o.To)
		return fmt.Sprintf("Group %s serves slots %s.", words.ShortID(id.String()), plan.Slots), err
	}
	return nil
}

func (o *order) splitPlan(g cluster.Group) (plan cluster.SplitPlan, err error) {
	if plan.Slots, err = o.slots(g.Slots); err != nil {
		return plan, err
	}
	replicas := o.soundCopies(g, g.Primary.Node)
	for _, id := range o.To {
		if !slices.Contains(replicas, cluster.NodeID(id)) {
			return plan, fmt.Errorf("%q is no replica in sync of %s, which has %s",
				id, orderGroup(g), idList(replicas))
		}
		plan.To = append(plan.To, cluster.NodeID(id))
	}
	_, err = o.view.Apply(cluster.PlanSplit{On: g.On(), Plan: plan})
	return plan, err
}

// localMember returns a member of the group that this process runs.
func (o *order) localMember(g cluster.Group) (*kv.Node, error) {
	nodes := []*kv.Node{o.node}
	if o.host != nil {
		nodes = o.host.Nodes()
	}
	for _, n := range nodes {
		if n.Status().Group == g.ID {
			return n, nil
		}
	}
	return nil, admin.Errorf(admin.Elsewhere, "it runs no member of %s; add the address of %s",
		orderGroup(g), g.Primary.Node)
}

func (o *order) cancelSplit(context.Context) error {
	switch g, err := o.groupCalled(o.Target); {
	case err != nil:
		return err
	case g.Splitting.IsZero():
		o.say("No split of %s is planned.", orderGroup(g))
	case !g.Move.IsZero():
		return errors.New("the hosts have planned this split; `kvctl pause` withdraws it")
	default:
		o.say("Slots %s stay in %s.", g.Splitting.Slots, orderGroup(g))
		o.does(o.proposes(cluster.PlanSplit{On: g.On()}), "The split is withdrawn.")
	}
	return nil
}
