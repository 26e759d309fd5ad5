package kvctl

import (
	"context"
	"flag"
	"fmt"
	"slices"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/rawqueue"
)

const exampleJobID = "19b7a3c55e1000001QX4ZLH2M7KPAn"

func steeringCommands() []command {
	const sparesPeriodic = "\n-all leaves out the runs of periodic jobs, unless they have failed.\n"
	return []command{
		changingJobs(admin.RunNow, rawqueue.IsWaiting, command{
			summary: "make waiting jobs due",
			about:   "A periodic job that is not due gets an extra run." + sparesPeriodic,
		}),
		changingJobs(admin.Cancel, 0, command{
			summary: "remove jobs in any state",
			about: "The handler of a running job is told to stop.\n" +
				"A periodic job only leaves out one period." + sparesPeriodic,
		}),
		changingJobs(admin.Retry, rawqueue.IsDead, command{
			summary: "make dead jobs due again",
			about:   "Each gets all its tries back. ",
		}),
		changingJobs(admin.Delete, rawqueue.IsDead, command{
			summary: "delete dead jobs",
			about:   "Jobs that wait or run stay as they are. ",
		}),
		changingQueue(admin.Pause, command{
			summary: "make the consumers of a queue take no more jobs",
			about:   "Running jobs go on, and programs can still add jobs.",
		}),
		changingQueue(admin.Resume, command{
			summary: "end the pause of a queue",
			about:   "Its consumers take jobs again.",
		}),
	}
}

func changingQueue(what admin.Action, cmd command) command {
	cmd.name, cmd.args, cmd.min, cmd.max = "jobs "+string(what), "QUEUE", 1, 1
	cmd.online, cmd.onKeys, cmd.examples = true, true, "kvctl "+cmd.name+" mails"
	cmd.setup = only(func(ctx context.Context, c *console, args []string) error {
		d, err := c.connectQueue(ctx, args)
		if err != nil {
			return err
		} else if err := d.needQueue(ctx, c); err != nil {
			return err
		}
		w := admin.Write{Action: what}
		w.Add(admin.Entry{Key: d.queue.Key(rawqueue.Paused)})
		_, err = d.write(ctx, w)
		return err
	})
	return cmd
}

// changingJobs completes a command that does something to the jobs in one state, or in any.
func changingJobs(what admin.Action, only rawqueue.State, cmd command) command {
	jobs := map[rawqueue.State]string{0: "job", rawqueue.IsWaiting: "waiting job",
		rawqueue.IsDead: "dead job"}[only]
	cmd.name, cmd.args = "jobs "+string(what), "QUEUE [ID...]"
	cmd.min, cmd.max = 1, admin.MaxEntries
	cmd.online, cmd.asks, cmd.onKeys = true, true, true
	cmd.about += "It prints their number.\n" + aboutShortIDs +
		"The exit status is 4 if an ID is not that of a " + jobs + "."
	cmd.examples = "kvctl " + cmd.name + " mails " + exampleJobID + "\n" +
		"kvctl " + cmd.name + " -all -contains timeout mails"
	cmd.setup = func(f *flag.FlagSet) action {
		all := f.Bool("all", false, "take each "+jobs+" of the queue that the other flags select")
		var jf jobFilter
		jf.define(f, only != rawqueue.IsDead)
		return func(ctx context.Context, c *console, args []string) error {
			switch {
			case *all == (len(args) > 1):
				return usagef("give either IDs or -all")
			case !*all && jf != jobFilter{}:
				return usagef("the flags that select jobs need -all")
			case only != 0 && jf.State != 0 && jf.State != only:
				return usagef("%s takes only a %s", cmd.name, jobs)
			case jf.State.IsFinished():
				return usagef("a job that is %v cannot be changed", jf.State)
			}
			d, err := c.connectQueue(ctx, args)
			if err != nil {
				return err
			} else if jf.State = max(jf.State, only); *all {
				return d.changeAllJobs(ctx, c, what, jf)
			}
			ids, err := d.fullIDs(ctx, args[1:], jf.Filter)
			if err != nil {
				return err
			}
			ids = distinct(ids)
			done, err := d.changeJobs(ctx, c, what, ids)
			if err == nil && done < len(ids) {
				return d.lacksJobs(ctx, c,
					fmt.Sprintf("IDs that no %s of %s has: %d", jobs, args[0], len(ids)-done))
			}
			return err
		}
	}
	return cmd
}

// changeAllJobs changes exactly the jobs whose number the operator has agreed to. A second scan
// would also find those that were put meanwhile, or that have failed again.
func (d queueClient) changeAllJobs(
	ctx context.Context, c *console, what admin.Action, jf jobFilter,
) error {
	var ids []string
	query := jf.query(d.queue)
	// Only its value tells whether a living job is a periodic run.
	query.KeysOnly = jf.contains == "" && !jf.Failing && jf.State == rawqueue.IsDead
	err := d.pages(ctx, "read", query, func(p admin.Page) error {
		for _, e := range p.List {
			if _, j, ok := jf.selects(e); ok && !j.IsRoutine() {
				ids = append(ids, j.ID())
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	jobs := "Jobs"
	if ids = distinct(ids); jf.State == rawqueue.IsDead {
		jobs = "Dead jobs"
	}
	if len(ids) == 0 {
		err = d.needQueue(ctx, c)
	} else {
		err = c.confirm(ctx, fmt.Sprintf("%s to %s: %d.", jobs, what, len(ids)))
	}
	if err == nil {
		_, err = d.changeJobs(ctx, c, what, ids)
	}
	return err
}

func distinct(ids []string) []string { return slices.Compact(slices.Sorted(slices.Values(ids))) }

// changeJobs changes the jobs with some IDs, and prints how many it has found.
func (d queueClient) changeJobs(
	ctx context.Context, c *console, what admin.Action, ids []string,
) (done int, err error) {
	for len(ids) > 0 && err == nil {
		w := admin.Write{Action: what}
		for full := false; len(ids) > 0 && !full; ids = ids[1:] {
			full = w.Add(admin.Entry{Key: d.queue.DeadKey(ids[0])})
		}
		var o admin.Outcome
		o, err = d.write(ctx, w)
		done += o.Done
	}
	if err != nil && done > 0 {
		err = fmt.Errorf("%w\nat least %d are done; repeat the command for the rest", err, done)
	} else if err == nil {
		_, err = fmt.Fprintln(c.out, done)
	}
	return done, err
}
