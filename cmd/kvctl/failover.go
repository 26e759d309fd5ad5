package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/admin"
)

func failoverCommand() command {
	cmd := command{
		name: "failover", args: "[NODE]", max: 1, online: true, asks: true,
		summary: "let a replica take over from a dead primary",
		about: `A replica in sync has every acknowledged write. If none can come back, -force
promotes a node with what it has. kvctl first says what may be lost, and which
member holds more. While the primary answers, use handover.`,
		examples: `kvctl failover n2
# No member in sync is left. See what would be lost:
kvctl failover n3 -force -dry-run
# All hosts have lost power. Continue each group from its best copy:
kvctl failover -force -all`,
	}
	cmd.setup = func(f *flag.FlagSet) action {
		e := newErrand(cmd.name, f)
		f.BoolVar(&e.order.Force, "force", false, "accept that acknowledged writes may be lost")
		f.BoolVar(&e.order.AssertDead, "assert-dead", false,
			"do not wait for the old primary's lease")
		all := f.Bool("all", false, "force the best copy of each group without a member in sync")
		return func(ctx context.Context, c *console, args []string) error {
			switch {
			case e.order.AssertDead && !e.order.Force:
				return usagef("-assert-dead needs -force")
			case *all && !e.order.Force:
				return usagef("-all needs -force")
			case *all == (len(args) > 0):
				return usagef("failover takes either NODE or -all")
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
func (e *errand) forceAll(ctx context.Context, c *console) (err error) {
	if e.client, err = c.connect(); err != nil {
		return err
	}
	e.console = c
	if err := e.client.oneCluster(ctx); err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	status := (&statusRun{console: c, client: e.client}).fetchReport(ctx)
	if status.err != nil {
		return status.err
	}
	var orders []admin.Order
	var text []string
	var errs []error
	for _, g := range status.Groups {
		if e.order.Node = g.BestCopy; g.BestCopy == "" {
			continue
		}
		_, check, err := e.check(ctx)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", g.BestCopy, err))
			continue
		}
		orders, text = append(orders, e.order), append(text, check.Text...)
		orders[len(orders)-1].Basis = check.Basis
	}
	switch {
	case orders == nil && errs == nil && !status.Serving:
		return errors.New("the status names no copy to force; `kvctl status` says what to do")
	case orders == nil && errs == nil:
		fmt.Fprintln(e.out, "All groups serve: nothing was changed.")
	case orders == nil:
	case e.dryRun:
		printParagraphs(e.out, append(text, "This was a dry run: nothing was changed."))
	default:
		if err := e.confirm(ctx, text...); err != nil {
			return err
		}
		for _, e.order = range orders {
			e.giveUp = time.Now().Add(e.patience)
			if err := e.repeat(ctx); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", e.order.Node, err))
			}
		}
	}
	return errors.Join(errs...)
}
