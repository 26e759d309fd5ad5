package kvctl

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/source"
	"github.com/hessonite/kv/internal/rawqueue"
)

// This file has the commands that look at queues. data_jobs_write.go has those that change them.

func jobCommands() []command {
	return append([]command{queuesCommand(), jobsCommand(), listJobsCommand(), showJobCommand()},
		steeringCommands()...)
}

// queueIn returns the queue that the first argument names. Without one, it stands for all queues.
func queueIn(args []string) (rawqueue.Queue, error) {
	if len(args) == 0 {
		return rawqueue.Root + "*/", nil
	} else if !rawqueue.IsName(args[0]) {
		return "", usagef("%.100q is no name of a queue", args[0])
	}
	return rawqueue.Named(args[0]), nil
}

// connectQueue connects to the cluster for a command on the queue that the first argument names.
func (c *console) connectQueue(ctx context.Context, args []string) (d queueClient, err error) {
	if d.queue, err = queueIn(args); err == nil {
		d.dataClient, err = c.connectData(ctx)
	}
	return d, err
}

// queueClient reads and steers one queue.
type queueClient struct {
	*dataClient
	queue rawqueue.Queue
}

// countKeys counts the keys with a prefix, up to limit.
func (d *dataClient) countKeys(ctx context.Context, prefix []byte, limit int) (n int, err error) {
	q := admin.Query{Prefixes: []admin.KeyPrefix{prefix}, Count: true, Limit: limit}
	err = d.pages(ctx, "read", q, func(p admin.Page) error { n += p.Count; return nil })
	return n, err
}

// needQueue fails if the queue has no keys, because its name is most likely a slip.
func (d queueClient) needQueue(ctx context.Context, c *console) error {
	if n, err := d.countKeys(ctx, d.queue.Key(""), 1); err != nil || n > 0 {
		return err
	}
	c.complain("there is no queue " + d.queue.Name() + ", or it is empty and has no consumer; " +
		"`kvctl queues` lists them")
	return exitLacking
}

// lacksJobs says that jobs were not found, unless the whole queue is missing.
func (d queueClient) lacksJobs(ctx context.Context, c *console, complaint string) error {
	if err := d.needQueue(ctx, c); err != nil {
		return err
	}
	c.complain(complaint)
	return exitLacking
}

const jobStates = "waiting, running, dead, done or cancelled"

const aboutShortIDs = "An ID may be the short one that the page of jobs shows.\n"

// fullIDs replaces the short IDs among some, for which it reads the keys of all jobs of a filter.
// One that no job has stays as it is.
func (d queueClient) fullIDs(
	ctx context.Context, ids []string, f rawqueue.Filter,
) ([]string, error) {
	full := map[string]string{}
	for _, id := range ids {
		if rawqueue.IsShortID(id) {
			full[id] = ""
		}
	}
	if len(full) == 0 {
		return ids, nil
	}
	query := jobFilter{Filter: f}.query(d.queue)
	query.KeysOnly = true
	err := d.pages(ctx, "read", query, func(p admin.Page) error {
		for _, e := range p.List {
			_, qkey := rawqueue.Locate(e.Key)
			id := rawqueue.IDOf(qkey)
			if other, wanted := full[rawqueue.ShortID(id)]; other != "" && other != id {
				return fmt.Errorf("%q and %q have the same short ID; give the whole one", other, id)
			} else if wanted {
				full[rawqueue.ShortID(id)] = id
			}
		}
		return nil
	})
	ids = slices.Clone(ids)
	for i, id := range ids {
		ids[i] = cmp.Or(full[id], id)
	}
	return ids, err
}

// jobFilter has the flags that select jobs.
type jobFilter struct {
	rawqueue.Filter
	contains, lane string
}

func (jf *jobFilter) define(f *flag.FlagSet, states bool) {
	// An empty text, from a variable that was not set, must not select all jobs.
	f.Func("contains", "only jobs with `TEXT` in their value or last error", nonEmpty(&jf.contains))
	f.Func("lane", "only the jobs of the lane with that `NAME`", nonEmpty(&jf.lane))
	if !states {
		return
	}
	f.BoolVar(&jf.Failing, "failing", false, "only living jobs that have had a failed try")
	f.Func("state", "only jobs in a `STATE`: "+jobStates, func(s string) error {
		for jf.State = rawqueue.IsWaiting; jf.State <= rawqueue.IsCancelled; jf.State++ {
			if jf.State.String() == s {
				return nil
			}
		}
		return errors.New("it is not " + jobStates)
	})
}

