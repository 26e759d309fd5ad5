package jobs

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/internal/rawqueue"
)

func QueuesCommand() console.Command {
	return console.Command{
		Name: "queues", Online: true, Summary: "show the figures of all job queues",
		About: `A failing job waits or runs, and has had a failed attempt. An overdue job runs
past the queue's Timeout, or without one for more than an hour. OLDEST is how
long the oldest due job has waited. Counts stop at 100,000.`,
		Examples: "kvctl queues\nkvctl queues -json",
		Setup: func(f *flag.FlagSet) console.Action {
			asJSON := f.Bool("json", false, "print JSON")
			return func(ctx context.Context, c *console.Console, _ []string) error {
				d, err := client.ConnectData(ctx, c)
				if err != nil {
					return err
				}
				var all []admin.QueueReport
				if err := d.Get(ctx, d.Addr, "queues", &all); err != nil {
					return err
				}
				if *asJSON {
					return json.NewEncoder(c.Out).Encode(all)
				}
				if len(all) == 0 {
					c.Complain("there is no queue")
					return nil
				}
				_, err = fmt.Fprint(c.Out, queuesText(all))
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
			lanes = append(lanes, fmt.Sprintf("%s (%s)", data.Notation{}.Show([]byte(l.Name)),
				count(l.Due)))
		}
		if len(lanes) > 0 {
			notes += fmt.Sprintf("\nLanes of %s with the most due jobs: %s\n",
				console.Escape(q.Name),
				strings.Join(lanes, ", "))
		}
		if q.HeldSchedules > 0 {
			notes += fmt.Sprintf("\nSchedules of %s that are held, because no running process "+
				"declares them: %d\n", console.Escape(q.Name), q.HeldSchedules)
		}
		if q.Incompatible > 0 {
			notes += fmt.Sprintf("\nJobs of %s that wait, because no running consumer knows "+
				"their fields: %s\n", console.Escape(q.Name), count(q.Incompatible))
		}
		if q.Paused {
			q.Name += " (paused)"
		}
		rows = append(rows, []string{q.Name, count(q.Due),
			(time.Duration(q.OldestDueSeconds) * time.Second).String(), count(q.Scheduled),
			count(q.Running), count(q.Failing), count(q.Overdue), count(q.Dead),
			count(q.Consumers)})
	}
	return strings.Join(console.FormatTable(rows), "") + notes
}
