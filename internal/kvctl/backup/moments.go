package backup

import (
	"context"
	"flag"
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/kvarchive"
)

// momentLayout is exact, so that -at finds the cut whose time was copied.
const momentLayout = "2006-01-02T15:04:05.000Z07:00"

func MomentsCommand() console.Command {
	return console.Command{
		Name: "moments", Args: "ARCHIVE", Min: 1, Max: 1, Files: true,
		Summary: "list the restore points of an archive",
		About: `ARCHIVE is the directory of a continuous backup (package kvarchive). The kvctl
of contrib/s3archive also takes s3://BUCKET/PREFIX for it. An archive has a
timeline for each cluster that writes to it, and a new one after each restore.
For point-in-time recovery, give -at to kvctl restore or kvctl rewind.`,
		Examples: "kvctl moments /mnt/archive\nkvctl moments -all /mnt/archive",
		Setup: func(f *flag.FlagSet) console.Action {
			all := f.Bool("all", false, "print each restore point with its timeline")
			return func(ctx context.Context, c *console.Console, args []string) error {
				return listMoments(ctx, c, args[0], *all)
			}
		},
	}
}

// listMoments describes each timeline of an archive, or with each, prints all restore points.
func listMoments(ctx context.Context, c *console.Console, dir string, each bool) error {
	store, err := openArchive(c, dir)
	if err != nil {
		return err
	}
	all, err := kvarchive.Moments(ctx, store)
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return fmt.Errorf("%s has no cut", dir)
	}
	var order []string
	timelines := map[string][]kvarchive.Moment{}
	for _, m := range all {
		if each {
			fmt.Fprintln(c.Out, m.Time.Format(momentLayout), m.Timeline)
			continue
		}
		if timelines[m.Timeline] == nil {
			order = append(order, m.Timeline)
		}
		timelines[m.Timeline] = append(timelines[m.Timeline], m)
	}
	for _, name := range order {
		console.PrintParagraphs(c.Out, describeTimeline(timelines[name]))
	}
	return nil
}

func describeTimeline(cuts []kvarchive.Moment) []string {
	first := cuts[0]
	of := "a standalone node"
	if first.Cluster != "" {
		of = fmt.Sprintf("cluster %q", first.Cluster)
	}
	text := []string{fmt.Sprintf("Timeline %s of %s:", first.Timeline, of),
		fmt.Sprintf("  cuts: %d", len(cuts)),
		"  first: " + first.Time.Format(momentLayout),
		"  last: " + cuts[len(cuts)-1].Time.Format(momentLayout)}
	var gap time.Duration
	var after time.Time
	for i, m := range cuts[1:] {
		if d := m.Time.Sub(cuts[i].Time); d > gap {
			gap = d
			after = cuts[i].Time
		}
	}
	if gap > 0 {
		text = append(text, fmt.Sprintf("  longest gap: %v, after %s (idle, or stopped)",
			gap.Round(100*time.Millisecond), after.Format(momentLayout)))
	}
	return text
}
