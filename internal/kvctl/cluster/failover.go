package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/kvhttp/report"
)

func FailoverCommand() console.Command {
	cmd := console.Command{
		Name: "failover", Args: "[NODE]", Max: 1, Online: true, Asks: true,
		Summary: "let a replica take over from a dead primary",
		About: `A replica in sync has every acknowledged write. If none can come back, -force
promotes a node with what it has. kvctl first says what may be lost, and which
member holds more. While the primary answers, use handover.

A forced failover waits until the old primary's lease has expired. Skip that
with -assert-dead only if you are certain that the old process is dead.
Otherwise both may answer for a while, and the old one's writes are lost.`,
		Examples: `kvctl failover n2
# No member in sync is left. See what would be lost:
kvctl failover n3 -force -dry-run
# All hosts have lost power. Continue each group from its best copy:
kvctl failover -force -all`,
	}
	cmd.Setup = func(f *flag.FlagSet) console.Action {
		e := newOrderRun(cmd.Name, f)
		f.BoolVar(&e.order.Force, "force", false, "accept that acknowledged writes may be lost")
		f.BoolVar(&e.order.AssertDead, "assert-dead", false,
			"do not wait for the old primary's lease")
		all := f.Bool("all", false, "force the best copy of each group without a member in sync")
		return func(ctx context.Context, c *console.Console, args []string) error {
			switch {
			case e.order.AssertDead && !e.order.Force:
				return console.Usagef("-assert-dead needs -force")
			case *all && !e.order.Force:
				return console.Usagef("-all needs -force")
			case *all == (len(args) > 0):
				return console.Usagef("failover takes either NODE or -all")
			case *all:
				return e.forceAll(ctx, c)
			}
			e.order.Node = args[0]
			return e.run(ctx, c)
		}
	}
	return cmd
}

// forceAll forces the best copy of each group in which no member in sync runs. The operator reads
// what each group may lose, and agrees once. A group that fails does not hold up the others.
func (e *orderRun) forceAll(ctx context.Context, c *console.Console) (err error) {
	e.client, err = client.Connect(c)
	if err != nil {
		return err
	}
	e.Console = c
	if err := e.client.CheckOneCluster(ctx); err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	status := e.client.FetchReport(ctx)
	if status.Err != nil {
		return status.Err
	}
	orders, text, left := e.checkAll(ctx, status.Groups)
	switch {
	case orders == nil && left == nil && !status.Serving:
		return errors.New("the status names no copy to force; `kvctl status` says what to do")
	case orders == nil && left == nil:
		fmt.Fprintln(e.Out, "All groups serve: nothing was changed.")
	case orders == nil:
	case e.dryRun:
		console.PrintParagraphs(e.Out, append(text, "This was a dry run: nothing was changed."))
	default:
		if err := e.Confirm(ctx, text...); err != nil {
			return err
		}
		for _, order := range orders {
			e.order = order
			if err := e.forceAgreed(ctx); err != nil {
				left = append(left, fmt.Errorf("%s: %w", e.order.Node, err))
			}
		}
	}
	return errors.Join(left...)
}

// checkAll returns the orders for the groups that can be forced, with what the operator is to read.
// left says why other groups will stay dead.
func (e *orderRun) checkAll(
	ctx context.Context, groups []report.ClusterGroup,
) (orders []admin.Order, text []string, left []error) {
	for _, g := range groups {
		var check admin.Check
		err := errors.New("it has no copy to force now; see `kvctl status`")
		e.order.Node = g.BestCopy
		if g.BestCopy != "" {
			_, check, err = e.check(ctx)
		} else if g.State != "dead" {
			continue
		}
		if err != nil {
			err = fmt.Errorf("the group of slots %s is left out: %w", g.SlotRanges, err)
			text = append(text, "WARNING: "+err.Error())
			left = append(left, err)
			continue
		}
		order := e.order
		order.Basis = check.Basis
		orders = append(orders, order)
		text = append(text, check.Text...)
	}
	return orders, text, left
}

// forceAgreed carries out an order, unless its facts have changed since the operator saw them. A
// member with later data may have come up, and it was kvctl that chose the copy.
func (e *orderRun) forceAgreed(ctx context.Context) error {
	addr, check, err := e.check(ctx)
	if err != nil {
		return err
	}
	if check.Basis != e.order.Basis {
		return errors.New("its group has changed meanwhile, and was not forced; run this again")
	}
	return e.finish(ctx, addr, check)
}
