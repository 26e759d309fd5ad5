package jobs

import (
	"bufio"
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/internal/kvctl/source"
	"github.com/hessonite/kv/internal/rawqueue"
)

// SchedulesCommand returns the command that prints the record of each schedule.
func SchedulesCommand() console.Command {
	return console.Command{
		Name: "jobs schedules", Args: "[QUEUE]", Max: 1, Online: true, Asks: true,
		Summary: "list schedules, and the periods that they have skipped",
		About: `It prints a line for each schedule: the queue, the name, its lane and its rule.
Below that follow its next period, its last run, the latest run that has died,
and its last 100 ranges of skipped periods with their reasons.` + data.AboutOrigins,
		Examples: "kvctl jobs schedules\nkvctl jobs schedules -lane acme bills",
		Setup: func(f *flag.FlagSet) console.Action {
			var l scheduleList
			l.origin.Define(f)
			f.Func("lane", "only the schedules of the lane with that `NAME`", console.NonEmpty(&l.lane))
			return l.run
		},
	}
}

// scheduleList has the flags of the command.
type scheduleList struct {
	origin data.Origin
	lane   string
}

func (l *scheduleList) run(ctx context.Context, c *console.Console, args []string) error {
	queue, err := queueIn(args)
	if err != nil {
		return err
	}
	var query admin.Query
	for _, prefix := range queue.SeriesPrefixes() {
		query.Prefixes = append(query.Prefixes, prefix)
	}
	out, printed := bufio.NewWriter(c.Out), 0
	err = l.origin.Read(ctx, c, query, func(p admin.Page) error {
		for _, e := range p.List {
			q, qkey := rawqueue.Locate(e.Key)
			s, _ := rawqueue.SeriesAt(qkey, e.Value)
			if s.Exists() && (l.lane == "" || s.Name.Lane().Name() == l.lane) {
				printSchedule(out, q, s)
				printed++
			}
		}
		return out.Flush()
	})
	if err != nil || printed > 0 || l.origin.ReadsFiles(ctx, c) {
		return err
	}
	return explainNoJobs(ctx, c, args, false)
}

func printSchedule(out io.Writer, q rawqueue.Queue, s rawqueue.Series) {
	show := func(text string) string { return data.Notation{}.Show([]byte(text)) }
	at := func(t time.Time) string { return source.FormatTime(t.UnixMilli()) }
	line := func(name, value string) { fmt.Fprintf(out, "  %-10s%s\n", name, value) }
	fmt.Fprintf(out, "%s\t%s\t%s\t%s\n", q.Name(), show(s.Name.Text()),
		show(cmp.Or(s.Name.Lane().Name(), "-")), show(s.Given().String()))
	switch {
	case s.Stopped:
		line("next", "none: the schedule is stopped")
	case s.Job == "" && !s.Owed.IsZero():
		line("next", at(s.Owed)+": held, because no running process declares the schedule")
	default:
		line("next", at(s.Period))
	}
	if s.Last.State() != 0 {
		line("last run", at(s.Last.Due)+": "+s.Last.State().String())
	}
	if s.Died.ID != "" {
		line("last dead", at(s.Died.Due)+": "+show(s.Died.ID))
	}
	if s.OlderSkips > 0 {
		line("skipped", fmt.Sprintf("older ranges, no longer listed: %d", s.OlderSkips))
	}
	for _, skip := range s.Skips {
		periods := at(skip.First)
		if !skip.Last.Equal(skip.First) {
			periods += " to " + at(skip.Last)
		}
		line("skipped", periods+": "+show(skip.Reason.Text()))
	}
}
