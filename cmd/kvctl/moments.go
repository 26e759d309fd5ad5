package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/backupset"
	"github.com/hessonite/kv/kvarchive"
)

// momentLayout is exact, so that -at finds the cut whose time was copied.
const momentLayout = "2006-01-02T15:04:05.000Z07:00"

func momentsCommand() command {
	return command{
		name: "moments", args: "ARCHIVE", min: 1, max: 1, files: true,
		summary: "list the moments to which an archive can restore",
		about: `ARCHIVE is the directory of a continuous backup (package kvarchive). It has a
timeline for each cluster that writes to it, and a new one after each restore.
kvctl restore -at brings a moment back.`,
		examples: "kvctl moments /mnt/archive\nkvctl moments -all /mnt/archive",
		setup: func(f *flag.FlagSet) action {
			all := f.Bool("all", false, "print a line for each cut: its time and its timeline")
			return func(ctx context.Context, c *console, args []string) error {
				return listMoments(ctx, c, args[0], *all)
			}
		},
	}
}

func isArchive(dir string) bool { return isDir(filepath.Join(dir, "cuts")) }

func openArchive(dir string) (kvarchive.Store, error) {
	if _, err := os.Stat(dir); err != nil {
		return nil, err
	}
	if !isArchive(dir) {
		return nil, fmt.Errorf("%s is no archive, or has no cut yet", dir)
	}
	return kvarchive.Dir(dir), nil
}

func listMoments(ctx context.Context, c *console, dir string, each bool) error {
	store, err := openArchive(dir)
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
			fmt.Fprintln(c.out, m.Time.Format(momentLayout), m.Timeline)
			continue
		}
		if timelines[m.Timeline] == nil {
			order = append(order, m.Timeline)
		}
		timelines[m.Timeline] = append(timelines[m.Timeline], m)
	}
	for _, name := range order {
		printParagraphs(c.out, describeTimeline(timelines[name]))
	}
	return nil
}

func describeTimeline(cuts []kvarchive.Moment) []string {
	first, of := cuts[0], "a standalone node"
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
			gap, after = d, cuts[i].Time
		}
	}
	if gap > 0 {
		text = append(text, fmt.Sprintf("  longest gap: %v, after %s",
			gap.Round(100*time.Millisecond), after.Format(momentLayout)))
	}
	return text
}

// parseMoment needs a zone. A guess would restore the data of another hour, unnoticed.
func parseMoment(text string) (time.Time, error) {
	if text == "latest" {
		return time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC), nil
	}
	plain := strings.Replace(text, " UTC", "Z", 1)
	plain = strings.Replace(strings.Replace(plain, " ", "T", 1), " ", "", 1)
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00"} {
		if t, err := time.Parse(layout, plain); err == nil {
			return t, nil
		}
	}
	return time.Time{}, usagef("-at needs \"latest\", or a time with its zone, such as " +
		"2027-01-31T14:05Z or 2027-01-31T15:05:30+01:00")
}

// readMoment checks every byte of the cut that -at names. The files stay where they are.
func readMoment(
	ctx context.Context, c *console, dir string, at time.Time, timeline string,
) (s backupset.Set, _ error) {
	store, err := openArchive(dir)
	if err != nil {
		return s, err
	}
	m, err := kvarchive.Find(ctx, store, at, timeline)
	if errors.Is(err, kvarchive.ErrAmbiguous) {
		return s, fmt.Errorf("%w; give -timeline, as `kvctl moments` shows it", err)
	} else if err != nil {
		return s, err
	}
	printParagraphs(c.errs, []string{fmt.Sprintf("The cut is of %s, in timeline %s.",
		m.Time.Format(momentLayout), m.Timeline)})
	content, err := kvarchive.Describe(ctx, store, m)
	if err != nil {
		return s, err
	}
	s = backupset.Set{Format: backupset.Format, Made: content.Began, Cut: true,
		Slots: content.Slots}
	for _, g := range content.Groups {
		chain, err := readChain(ctx, dir, g)
		if err != nil {
			return s, err
		}
		s.Groups = append(s.Groups, chain)
	}
	return s, s.Arrange()
}

func readChain(ctx context.Context, dir string, g kvarchive.Group) (backupset.Chain, error) {
	paths := slices.Clone(g.Objects)
	for i, name := range paths {
		paths[i] = filepath.Join(dir, filepath.FromSlash(name))
	}
	found, err := backupset.Read(ctx, paths...)
	if err != nil {
		return backupset.Chain{}, err
	}
	if len(found.Groups) != 1 || found.Groups[0].Last().Version() != g.Version {
		return backupset.Chain{}, fmt.Errorf("%s belongs to another backup", paths[len(paths)-1])
	}
	return backupset.Chain{Name: g.Name, Files: found.Groups[0].Files}, nil
}
