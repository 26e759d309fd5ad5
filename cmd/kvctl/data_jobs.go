package main

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"iter"
	"regexp"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cmd/kvctl/internal/source"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/kvqueue"
)

var queueName = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,100}$`)

// deadJobs returns the prefix of the dead jobs of a queue.
func deadJobs(queue string) (admin.KeyPrefix, error) {
	if !queueName.MatchString(queue) {
		return nil, usagef("%.100q is no name of a queue", queue)
	}
	return admin.KeyPrefix(admin.QueueRoot + queue + "/d/"), nil
}

func jobsCommand() command {
	return command{
		name: "jobs", args: "[QUEUE]", max: 1, online: true, asks: true,
		summary: "list the dead jobs of a queue, or of all",
		about: `It prints a line for each job of package kvqueue that has used up its tries: the
queue, the ID, when it died, its tries, the last error, and its value.` + aboutOrigins,
		examples: "kvctl jobs\nkvctl jobs -limit 10 mails",
		setup: func(f *flag.FlagSet) action {
			var o origin
			o.define(f)
			limit := f.Uint("limit", 0, "stop after `N` jobs")
			return func(ctx context.Context, c *console, args []string) (err error) {
				prefix := admin.KeyPrefix(admin.QueueRoot + "*/d/")
				if len(args) > 0 {
					if prefix, err = deadJobs(args[0]); err != nil {
						return err
					}
				}
				q := admin.Query{Prefixes: []admin.KeyPrefix{prefix},
					Limit: int(min(*limit, 1<<31-1))}
				out := bufio.NewWriter(c.out)
				return o.read(ctx, c, q, func(p admin.Page) error {
					for _, e := range p.List {
						printDeadJob(out, e)
					}
					return out.Flush()
				})
			}
		},
	}
}

// oneItem lets package kvqueue decode an entry.
type oneItem struct {
	kv.Reader
	item kv.Item
}

func (o oneItem) Scan([]byte, ...kv.ScanOption) iter.Seq2[kv.Item, error] {
	return func(yield func(kv.Item, error) bool) { yield(o.item, nil) }
}

func printDeadJob(out *bufio.Writer, e admin.Entry) {
	queue, _, _ := strings.Cut(strings.TrimPrefix(string(e.Key), admin.QueueRoot), "/")
	decoder, show := kvqueue.New[json.RawMessage]("any", kvqueue.Options{}), notation{}.show
	for j := range decoder.Dead(oneItem{item: kv.Item{Key: e.Key, Value: e.Value}}, "") {
		fmt.Fprintf(out, "%s\t%s\t%s\t%d\t%s\t%s\n", show([]byte(queue)), show([]byte(j.ID)),
			source.FormatTime(j.Died.UnixMilli()), j.Tries, show([]byte(j.Error)), show(j.Data))
	}
}

func retryJobsCommand() command {
	return changingJobs(admin.Retry, command{
		summary: "make dead jobs due again",
		about:   "Each gets all its tries back.",
	})
}

func deleteJobsCommand() command {
	return changingJobs(admin.Delete, command{
		summary: "delete dead jobs",
		about:   "Jobs that wait or run stay as they are.",
	})
}

// changingJobs completes a command that does something to dead jobs.
func changingJobs(what admin.Action, cmd command) command {
	cmd.name, cmd.args = "jobs "+string(what), "QUEUE [ID...]"
	cmd.min, cmd.max = 1, admin.MaxEntries
	cmd.online, cmd.asks, cmd.onKeys = true, true, true
	cmd.about += " It prints their number.\n" +
		"The exit status is 4 if an ID is not that of a dead job."
	cmd.examples = "kvctl " + cmd.name + " mails 19b7a3c55e1000001QX4ZLH2M7KP\n" +
		"kvctl " + cmd.name + " -all mails"
	cmd.setup = func(f *flag.FlagSet) action {
		all := f.Bool("all", false, "take all dead jobs of the queue")
		return func(ctx context.Context, c *console, args []string) error {
			ch := change{Write: admin.Write{Action: what}}
			prefix, err := deadJobs(args[0])
			if err != nil {
				return err
			} else if *all == (len(args) > 1) {
				return usagef("give either IDs or -all")
			} else if *all {
				return ch.writeAll(ctx, c, []admin.KeyPrefix{prefix}, "Dead jobs to "+string(what),
					func(...[]byte) ([]string, error) { return nil, nil })
			}
			for _, id := range args[1:] {
				ch.Add(admin.Entry{Key: fmt.Appendf(nil, "%s{%s}", prefix, id)})
			}
			d, err := c.connectData(ctx)
			if err != nil {
				return err
			}
			o, err := d.write(ctx, ch.Write)
			if err != nil {
				return err
			}
			if fmt.Fprintln(c.out, o.Done); o.Done < len(ch.List) {
				c.complain(fmt.Sprintf("IDs that no dead job of %s has: %d", args[0],
					len(ch.List)-o.Done))
				return exitLacking
			}
			return nil
		}
	}
	return cmd
}