// query asks for all jobs that the filter may select.
func (jf jobFilter) query(q rawqueue.Queue) (query admin.Query) {
	for _, kind := range jf.Kinds() {
		if jf.lane == "" || rawqueue.MayHaveLanes(kind) {
			query.Prefixes = append(query.Prefixes, q.Key(kind))
		}
	}
	return query
}

// selects decodes an entry of that query, and reports whether the filter selects the job.
func (jf jobFilter) selects(e admin.Entry) (rawqueue.Queue, rawqueue.Job, bool) {
	q, qkey := rawqueue.Locate(e.Key)
	j := rawqueue.JobAt(qkey, e.Value)
	return q, j, j.State() != 0 && jf.Accepts(j) &&
		!(jf.Failing && jf.State == 0 && j.State() == rawqueue.IsDead) &&
		(jf.lane == "" || jf.lane == j.Lane().Text()) && j.Contains(jf.contains)
}

func jobsCommand() command {
	return listingJobs(rawqueue.IsDead, command{
		name: "jobs", summary: "list the dead jobs of a queue, or of all",
		about: `It prints a line for each job of package kvqueue that has used up its tries: the
queue, the ID, when it died, its tries, the last error, and its value.` + aboutOrigins,
		examples: "kvctl jobs\nkvctl jobs -limit 10 mails",
	})
}

func listJobsCommand() command {
	return listingJobs(0, command{
		name: "jobs list", summary: "list the jobs of a queue, or of all",
		about: `It prints a line for each job: the queue, the ID, its lane, its state, when it
is due, has died or has finished, its failed tries, the last error, and its
value. Done and cancelled jobs come last, if the option KeepDone keeps them.` + aboutOrigins,
		examples: "kvctl jobs list -failing\nkvctl jobs list -state waiting -limit 10 mails\n" +
			"kvctl jobs list -contains ann@example.com mails",
	})
}

var errEnoughJobs = errors.New("the limit is reached")

// listingJobs completes a command that lists the jobs in one state, or in any.
func listingJobs(only rawqueue.State, cmd command) command {
	cmd.args, cmd.max, cmd.online, cmd.asks = "[QUEUE]", 1, true, true
	cmd.setup = func(f *flag.FlagSet) action {
		var o origin
		o.define(f)
		jf := jobFilter{Filter: rawqueue.Filter{State: only}}
		jf.define(f, only == 0)
		limit := f.Uint("limit", 0, "stop after `N` jobs")
		return func(ctx context.Context, c *console, args []string) error {
			queue, err := queueIn(args)
			if err != nil {
				return err
			}
			jf.Finished = !jf.Failing
			out, found := bufio.NewWriter(c.out), uint(0)
			err = o.read(ctx, c, jf.query(queue), func(p admin.Page) error {
				for _, e := range p.List {
					if q, j, ok := jf.selects(e); ok {
						printJob(out, q, j, only == 0)
						if found++; found == *limit {
							return cmp.Or(out.Flush(), errEnoughJobs)
						}
					}
				}
				return out.Flush()
			})
			if errors.Is(err, errEnoughJobs) {
				return nil
			} else if err != nil || found > 0 || o.dir+o.backup != "" {
				return err
			}
			return explainNoJobs(ctx, c, args, only == rawqueue.IsDead)
		}
	}
	return cmd
}

// explainNoJobs keeps an empty list from looking as if all were well.
func explainNoJobs(ctx context.Context, c *console, args []string, onlyDead bool) error {
	d, err := c.connectQueue(ctx, args)
	if err == nil && len(args) > 0 {
		err = d.needQueue(ctx, c)
	}
	if err != nil || !onlyDead {
		return err
	}
	failing, err := d.countKeys(ctx, d.queue.FailingPrefix(), 1)
	if failing > 0 {
		c.complain("no such job is dead, but some are failing; see `kvctl jobs list -failing`")
	}
	return err
}

// timeOf returns when a job is due, has died or has finished.
func timeOf(j rawqueue.Job) string {
	if j.State() == rawqueue.IsRunning {
		return "-"
	}
	return source.FormatTime(j.Time().UnixMilli())
}

func printJob(out *bufio.Writer, q rawqueue.Queue, j rawqueue.Job, withState bool) {
	show := notation{}.show
	if fmt.Fprintf(out, "%s\t%s\t", q.Name(), show([]byte(j.ID()))); withState {
		fmt.Fprintf(out, "%s\t%v\t", show([]byte(cmp.Or(j.Lane().Text(), "-"))), j.State())
	}
	fmt.Fprintf(out, "%s\t%d\t%s\t%s\n", timeOf(j), j.Failed, show([]byte(j.Error)), show(j.Data))
}

