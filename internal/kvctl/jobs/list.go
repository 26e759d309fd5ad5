package jobs

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/internal/kvctl/source"
	"github.com/hessonite/kv/internal/rawqueue"
)

// This file has the commands that look at jobs. change.go has those that change them.

// queueIn returns the queue that the first argument names. Without one, it stands for all queues.
func queueIn(args []string) (rawqueue.Queue, error) {
	if len(args) == 0 {
		return rawqueue.Root + "*/", nil
	}
	if !rawqueue.IsName(args[0]) {
		return "", console.Usagef("%.100q is no name of a queue", args[0])
	}
	return rawqueue.Named(args[0]), nil
}

// connectQueue connects to the cluster for a command on the queue that the first argument names.
func connectQueue(ctx context.Context, c *console.Console, args []string) (queueClient, error) {
	queue, err := queueIn(args)
	if err != nil {
		return queueClient{}, err
	}
	d, err := client.ConnectData(ctx, c)
	return queueClient{Data: d, queue: queue}, err
}

// queueClient reads and steers one queue.
type queueClient struct {
	*client.Data
	queue rawqueue.Queue
}

// countKeys counts the keys with a prefix, up to limit.
func (d queueClient) countKeys(ctx context.Context, prefix []byte, limit int) (n int, err error) {
	q := admin.Query{Prefixes: []admin.KeyPrefix{prefix}, Count: true, Limit: limit}
	err = d.Pages(ctx, "read", q, func(p admin.Page) error {
		n += p.Count
		return nil
	})
	return n, err
}

// needQueue fails if the queue has no keys, because its name is most likely a slip.
func (d queueClient) needQueue(ctx context.Context, c *console.Console) error {
	n, err := d.countKeys(ctx, d.queue.Key(""), 1)
	if err != nil {
		return err
	}
	if n > 0 {
		return nil
	}
	c.Complain("there is no queue " + d.queue.Name() + ", or it is empty and has no consumer; " +
		"`kvctl queues` lists them")
	return console.ExitLacking
}

// lacksJobs says that jobs were not found, unless the whole queue is missing.
func (d queueClient) lacksJobs(ctx context.Context, c *console.Console, complaint string) error {
	if err := d.needQueue(ctx, c); err != nil {
		return err
	}
	c.Complain(complaint)
	return console.ExitLacking
}

const jobStates = "waiting, running, dead, done or cancelled"

