package cluster

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"sync"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/timeflag"
	"github.com/hessonite/kv/kvhttp"
)

const (
	checkTimeout  = 30 * time.Second
	progressEvery = 5 * time.Second
)

// orderRun takes an order from its check to its outcome.
type orderRun struct {
	*console.Console
	client   *client.Client
	order    admin.Order // its Basis is what the operator has agreed to
	dryRun   bool
	readOnly bool // the order only asks
	patience time.Duration
	giveUp   time.Time
}

// newOrderRun returns the run of an order, and defines the flags that all orders have.
func newOrderRun(name string, f *flag.FlagSet) *orderRun {
	e := &orderRun{order: admin.Order{Name: name}}
	f.BoolVar(&e.dryRun, "dry-run", false, "only check, and say what would happen")
	timeflag.Var(f, &e.patience, "patience", 30*time.Second,
		"`TIME` to wait for an obstacle that may pass")
	return e
}

// orderCommand completes a command that sends an order. fill puts the arguments into the order, and
// flags, if not nil, binds flags to it.
func orderCommand(
	cmd console.Command, fill func(*admin.Order, []string) error,
	flags func(*admin.Order, *flag.FlagSet),
) console.Command {
	cmd.Online = true
	cmd.Asks = true
	cmd.Setup = func(f *flag.FlagSet) console.Action {
		e := newOrderRun(cmd.Name, f)
		if flags != nil {
			flags(&e.order, f)
		}
		return func(ctx context.Context, c *console.Console, args []string) error {
			if err := fill(&e.order, args); err != nil {
				return err
			}
			e.readOnly = e.order.Name == "level" // with an argument it is "level raise"
			return e.run(ctx, c)
		}
	}
	return cmd
}

// queryCommand completes a command that only prints the handler's answer.
func queryCommand(cmd console.Command) console.Command {
	cmd.Online = true
	cmd.Setup = console.NoFlags(func(ctx context.Context, c *console.Console, _ []string) error {
		e := &orderRun{order: admin.Order{Name: cmd.Name}, dryRun: true, readOnly: true}
		return e.run(ctx, c)
	})
	return cmd
}

// run repeats the order only while the handler says that it has not happened.
func (e *orderRun) run(ctx context.Context, c *console.Console) (err error) {
	e.client, err = client.Connect(c)
	if err != nil {
		return err
	}
	e.Console = c
	e.giveUp = time.Now().Add(e.patience)
	told := ""
	for {
		err := e.attempt(ctx)
		kind := admin.KindOf(err)
		hasNotHappened := kind == admin.Passing || kind == admin.Changed
		if !hasNotHappened || !time.Now().Before(e.giveUp) {
			return err
		}
		if err.Error() != told {
			told = err.Error()
			e.Complain(fmt.Sprintf("%s (trying again for %v)",
				told, time.Until(e.giveUp).Round(time.Second)))
		}
		select {
		case <-time.After(client.RepeatPause):
		case <-ctx.Done():
			return err
		}
	}
}

// attempt checks the order, asks the operator if it is dangerous, and carries it out.
func (e *orderRun) attempt(ctx context.Context) error {
	if err := e.client.CheckOneCluster(ctx); err != nil {
		if !e.readOnly {
			return fmt.Errorf("nothing was changed: %w", err)
		}
		e.Complain(err.Error())
	}
	addr, check, err := e.check(ctx)
	switch {
	case err != nil:
		return err
	case check.Basis == "":
		console.PrintParagraphs(e.Out, check.Text)
		return nil
	case e.dryRun:
		console.PrintParagraphs(e.Out,
			append(check.Text, "This was a dry run: nothing was changed."))
		return nil
	case check.Basis == e.order.Basis: // the operator has seen it
	case check.Dangerous:
		asked := time.Now()
		if err := e.Confirm(ctx, check.Text...); err != nil {
			return err
		}
		e.giveUp = e.giveUp.Add(time.Since(asked))
	default:
		console.PrintParagraphs(e.Errs, check.Text)
	}
	return e.finish(ctx, addr, check)
}

// finish carries out an order that has passed its check, and prints the outcome.
func (e *orderRun) finish(ctx context.Context, addr string, check admin.Check) error {
	e.order.Basis = check.Basis
	result, err := e.carryOut(ctx, addr, check.Limit+2*checkTimeout)
	if err != nil {
		return err
	}
	fmt.Fprint(e.Out, console.Wrap(result.Text, ""))
	return nil
}

// check finds a process that takes the order, and asks it what would happen.
func (e *orderRun) check(ctx context.Context) (string, admin.Check, error) {
	type verdict struct {
		check   admin.Check
		refusal error
	}
	ask := func(ctx context.Context, addr string) (v verdict, err error) {
		ctx, cancel := context.WithTimeout(ctx, checkTimeout)
		defer cancel()
		err = e.client.Post(ctx, addr, "check", e.order, &v.check)
		if admin.KindOf(err) == admin.Failed { // the others would say the same
			return verdict{refusal: err}, nil
		}
		return v, err
	}
	if e.order.Node == "" {
		addr, v, err := client.FirstAnswer(ctx, e.client, ask)
		return addr, v.check, cmp.Or(err, v.refusal)
	}
	addr, err := e.client.FindNode(ctx, e.order.Node)
	if err != nil {
		return "", admin.Check{}, err
	}
	v, err := ask(ctx, addr)
	return addr, v.check, cmp.Or(err, v.refusal)
}

// carryOut sends the order once, and shows progress until the answer comes or limit has passed.
func (e *orderRun) carryOut(
	ctx context.Context, addr string, limit time.Duration,
) (result admin.Result, err error) {
	var progress sync.WaitGroup
	defer progress.Wait()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	progress.Go(func() { e.showProgress(ctx, addr) })
	err = e.client.Post(ctx, addr, "run", e.order, &result)
	if err != nil && admin.KindOf(err) == "" {
		err = fmt.Errorf("%s: %w", addr, err)
	}
	return result, client.UnknownUnlessRefused(err)
}

// showProgress prints what the cluster is doing, whenever that has changed, until ctx ends.
func (e *orderRun) showProgress(ctx context.Context, addr string) {
	last := ""
	for {
		select {
		case <-time.After(progressEvery):
		case <-ctx.Done():
			return
		}
		var report kvhttp.ClusterReport
		if err := e.client.Get(ctx, addr, "status", &report); err != nil {
			report.Text = "no status: " + err.Error()
		}
		now := ""
		for _, w := range report.Work {
			if w.Percent > 0 {
				w.Text += fmt.Sprintf(" (%d %%)", int(w.Percent))
			}
			now += console.Wrap(w.Text, "  ")
		}
		now = cmp.Or(now, console.Wrap(report.Text, "  "))
		if now != last && ctx.Err() == nil {
			fmt.Fprint(e.Errs, now)
			last = now
		}
	}
}