func showJobCommand() command {
	return command{
		name: "jobs show", args: "QUEUE ID", min: 2, max: 2, online: true,
		summary: "show one job",
		about: aboutShortIDs + "The exit status is 4 if no job has the ID, as after the job is\n" +
			"done, unless the option KeepDone keeps it.",
		examples: "kvctl jobs show mails " + exampleJobID,
		setup: only(func(ctx context.Context, c *console, args []string) error {
			d, err := c.connectQueue(ctx, args)
			if err != nil {
				return err
			}
			ids, err := d.fullIDs(ctx, args[1:], rawqueue.Filter{Finished: true})
			if err != nil {
				return err
			}
			var j rawqueue.Job
			query := admin.Query{Key: d.queue.DeadKey(ids[0])}
			err = d.pages(ctx, "job", query, func(p admin.Page) error {
				for _, e := range p.List {
					_, j, _ = jobFilter{}.selects(e)
				}
				return nil
			})
			if err == nil && j.State() == 0 {
				return d.lacksJobs(ctx, c, "no job of "+args[0]+" has that ID; it may be done")
			} else if err == nil {
				_, err = fmt.Fprint(c.out, jobText(j))
			}
			return err
		}),
	}
}

// jobText returns a line for each thing that is known of a job.
func jobText(j rawqueue.Job) string {
	var text strings.Builder
	line := func(name, value string) {
		if value != "" {
			fmt.Fprintf(&text, "%-14s%s\n", name, notation{}.show([]byte(value)))
		}
	}
	line("id", j.ID())
	line("state", j.State().String())
	for i, t := range []time.Time{j.Created, j.Due(), j.Started, j.Died, j.Finished} {
		if !t.IsZero() {
			line([]string{"created", "due", "started", "died", "finished"}[i],
				source.FormatTime(t.UnixMilli()))
		}
	}
	line("failed tries", strconv.Itoa(j.Failed))
	line("lost leases", strconv.Itoa(j.Lost))
	line("lane", j.Lane().Text())
	line("unique", j.UniqueKey())
	line("coalesce", j.CoalesceKey())
	if line("schedule", j.Schedule.Text()); j.Schedule != "" {
		line("period", source.FormatTime(j.Period.UnixMilli()))
	}
	line("trace", j.Trace)
	line("error", j.Error)
	line("value", string(j.Data))
	return text.String()
}

func queuesCommand() command {
	return command{
		name: "queues", online: true, summary: "show the figures of all job queues",
		about: `A failing job waits or runs, and has had a failed try. An overdue job runs
past the queue's Timeout. OLDEST is how long the oldest due job has waited.
Counts stop at 100,000.`,
		examples: "kvctl queues\nkvctl queues -json",
		setup: func(f *flag.FlagSet) action {
			asJSON := f.Bool("json", false, "print JSON")
			return func(ctx context.Context, c *console, _ []string) error {
				d, err := c.connectData(ctx)
				if err != nil {
					return err
				}
				var all []admin.QueueReport
				if err := d.get(ctx, d.addr, "queues", &all); err != nil {
					return err
				} else if *asJSON {
					return json.NewEncoder(c.out).Encode(all)
				} else if len(all) == 0 {
					c.complain("there is no queue")
					return nil
				}
				_, err = fmt.Fprint(c.out, queuesText(all))
				return err
			}
		},
	}
}

func queuesText(all []admin.QueueReport) string {
	rows := [][]string{strings.Fields("QUEUE DUE OLDEST SCHEDULED RUNNING FAILING OVERDUE DEAD " +
		"CONSUMERS")}
	count := func(n int) string {
		if n >= rawqueue.MaxCount {
			return strconv.Itoa(n) + "+"
		}
		return strconv.Itoa(n)
	}
	notes := ""
	for _, q := range all {
		var lanes []string
		for _, l := range q.LongestLanes {
			lanes = append(lanes, fmt.Sprintf("%s (%s)", notation{}.show([]byte(l.Name)),
				count(l.Due)))
		}
		if len(lanes) > 0 {
			notes += fmt.Sprintf("\nLanes of %s with the most due jobs: %s\n", plain(q.Name),
				strings.Join(lanes, ", "))
		}
		if q.Paused {
			q.Name += " (paused)"
		}
		rows = append(rows, []string{q.Name, count(q.Due),
			(time.Duration(q.OldestDueSeconds) * time.Second).String(), count(q.Scheduled),
			count(q.Running), count(q.Failing), count(q.Overdue), count(q.Dead),
			count(q.Consumers)})
	}
	return strings.Join(statusTable(rows), "") + notes
}
