package kvctl

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/rawqueue"
)

func queuesCommand() command {
	return command{
		name: "queues", online: true, summary: "show the figures of all job queues",
		about: `A failing job waits or runs, and has had a failed attempt. An overdue job runs
past the queue's Timeout, or without one for more than an hour. OLDEST is how
long the oldest due job has waited. Counts stop at 100,000.`,
		examples: "kvctl queues\nkvctl queues -json",
		setup: func(f *flag.FlagSet) action {
			asJSON := f.Bool("json", false, "print JSON")
			return func(ctx context.Context, c *console, _ []string) error {
				d, err := connectData(ctx, c)
				if err != nil {
					return err
				}
				var all []admin.QueueReport
				if err := d.get(ctx, d.addr, "queues", &all); err != nil {
					return err
				}
				if *asJSON {
					return json.NewEncoder(c.out).Encode(all)
				}
				if len(all) == 0 {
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
			notes += fmt.Sprintf("\nLanes of %s with the most due jobs: %s\n", escape(q.Name),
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
	return strings.Join(formatTable(rows), "") + notes
}
