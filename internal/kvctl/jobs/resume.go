package jobs

import (
	"context"
	"flag"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/rawqueue"
)

func resumeCommand() console.Command {
	cmd := queueChangeCommand(admin.Resume, console.Command{
		Summary: "end the pause of a queue, or of all jobs",
		About: `The queue's workers take jobs again. -all ends the pause with which a staging
copy begins. A queue that was paused by itself then stays paused.`,
	})
	setUpOne := cmd.Setup
	cmd.Args = "[QUEUE]"
	cmd.Min = 0
	cmd.Examples += "\nkvctl jobs resume -all"
	cmd.Setup = func(f *flag.FlagSet) console.Action {
		all := f.Bool("all", false, "end the pause of all jobs")
		resumeOne := setUpOne(f)
		return func(ctx context.Context, c *console.Console, args []string) error {
			if *all == (len(args) > 0) {
				return console.Usagef("give either QUEUE or -all")
			}
			if *all {
				return resumeAll(ctx, c)
			}
			return resumeOne(ctx, c, args)
		}
	}
	return cmd
}

func resumeAll(ctx context.Context, c *console.Console) error {
	d, err := client.ConnectData(ctx, c)
	if err != nil {
		return err
	}
	w := admin.Write{Action: admin.Delete}
	w.Add(admin.Entry{Key: []byte(rawqueue.AllPaused)})
	outcome, err := d.Write(ctx, w)
	if err != nil {
		return err
	}
	if outcome.Done == 0 {
		c.Complain("there was no pause of all jobs; to resume a paused queue, give its name")
	}
	return nil
}
