package jobs

import (
	"cmp"
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/rawqueue"
)

const exampleJobID = "19b7a3c55e1000001QX4ZLH2M7KPAn"

func RetryCommand() console.Command {
	return jobChangeCommand(jobChange{admin.Retry, "dead job", rawqueue.IsDead}, console.Command{
		Name: "jobs retry", Summary: "retry dead jobs",
		About: "Each gets all its attempts back. ",
	})
}

// SteeringCommands returns the commands that change jobs or queues, but for jobs retry.
func SteeringCommands() []console.Command {
	const sparesPeriodic = "\n-all leaves out the runs of periodic jobs, unless they have failed.\n"
	return []console.Command{
		jobChangeCommand(jobChange{admin.RunNow, "waiting job", rawqueue.IsWaiting},
			console.Command{
				Name: "jobs run", Summary: "run waiting jobs now",
				About: "A job that waits because no consumer knows one of its fields runs without that\n" +
					"field, unless you give -failing.\n" +
					"A periodic job that is not due gets an extra run." + sparesPeriodic,
			}),
		jobChangeCommand(jobChange{admin.Cancel, "job", 0}, console.Command{
			Name: "jobs cancel", Summary: "remove jobs in any state",
			About: "The handler of a running job is told to stop.\n" +
				"A periodic job only leaves out one period." + sparesPeriodic,
		}),
		jobChangeCommand(jobChange{admin.DeleteJob, "dead or finished job", rawqueue.IsDead},
			console.Command{
				Name: "jobs delete", Summary: "delete dead or finished jobs",
				About: "Jobs that wait or run stay as they are. -all takes only dead jobs, " +
					"unless\nyou give -state done or -state cancelled. ",
			}),
		queueChangeCommand(admin.Pause, console.Command{
			Summary: "stop the workers of a queue from taking jobs",
			About:   "Running jobs go on, and programs can still add jobs.",
		}),
		resumeCommand(),
	}
}

// queueChangeCommand completes a command that pauses or resumes a queue.
func queueChangeCommand(what admin.Action, cmd console.Command) console.Command {
	cmd.Name = "jobs " + string(what)
	cmd.Args = "QUEUE"
	cmd.Min = 1
	cmd.Max = 1
	cmd.Online = true
	cmd.OnKeys = true
	cmd.Examples = "kvctl " + cmd.Name + " mails"
	cmd.Setup = console.NoFlags(func(ctx context.Context, c *console.Console, args []string) error {
		d, err := connectQueue(ctx, c, args)
		if err != nil {
			return err
		}
		if err := d.needQueue(ctx, c); err != nil {
			return err
		}
		w := admin.Write{Action: what}
		w.Add(admin.Entry{Key: d.queue.Key(rawqueue.Paused)})
		_, err = d.Write(ctx, w)
		return err
	})
	return cmd
}

// jobChange is what a command does to jobs.
type jobChange struct {
	action admin.Action
	takes  string // which jobs, in words
	// state is that of the jobs that -all takes without -state. 0 is any that has not finished.
	state rawqueue.State
}

// allows reports whether the change fits the jobs in a state.
func (ch jobChange) allows(s rawqueue.State) bool {
	if s.IsFinished() {
		return ch.action == admin.DeleteJob
	}
	return ch.state == 0 || s == ch.state
}

