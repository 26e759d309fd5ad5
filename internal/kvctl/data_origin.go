package kvctl

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/offline"
)

// origin has the flags that say what a command reads. Without them, that is the running cluster.
type origin struct {
	dir, backup string
	choice
}

// define adds the flags to f.
func (o *origin) define(f *flag.FlagSet) {
	// An empty name, from a variable that was not set, must not lead to the running cluster.
	f.Func("dir", "read the `DIR` of a stopped host or node", nonEmpty(&o.dir))
	f.Func("backup", "read the backup or archive in `DIR`", nonEmpty(&o.backup))
	o.choice.define(f, "read the archive as it was at `TIME`")
}

// readsFiles reports whether the flags name a directory or a backup, and so not the cluster.
func (o *origin) readsFiles() bool { return o.dir != "" || o.backup != "" }

// read calls f with the pages of the answer to a query.
func (o *origin) read(
	ctx context.Context, c *console, q admin.Query, f func(admin.Page) error,
) error {
	return o.readAll(ctx, c, reading{q, f})
}

// reading is a query, and the function that takes the pages of its answer.
type reading struct {
	query admin.Query
	take  func(admin.Page) error
}

// readAll answers one query after the other. It reads files once for all of them.
func (o *origin) readAll(ctx context.Context, c *console, readings ...reading) error {
	switch {
	case (o.dir != "" && o.backup != "") || (o.readsFiles() && c.hasAddrFlag()):
		return usagef("give only one of -addr, -dir and -backup")
	case o.backup == "" && o.at+o.timeline+o.keyFile != "":
		return usagef("-at, -timeline and -decrypt need -backup")
	case o.dir == "" && o.dirKeys != nil:
		return usagef("-%s needs -dir; for a backup, give -decrypt", dirKeyFlag)
	case o.readsFiles():
		return o.readOffline(ctx, c, readings)
	}
	d, err := connectData(ctx, c)
	if err != nil {
		return err
	}
	for _, r := range readings {
		if err := d.pages(ctx, "read", r.query, r.take); err != nil {
			return err
		}
	}
	return nil
}

// readOffline answers the queries from a directory or a backup.
func (o *origin) readOffline(ctx context.Context, c *console, readings []reading) error {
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
func (o *origin) readFiles(
	ctx context.Context, c *console, s *offline.Selection,
) (time.Time, error) {
	if o.dir != "" {
		err := o.readDir(ctx, c, s)
		return time.Now(), err
	}
	set, err := o.readBackup(ctx, c, []string{o.backup})
	if err != nil {
		return time.Time{}, err
	}
	if o.at == "" {
		printParagraphs(c.errs, describeBackup(set)[:1])
	}
	warnOfSlots(c, "the backup", set.Slots)
	return cmp.Or(set.Made, time.Now()), s.ReadBackup(ctx, set)
}

// readDir fills a selection from all nodes in -dir, and says what they may lack.
func (o *origin) readDir(ctx context.Context, c *console, s *offline.Selection) error {
	voters, nodes, err := storesIn(o.dir)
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
		c.complain(o.dir + " does not tell which slots its nodes have, so keys may be missing")
	}
	var slots cluster.SlotSet
	for _, dir := range nodes {
		found, err := s.ReadNode(ctx, dir, view, o.dirKeys)
		if err != nil {
			return err
		}
		if found.Behind {
			c.complain(dir + " was not in sync, so it may lack many keys; read another host")
		}
		slots = slots.Union(found.Slots)
		if found.Undecided {
			c.complain(dir + " has stopped during a transaction across groups, whose writes " +
				"may show only in part")
		}
	}
	warnOfSlots(c, o.dir, slots)
	return nil
}

// warnOfSlots names the slots that a source lacks. slots are those that it has.
func warnOfSlots(c *console, what string, slots cluster.SlotSet) {
	if lacks := cluster.AllSlots().Minus(slots); !lacks.IsEmpty() {
		c.complain(fmt.Sprintf("%s lacks the keys of slots %.200s", what, lacks))
	}
}