const aboutShortIDs = "An ID may be the short one that the jobs dashboard shows.\n"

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
	query := jobsQuery(d.queue, f)
	query.KeysOnly = true
	err := d.Pages(ctx, "read", query, func(p admin.Page) error {
		for _, e := range p.List {
			_, qkey := rawqueue.Locate(e.Key)
			id := rawqueue.IDOf(qkey)
			other, wanted := full[rawqueue.ShortID(id)]
			if other != "" && other != id {
				return fmt.Errorf("%q and %q have the same short ID; give the whole one", other, id)
			}
			if wanted {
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

// defineJobFilter defines the flags that select jobs.
func defineJobFilter(f *flag.FlagSet, jf *rawqueue.Filter, states bool) {
	// An empty text, from a variable that was not set, must not select all jobs.
	text := func(mode rawqueue.TextMode) func(string) error {
		return func(s string) error {
			if jf.Text != "" && jf.TextMode != mode {
				return errors.New("give only one of -contains and -exact")
			}
			jf.TextMode = mode
			return console.NonEmpty(&jf.Text)(s)
		}
	}
	f.Func("contains", "only jobs with `TEXT` in their value or last error",
		text(rawqueue.Literally))
	f.Func("exact", "only exact matches of `TEXT`: ann@x.org, but not joann@x.org",
		text(rawqueue.Exactly))
	f.Func("lane", "only the jobs of the lane with that `NAME`", console.NonEmpty(&jf.LaneName))
	f.Func("error", "only jobs of the error `GROUP` that jobs show prints", func(s string) error {
		if !rawqueue.IsErrorGroup(s) {
			return errors.New("it is not the ID of a group; for a text, give -contains")
		}
		jf.ErrorGroup = s
		return nil
	})
	if !states {
		return
	}
	f.Func("state", "only jobs in a `STATE`: "+jobStates, func(s string) error {
		jf.State = rawqueue.StateNamed(s)
		if jf.State == 0 {
			return errors.New("it is not " + jobStates)
		}
		return nil
	})
	f.BoolVar(&jf.Failing, "failing", false, "only waiting and running jobs with a failed attempt")
}

// jobsQuery asks for all jobs that a filter may select.
func jobsQuery(q rawqueue.Queue, f rawqueue.Filter) (query admin.Query) {
	for _, kind := range f.Kinds() {
		query.Prefixes = append(query.Prefixes, q.Key(kind))
	}
	return query
}

// Decode decodes an entry that holds a job.
func Decode(e admin.Entry) (rawqueue.Queue, rawqueue.Job) {
	q, qkey := rawqueue.Locate(e.Key)
	return q, rawqueue.JobAt(qkey, e.Value)
}

func DeadCommand() console.Command {
	return jobListCommand(rawqueue.IsDead, console.Command{
		Name: "jobs", Summary: "list the dead letters of a queue, or of all",
		About: `It prints a line for each dead job, which has used up its attempts: the queue,
the ID, when it died, its attempts, the last error, and its value.` + data.AboutOrigins,
		Examples: "kvctl jobs\nkvctl jobs -limit 10 mails",
	})
}

func ListCommand() console.Command {
	return jobListCommand(0, console.Command{
		Name: "jobs list", Summary: "list the jobs of a queue, or of all",
		About: `It prints a line for each job: the queue, the ID, its lane, its state, when it
is due, has died or has finished, its failed attempts, the last error, and its
value. Cancelled and done jobs come last, each with the newest first, if the
option KeepDone keeps them.` + data.AboutOrigins,
		Examples: "kvctl jobs list -failing\nkvctl jobs list -state waiting -limit 10 mails\n" +
			"kvctl jobs list -contains ann@example.com mails",
	})
}

var errEnoughJobs = errors.New("the limit is reached")

// jobListCommand completes a command that lists the jobs in one state, or in any.
func jobListCommand(only rawqueue.State, cmd console.Command) console.Command {
	cmd.Args = "[QUEUE]"
	cmd.Max = 1
	cmd.Online = true
	cmd.Asks = true
	cmd.Setup = func(f *flag.FlagSet) console.Action {
		var o data.Origin
		o.Define(f)
		jf := rawqueue.Filter{State: only}
		defineJobFilter(f, &jf, only == 0)
		limit := f.Uint("limit", 0, "stop after `N` jobs")
		return func(ctx context.Context, c *console.Console, args []string) error {
			queue, err := queueIn(args)
			if err != nil {
				return err
			}
			jf.Finished = !jf.Failing
			jf.Alive = jf.Failing
			selection := queue.Select(jf)
			lines := jobLines{out: bufio.NewWriter(c.Out), limit: int(min(*limit, math.MaxInt))}
			err = o.Read(ctx, c, jobsQuery(queue, jf), func(p admin.Page) error {
				for _, e := range p.List {
					q, j := Decode(e)
					if selection.Match(j) != rawqueue.NoMatch {
						lines.add(q, j, jobLine(q, j, only == 0))
					}
					if lines.isFull() {
						return errEnoughJobs
					}
				}
				return lines.out.Flush()
			})
			if err != nil && !errors.Is(err, errEnoughJobs) {
				return err
			}
			if err := lines.end(); err != nil {
				return err
			}
			if lines.printed > 0 || o.ReadsFiles(ctx, c) {
				return nil
			}
			return explainNoJobs(ctx, c, args, only == rawqueue.IsDead)
		}
	}
	return cmd
}

// jobLines prints the lines of jobs, which come in the order of their keys, in the order of
// rawqueue.Queue.List. For that it holds back those of a kind that is listed backwards.
type jobLines struct {
	out            *bufio.Writer
	limit, printed int // a limit of 0 is none
	held           []string
	heldKind       string
}

// add prints the line of a job, or holds it back.
func (l *jobLines) add(q rawqueue.Queue, j rawqueue.Job, line string) {
	kind := ""
	if rawqueue.IsListedBackwards(j.QueueKey) {
		kind = q.Name() + " " + j.State().String()
	}
	if kind == "" || kind != l.heldKind {
		l.release()
	}
	l.held = append(l.held, line)
	l.heldKind = kind
	if kind == "" {
		l.release()
	} else if l.limit > 0 && len(l.held) > l.limit {
		l.held = l.held[1:]
	}
}

// release prints the lines that were held back, the last one first.
func (l *jobLines) release() {
	for _, line := range slices.Backward(l.held) {
		if !l.isFull() {
			_, _ = l.out.WriteString(line) // Flush returns the error
			l.printed++
		}
	}
	l.held = l.held[:0]
}

func (l *jobLines) isFull() bool { return l.limit > 0 && l.printed == l.limit }

func (l *jobLines) end() error {
	l.release()
	return l.out.Flush()
}

// explainNoJobs keeps an empty list from looking as if all were well.
func explainNoJobs(ctx context.Context, c *console.Console, args []string, onlyDead bool) error {
	d, err := connectQueue(ctx, c, args)
	if err != nil {
		return err
	}
	if len(args) > 0 {
		if err := d.needQueue(ctx, c); err != nil {
			return err
		}
	}
	if !onlyDead {
		return nil
	}
	failing, err := d.countKeys(ctx, d.queue.FailingPrefix(), 1)
	if failing > 0 {
		c.Complain("no such job is dead, but some are failing; see `kvctl jobs list -failing`")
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

func jobLine(q rawqueue.Queue, j rawqueue.Job, withState bool) string {
	show := data.Notation{}.Show
	line := fmt.Sprintf("%s\t%s\t", q.Name(), show([]byte(j.ID())))
	if withState {
		line += fmt.Sprintf("%s\t%v\t", show([]byte(cmp.Or(j.Lane().Name(), "-"))), j.State())
	}
	return line + fmt.Sprintf("%s\t%d\t%s\t%s\n", timeOf(j), j.AllFailed(), show([]byte(j.Error)),
		show(j.Data))
}

func ShowCommand() console.Command {
	return console.Command{
		Name: "jobs show", Args: "QUEUE ID", Min: 2, Max: 2, Online: true,
		Summary: "show one job",
		About: aboutShortIDs + "The exit status is 4 if no job has the ID, as after the job is\n" +
			"done, unless the option KeepDone keeps it.",
		Examples: "kvctl jobs show mails " + exampleJobID,
		Setup: console.NoFlags(func(ctx context.Context, c *console.Console, args []string) error {
			d, err := connectQueue(ctx, c, args)
			if err != nil {
				return err
			}
			ids, err := d.fullIDs(ctx, args[1:], rawqueue.Filter{Finished: true})
			if err != nil {
				return err
			}
			var j rawqueue.Job
			query := admin.Query{Key: d.queue.DeadKey(ids[0])}
			err = d.Pages(ctx, "job", query, func(p admin.Page) error {
				for _, e := range p.List {
					_, j = Decode(e)
				}
				return nil
			})
			if err != nil {
				return err
			}
			if j.State() == 0 {
				return d.lacksJobs(ctx, c, "no job of "+args[0]+" has that ID; it may be done")
			}
			_, err = fmt.Fprint(c.Out, jobText(j))
			return err
		}),
	}
}

// jobText returns a line for each thing that is known of a job.
func jobText(j rawqueue.Job) string {
	var text strings.Builder
	line := func(name, value string) {
		if value != "" {
			fmt.Fprintf(&text, "%-17s%s\n", name, data.Notation{}.Show([]byte(value)))
		}
	}
	line("id", j.ID())
	line("state", j.State().String())
	timeLine := func(name string, t time.Time) {
		if !t.IsZero() {
			line(name, source.FormatTime(t.UnixMilli()))
		}
	}
	timeLine("created", j.Created)
	timeLine("due", j.Due())
	timeLine("started", j.Started)
	timeLine("died", j.Died)
	timeLine("finished", j.Finished)
	line("failed attempts", strconv.Itoa(j.AllFailed()))
	if j.Revivals() > 0 {
		line("retries", strconv.Itoa(j.Revivals()))
	}
	line("lost leases", strconv.Itoa(j.Lost))
	line("lane", j.Lane().Name())
	line("unique", j.UniqueKey())
	line("coalesce", j.CoalesceKey())
	if j.Schedule != "" {
		line("schedule", j.Schedule.Text())
		line("period", source.FormatTime(j.Period.UnixMilli()))
	}
	line("trace", j.Trace)
	if setbacks := j.Setbacks(); len(setbacks) > 0 {
		for _, earlier := range setbacks[:len(setbacks)-1] {
			line("earlier error", earlier.Error)
		}
		line("error", j.Error)
		line("error group", rawqueue.ErrorGroup(j.Error))
	}
	line("value", string(j.Data))
	return text.String()
}