// jobChangeCommand completes a command that does something to jobs.
func jobChangeCommand(ch jobChange, cmd console.Command) console.Command {
	cmd.Args = "QUEUE [ID...]"
	cmd.Min = 1
	cmd.Max = admin.MaxEntries
	cmd.Online = true
	cmd.Asks = true
	cmd.OnKeys = true
	cmd.About += "It prints their number.\n" + aboutShortIDs +
		"The exit status is 4 if an ID is not that of a " + ch.takes + ".\n\n" +
		"With -all, a job must fit each flag. kvctl counts the jobs, and asks. It then\n" +
		"changes only those, and skips each that has left the selection since."
	cmd.Examples = "kvctl " + cmd.Name + " mails " + exampleJobID + "\n" +
		"kvctl " + cmd.Name + " -all -contains timeout mails"
	cmd.Setup = func(f *flag.FlagSet) console.Action {
		all := f.Bool("all", false, "take each job of the queue that the other flags select")
		var jf rawqueue.Filter
		defineJobFilter(f, &jf, ch.action != admin.Retry)
		return func(ctx context.Context, c *console.Console, args []string) error {
			switch {
			case *all == (len(args) > 1):
				return console.Usagef("give either IDs or -all")
			case !*all && jf != rawqueue.Filter{}:
				return console.Usagef("the flags that select jobs need -all")
			case jf.State.IsFinished() && !ch.allows(jf.State):
				return console.Usagef("a job that is %v cannot be changed, only deleted", jf.State)
			case jf.State != 0 && !ch.allows(jf.State):
				return console.Usagef("%s takes only a %s", cmd.Name, ch.takes)
			}
			d, err := connectQueue(ctx, c, args)
			if err != nil {
				return err
			}
			jf.State = cmp.Or(jf.State, ch.state)
			jf.Alive = jf.Failing
			if *all {
				return d.changeAllJobs(ctx, c, ch, strings.TrimPrefix(cmd.Name, "jobs "), jf)
			}
			if ch.action == admin.DeleteJob {
				jf = rawqueue.Filter{Finished: true}
			}
			ids, err := d.fullIDs(ctx, args[1:], jf)
			if err != nil {
				return err
			}
			ids = distinct(ids)
			done, err := d.changeJobs(ctx, c, ch.action, jf, ids)
			if err != nil {
				return err
			}
			if done < len(ids) {
				return d.lacksJobs(ctx, c,
					fmt.Sprintf("IDs that no %s of %s has: %d", ch.takes, args[0], len(ids)-done))
			}
			return nil
		}
	}
	return cmd
}

// changeAllJobs changes no other jobs than those whose number the operator has agreed to. A second
// scan would also find those that were put meanwhile, or that have failed again.
func (d queueClient) changeAllJobs(
	ctx context.Context, c *console.Console, ch jobChange, verb string, jf rawqueue.Filter,
) error {
	if _, err := rawqueue.ParseFilter(jf.Query()); err != nil {
		return console.Usagef("%v", err)
	}
	var ids []string
	selection := d.queue.Select(jf)
	query := jobsQuery(d.queue, jf)
	// Only its value tells whether a living job is a periodic run.
	query.KeysOnly = jf.Text+jf.ErrorGroup == "" && !jf.Failing && jf.State >= rawqueue.IsDead
	err := d.Pages(ctx, "read", query, func(p admin.Page) error {
		for _, e := range p.List {
			_, j := Decode(e)
			if selection.Match(j) != rawqueue.NoMatch && !j.IsRoutine() {
				ids = append(ids, j.ID())
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	ids = distinct(ids)
	jobs := "Jobs"
	state := jf.State.String()
	if jf.State >= rawqueue.IsDead {
		jobs = strings.ToUpper(state[:1]) + state[1:] + " jobs"
	}
	if len(ids) == 0 {
		err = d.needQueue(ctx, c)
	} else {
		err = c.Confirm(ctx, fmt.Sprintf("%s to %s: %d.", jobs, verb, len(ids)))
	}
	if err != nil {
		return err
	}
	done, err := d.changeJobs(ctx, c, ch.action, jf, ids)
	if err != nil {
		return err
	}
	if done < len(ids) {
		c.Complain(fmt.Sprintf("jobs that have changed meanwhile, and were left alone: %d",
			len(ids)-done))
	} else if ch.action == admin.DeleteJob && jf.State == rawqueue.IsDead && jf.Text != "" {
		c.Complain("finished jobs stay; to delete those, add -state done or -state cancelled")
	}
	return nil
}

func distinct(ids []string) []string { return slices.Compact(slices.Sorted(slices.Values(ids))) }

// changeJobs changes the jobs with some IDs that still meet a filter, and prints their number.
func (d queueClient) changeJobs(
	ctx context.Context, c *console.Console, what admin.Action, jf rawqueue.Filter, ids []string,
) (int, error) {
	done := 0
	for len(ids) > 0 {
		w := admin.Write{Action: what}
		for full := false; len(ids) > 0 && !full; ids = ids[1:] {
			full = w.Add(admin.Entry{Key: d.queue.DeadKey(ids[0])})
		}
		order := jf.Query()
		order.Set(admin.OrderName, rand.Text())
		w.List[0].Value = []byte(order.Encode())
		o, err := d.WriteWithRetry(ctx, c, w)
		done += o.Done
		if err != nil && done > 0 {
			return done, fmt.Errorf("%w\nat least %d are done; repeat the command for the rest",
				err, done)
		}
		if err != nil {
			return done, err
		}
	}
	_, err := fmt.Fprintln(c.Out, done)
	return done, err
}
