package adminapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/kvhttp/internal/words"
)

// This file checks the orders about the placement of copies on hosts.

func (o *order) checkPlacement() error {
	if o.view.Placement.Copies != 0 {
		return nil
	}
	return admin.Errorf(admin.Passing, "the hosts have yet to agree on the placement")
}

func (o *order) showPlan(ctx context.Context) error {
	p, spread := o.view.Placement, "off"
	if p.Spread {
		spread = "on"
	}
	o.say("Copies: %d. Spread: %s.", p.Copies, spread)
	resumed := o.view
	resumed.Placement.Paused = false
	plan := o.host.Plan(ctx, resumed)
	rows := [][]string{{"HOST", "ZONE", "LEADS", "HOLDS", "SPACE", "STATE"}}
	for _, l := range plan.Loads {
		rows = append(rows, loadRow(l))
	}
	o.noteTable(rows)
	for _, w := range o.found.Work {
		if w.Kind != "plan" {
			o.note("Under way: %s", w.Text)
		}
	}
	next := "Next"
	if p.Paused {
		next = "After that"
		o.say("Moves and repairs are paused until `kvctl resume`.")
	}
	for _, step := range plan.Steps {
		o.note("%s: %s", next, step)
	}
	if len(plan.Steps) == 0 {
		o.say("No step is planned. %s", plan.Idle)
	}
	return nil
}

func loadRow(l admin.Load) []string {
	state := cmp.Or(l.Trouble, "answers")
	if !l.Answers {
		state = "no answer"
	}
	if l.Draining {
		state += ", drained"
	}
	if l.Room == math.MaxInt64 || !l.Answers {
		l.Room = -1
	}
	return []string{l.ID, cmp.Or(l.Zone, "–"), words.Bytes(l.Leads), words.Bytes(l.Holds),
		words.Bytes(l.Room), state}
}

func (o *order) checkHost() error {
	if _, known := o.view.Hosts[o.Target]; known || o.isVoter(o.Target) {
		return nil
	}
	return fmt.Errorf("%q is none of the hosts that take copies, which are %s",
		o.Target, idList(slices.Sorted(maps.Keys(o.view.Hosts))))
}

// takers returns the hosts, but one, that are to hold copies.
func (o *order) takers(but string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(o.view.Hosts)),
		func(id string) bool { return id == but || o.view.Hosts[id].Draining })
}

func (o *order) drain(context.Context) error {
	if err := o.checkHost(); err != nil {
		return err
	}
	host := words.PlainName(o.Target)
	others := o.takers(o.Target)
	p := o.view.Placement
	if p.Paused {
		return errors.New("moves are paused; first run `kvctl resume`")
	}
	if len(others) < p.Copies { // a host that has just started may be missing
		return admin.Errorf(admin.Passing, "the data of %s has nowhere to go: it needs %s, and "+
			"the others are %s; add a host first", host, words.Count(p.Copies, "host"),
			idList(others))
	}
	o.warn("%s gives up its copies, and its vote if it has one. The hosts that remain are %s. "+
		"Each copy is made anew before the old one is dropped.", host, idList(others))
	o.noteCopiesOn(o.Target)
	o.say("The drain goes on if you interrupt kvctl. `kvctl undrain %s` ends it.",
		admin.Quote(o.Target))
	o.copies = true
	o.does(func(ctx context.Context) error {
		err := o.host.Drain(ctx, o.Target)
		if err != nil && o.node.Coordinator().View().Hosts[o.Target].Draining {
			return fmt.Errorf("%w; it stays marked until `kvctl undrain %s`",
				err, admin.Quote(o.Target))
		}
		return err
	}, "%s has no copy and no vote. You can stop it.", host)
	return nil
}

func (o *order) noteCopiesOn(host string) {
	groups, bytes := 0, int64(0)
	there := func(id string) bool { return cluster.NodeID(id).Host() == host }
	for _, g := range o.found.Groups {
		if slices.ContainsFunc(g.Members, there) {
			groups, bytes = groups+1, bytes+max(g.Bytes, 0)
		}
	}
	o.note("It is a member of %s (%s).", words.Count(groups, "group"), words.Bytes(bytes))
}

func (o *order) undrain(context.Context) error {
	o.say("%s may take copies again. A peer also gets its vote back.", words.PlainName(o.Target))
	o.does(func(ctx context.Context) error { return o.host.Undrain(ctx, o.Target) },
		"%s is not drained any more.", words.PlainName(o.Target))
	return o.checkHost()
}

func (o *order) pause(context.Context) error {
	o.say("Moves that still copy are withdrawn. None begins, not even a repair. Failovers go on.")
	o.does(o.host.Pause, "Moves are paused until `kvctl resume`.")
	return nil
}

func (o *order) resume(context.Context) error {
	o.say("The hosts make, move and drop copies again, as `kvctl plan` shows.")
	o.does(o.host.Resume, "Moves are resumed.")
	return nil
}

func (o *order) setCopies(context.Context) error {
	n, err := strconv.Atoi(o.Value)
	if err != nil {
		return fmt.Errorf("%q is no number of copies", o.Value)
	}
	switch old := o.view.Placement.Copies; {
	case n < old:
		o.warn("The hosts DROP COPIES: they keep %d of each entry instead of %d. The loss of %s "+
			"can then lose data.", n, old, words.Count(n, "disk"))
	case n > old:
		o.warn("The hosts keep %d copies of each entry instead of %d. That takes disk space, and "+
			"each write waits for all of them.", n, old)
	}
	if hosts := len(o.takers("")); n > hosts {
		o.say("Copies will be lacking while the cluster has only %s.", words.Count(hosts, "host"))
	}
	o.does(func(ctx context.Context) error { return o.host.SetCopies(ctx, n) },
		"The number of copies is %d. `kvctl status -wait settled` waits for the hosts.", n)
	return o.host.CheckCopies(n)
}

func (o *order) setSpread(context.Context) error {
	on := o.Value == "on"
	switch {
	case !on && o.Value != "off":
		return fmt.Errorf("spread is on or off, and not %q", o.Value)
	case on == o.view.Placement.Spread:
	case on:
		o.warn("Groups split and move until every host leads its share. They NEVER MERGE again. " +
			"A batch then fails unless its keys have the same {tag}.")
	default:
		o.warn("Groups split no more, and new hosts take no share. Those that have split stay so.")
	}
	o.does(func(ctx context.Context) error { return o.host.SetSpread(ctx, on) },
		"Spread is %s.", o.Value)
	return nil
}
