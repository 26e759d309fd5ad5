package kvctl

import (
	"cmp"
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/rawqueue"
)

const exampleJobID = "19b7a3c55e1000001QX4ZLH2M7KPAn"

func retryCommand() command {
	return jobChangeCommand(jobChange{admin.Retry, "dead job", rawqueue.IsDead}, command{
		name: "jobs retry", summary: "retry dead jobs",
		about: "Each gets all its attempts back. ",
	})
}

// steeringCommands returns the commands that change jobs or queues, but for jobs retry.
func steeringCommands() []command {
	const sparesPeriodic = "\n-all leaves out the runs of periodic jobs, unless they have failed.\n"
	return []command{
		jobChangeCommand(jobChange{admin.RunNow, "waiting job", rawqueue.IsWaiting}, command{
			name: "jobs run", summary: "run waiting jobs now",
			about: "A periodic job that is not due gets an extra run." + sparesPeriodic,
		}),
		jobChangeCommand(jobChange{admin.Cancel, "job", 0}, command{
			name: "jobs cancel", summary: "remove jobs in any state",
			about: "The handler of a running job is told to stop.\n" +
				"A periodic job only leaves out one period." + sparesPeriodic,
		}),
		jobChangeCommand(jobChange{admin.DeleteJob, "dead or finished job", rawqueue.IsDead},
			command{
				name: "jobs delete", summary: "delete dead or finished jobs",
				about: "Jobs that wait or run stay as they are. -all takes only dead jobs, unless\n" +
					"you give -state done or -state cancelled. ",
			}),
		queueChangeCommand(admin.Pause, command{
			summary: "stop the workers of a queue from taking jobs",
			about:   "Running jobs go on, and programs can still add jobs.",
		}),
		queueChangeCommand(admin.Resume, command{
			summary: "end the pause of a queue",
			about:   "Its workers take jobs again.",
		}),
	}
}

// queueChangeCommand completes a command that pauses or resumes a queue.
func queueChangeCommand(what admin.Action, cmd command) command {
	cmd.name = "jobs " + string(what)
	cmd.args = "QUEUE"
	cmd.min = 1
	cmd.max = 1
	cmd.online = true
	cmd.onKeys = true
	cmd.examples = "kvctl " + cmd.name + " mails"
	cmd.setup = noFlags(func(ctx context.Context, c *console, args []string) error {
		d, err := connectQueue(ctx, c, args)
		if err != nil {
			return err
		}
		if err := d.needQueue(ctx, c); err != nil {
			return err
		}
		w := admin.Write{Action: what}
		w.Add(admin.Entry{Key: d.queue.Key(rawqueue.Paused)})
		_, err = d.write(ctx, w)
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
func jobChangeCommand(ch jobChange, cmd command) command {
	cmd.args = "QUEUE [ID...]"
	cmd.min = 1
	cmd.max = admin.MaxEntries
	cmd.online = true
	cmd.asks = true
	cmd.onKeys = true
	cmd.about += "It prints their number.\n" + aboutShortIDs +
		"The exit status is 4 if an ID is not that of a " + ch.takes + ".\n\n" +
		"With -all, a job must fit each flag. kvctl counts the jobs, and asks. It then\n" +
		"changes only those, and skips each that has left the selection since."
	cmd.examples = "kvctl " + cmd.name + " mails " + exampleJobID + "\n" +
		"kvctl " + cmd.name + " -all -contains timeout mails"
	cmd.setup = func(f *flag.FlagSet) action {
		all := f.Bool("all", false, "take each job of the queue that the other flags select")
		var jf rawqueue.Filter
		defineJobFilter(f, &jf, ch.action != admin.Retry)
		return func(ctx context.Context, c *console, args []string) error {
			switch {
			case *all == (len(args) > 1):
				return usagef("give either IDs or -all")
			case !*all && jf != rawqueue.Filter{}:
				return usagef("the flags that select jobs need -all")
			case jf.State.IsFinished() && !ch.allows(jf.State):
				return usagef("a job that is %v cannot be changed, only deleted", jf.State)
			case jf.State != 0 && !ch.allows(jf.State):
				return usagef("%s takes only a %s", cmd.name, ch.takes)
			}
			d, err := connectQueue(ctx, c, args)
			if err != nil {
				return err
			}
			jf.State = cmp.Or(jf.State, ch.state)
			jf.Alive = jf.Failing
			if *all {
				return d.changeAllJobs(ctx, c, ch, strings.TrimPrefix(cmd.name, "jobs "), jf)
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
	ctx context.Context, c *console, ch jobChange, verb string, jf rawqueue.Filter,
) error {
	if _, err := rawqueue.ParseFilter(jf.Query()); err != nil {
		return usagef("%v", err)
	}
	var ids []string
	selection := d.queue.Select(jf)
	query := jobsQuery(d.queue, jf)
	// Only its value tells whether a living job is a periodic run.
	query.KeysOnly = jf.Text+jf.ErrorGroup == "" && !jf.Failing && jf.State >= rawqueue.IsDead
	err := d.pages(ctx, "read", query, func(p admin.Page) error {
		for _, e := range p.List {
			_, j := jobIn(e)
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
		err = c.confirm(ctx, fmt.Sprintf("%s to %s: %d.", jobs, verb, len(ids)))
	}
	if err != nil {
		return err
	}
	done, err := d.changeJobs(ctx, c, ch.action, jf, ids)
	if err != nil {
		return err
	}
	if done < len(ids) {
		c.complain(fmt.Sprintf("jobs that have changed meanwhile, and were left alone: %d",
			len(ids)-done))
	} else if ch.action == admin.DeleteJob && jf.State == rawqueue.IsDead && jf.Text != "" {
		c.complain("finished jobs stay; to delete those, add -state done or -state cancelled")
	}
	return nil
}

func distinct(ids []string) []string { return slices.Compact(slices.Sorted(slices.Values(ids))) }

// changeJobs changes the jobs with some IDs that still meet a filter, and prints their number.
func (d queueClient) changeJobs(
	ctx context.Context, c *console, what admin.Action, jf rawqueue.Filter, ids []string,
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
		o, err := d.writeWithRetry(ctx, c, w)
		done += o.Done
		if err != nil && done > 0 {
			return done, fmt.Errorf("%w\nat least %d are done; repeat the command for the rest",
				err, done)
		}
		if err != nil {
			return done, err
		}
	}
	_, err := fmt.Fprintln(c.out, done)
	return done, err
}
