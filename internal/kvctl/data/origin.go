package data

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/backup"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/offline"
)

// Origin has the flags that say what a command reads. Without them, that is the running cluster.
// With -dir it is the host that runs there, or else the files that it has left. An Origin on which
// Define was not called reads only a running cluster.
type Origin struct {
	backup string
	backup.Choice

	takesDir bool   // the command may read the files in -dir, and has not yet found out whether to
	dir      string // of a stopped host or node, whose files the command reads
}

// Define adds the flags to f. The command must be Online, which gives it -dir.
func (o *Origin) Define(f *flag.FlagSet) {
	o.takesDir = true
	// An empty name, from a variable that was not set, must not lead to the running cluster.
	f.Func("backup", "read the backup or archive in `DIR`", console.NonEmpty(&o.backup))
	o.Choice.Define(f, "read the archive as it was at `TIME`")
}

// ReadsFiles reports whether the command reads a backup or a stopped host, and so not the cluster.
// The first call decides, so that all reads of a command have one origin.
func (o *Origin) ReadsFiles(ctx context.Context, c *console.Console) bool {
	if o.takesDir && client.IsStopped(ctx, c) {
		o.dir = c.Dir()
	}
	o.takesDir = false
	return o.dir != "" || o.backup != ""
}

// Read calls f with the pages of the answer to a query.
func (o *Origin) Read(
	ctx context.Context, c *console.Console, q admin.Query, f func(admin.Page) error,
) error {
	return o.readAll(ctx, c, reading{q, f})
}

// reading is a query, and the function that takes the pages of its answer.
type reading struct {
	query admin.Query
	take  func(admin.Page) error
}

// readAll answers one query after the other. It reads files once for all of them.
func (o *Origin) readAll(ctx context.Context, c *console.Console, readings ...reading) error {
	switch {
	case (c.Dir() != "" && o.backup != "") || (c.Dir()+o.backup != "" && c.HasAddrFlag()):
		return console.Usagef("give only one of -addr, -dir and -backup")
	case o.backup == "" && o.At+o.Timeline+o.KeyFile != "":
		return console.Usagef("-at, -timeline and -decrypt need -backup")
	case c.Dir() == "" && o.DirKeys != nil:
		return console.Usagef("-%s needs -dir; for a backup, give -decrypt", console.DirKeyFlag)
	case o.ReadsFiles(ctx, c):
		return o.readOffline(ctx, c, readings)
	}
	d, err := client.ConnectData(ctx, c)
	if err != nil {
		return err
	}
	for _, r := range readings {
		if err := d.Pages(ctx, "read", r.query, r.take); err != nil {
			return err
		}
	}
	return nil
}

// readOffline answers the queries from a directory or a backup.
func (o *Origin) readOffline(ctx context.Context, c *console.Console, readings []reading) error {
	var queries []admin.Query
	for _, r := range readings {
		queries = append(queries, r.query)
	}
	s := offline.Select(queries...)
	defer s.Close()
	at, err := o.readFiles(ctx, c, s)
	if err != nil {
		return err
	}
	for _, r := range readings {
		if err := s.Pages(ctx, r.query, at, r.take); err != nil {
			return err
		}
	}
	return nil
}

// readFiles fills a selection, and returns the time at which its entries expire or not.
func (o *Origin) readFiles(
	ctx context.Context, c *console.Console, s *offline.Selection,
) (time.Time, error) {
	if o.dir != "" {
		err := o.readDir(ctx, c, s)
		return time.Now(), err
	}
	set, err := o.ReadBackup(ctx, c, []string{o.backup})
	if err != nil {
		return time.Time{}, err
	}
	if o.At == "" {
		console.PrintParagraphs(c.Errs, backup.Describe(set)[:1])
	}
	warnOfSlots(c, "the backup", set.Slots)
	return cmp.Or(set.Made, time.Now()), s.ReadBackup(ctx, set)
}

// readDir fills a selection from all nodes in -dir, and says what they may lack.
func (o *Origin) readDir(ctx context.Context, c *console.Console, s *offline.Selection) error {
	voters, nodes, err := backup.StoresIn(o.dir)
	if err != nil {
		return err
	}
	if len(nodes) == 0 {
		return fmt.Errorf("%s holds no data of a node; for a backup or an archive, give -backup",
			o.dir)
	}
	var view cluster.View
	if len(voters) == 1 {
		view = offline.ViewOf(ctx, voters[0])
	}
	if len(view.Groups) == 0 && len(voters) > 0 {
		c.Complain(o.dir + " does not tell which slots its nodes have, so keys may be missing")
	}
	var slots cluster.SlotSet
	for _, dir := range nodes {
		found, err := s.ReadNode(ctx, o.dir, dir, view, o.DirKeys)
		if err != nil {
			return err
		}
		if found.Behind {
			c.Complain(dir + " was not in sync, so it may lack many keys; read another host")
		}
		slots = slots.Union(found.Slots)
		if found.Undecided {
			c.Complain(dir + " has stopped during a transaction across groups, whose writes " +
				"may show only in part")
		}
	}
	warnOfSlots(c, o.dir, slots)
	return nil
}

// warnOfSlots names the slots that a source lacks. slots are those that it has.
func warnOfSlots(c *console.Console, what string, slots cluster.SlotSet) {
	if lacks := cluster.AllSlots().Minus(slots); !lacks.IsEmpty() {
		c.Complain(fmt.Sprintf("%s lacks the keys of slots %.200s", what, lacks))
	}
}
