package backup

import (
	"context"
	"errors"
	"flag"
	"fmt"

	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/storage/badger/repair"
)

// RepairCommand returns the command repair.
func RepairCommand() console.Command {
	return console.Command{
		Name: "repair", Max: -1, Asks: true,
		Summary: "give up the damaged blocks of the only copy",
		About: `Run it as the user of the service, while that is stopped. It is for a store with
damaged table files and no other copy. Prefer a backup if you have a recent one.

It keeps every sound block. The keys of a damaged block are lost, and none of
them returns with an earlier value. If it cannot promise that, it refuses.

DIR is the directory of a host or of a standalone node.`,
		Examples: "kvctl repair -dir /var/lib/orders",
		Setup: func(f *flag.FlagSet) console.Action {
			var r repairJob
			f.StringVar(&r.dir, "dir", "", "the damaged `DIR`")
			r.keys.Define(f)
			return r.run
		},
	}
}

// repairJob is one run of the command repair.
type repairJob struct {
	dir  string
	keys console.DirKeys
}

func (r *repairJob) run(ctx context.Context, c *console.Console, args []string) error {
	if r.dir == "" || len(args) > 0 {
		return console.Usagef("repair takes one directory, after -dir")
	}
	_, nodes, err := StoresIn(r.dir)
	if err != nil {
		return err
	}
	if len(nodes) == 0 {
		return fmt.Errorf("%q is not the directory of a host or of a node", r.dir)
	}
	for _, dir := range nodes {
		err = errors.Join(err, r.repairNode(ctx, c, dir))
	}
	return err
}

func (r *repairJob) repairNode(ctx context.Context, c *console.Console, dir string) error {
	accept := func(plan repair.Report) error {
		if plan.Blocks == 0 {
			return nil // nothing is lost
		}
		return c.Confirm(ctx, describeLoss(dir, plan))
	}
	done, err := badger.Repair(ctx, dir, accept, r.keys...)
	if err != nil {
		return err
	}
	for _, key := range done.Outdated {
		fmt.Fprintf(c.Out, "deleted %q\n", key)
	}
	text := dir + ": no table file is damaged. To check the other files, run kvctl verify."
	switch {
	case done.Blocks > 0:
		text = dir + " is repaired. Check the disk, start the service, and take a backup."
	case done.Undone > 0 || done.Corrected > 0:
		text = dir + " is repaired, and nothing was lost. Check the disk."
	}
	console.PrintParagraphs(c.Out, []string{text})
	return nil
}

func describeLoss(dir string, plan repair.Report) string {
	return fmt.Sprintf("%s: damaged blocks: %d. Each held about 4 KiB of keys and values, which "+
		"are lost. Keys that will be deleted because such a block may have changed them: %d. "+
		"Records and their indexes, or the parts of a transaction, may no longer match.",
		dir, plan.Blocks, len(plan.Outdated))
}
