package load

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/backup"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/internal/kvctl/offline"
)

func RewindCommand() console.Command {
	return console.Command{
		Name: "rewind", Args: "BACKUP", Min: 1, Max: 1, Online: true, Asks: true, Files: true,
		Summary: "restore selected data to a point in time, online",
		About: `BACKUP is a directory of kvctl backup, or an archive with -at. The cluster keeps
running. kvctl first shows what it would add, change and delete, and asks. Later
writes to what you select are undone, unless -only-add is given. All else stays.
Each of -tenant, -table and -prefix may be repeated. kvctl deletes nothing that
one of them selects if the backup has nothing of it.` + data.AboutTenants + `

A rewind is not a transaction: clients see the records as they arrive, each with
its index entries and sums. Writes made meanwhile may be undone too. If it is
interrupted, repeat it with the same absolute time. In the end, the service
checks each table. kvctl needs about 100 MiB of memory, and space in TMPDIR for
the selection, and for the tables to which its cascades lead.

A key whose expiry in the backup has passed does not return. A sequence keeps
its last number. -tenant also restores the missing records whose cascading
foreign keys lead to a missing record of the tenant, whatever their IDs are. It
does not undo a detach.

-tenant covers the future jobs of the tenant's lane: those that are not due yet,
and have had no attempt. It restores them, and cancels those that were enqueued
since. A job that has run ahead of its time comes back too, unless KeepDone or
Unique still tells of that. The lane's schedules that have ended since begin
anew with their next period. All other jobs, and locks, stay as they are.

Nothing is changed if
  - the service cannot read one of the records (see -no-review). While it is
    stopped, kvctl can only refuse a version below that of the table's records.
  - a migration of a selected table has run since the backup, or is under way,
    because the restored records would miss it (see -other-migrations). With the
    flag, one that has run only in the backup counts as run in the cluster too.
  - the backup is of a cluster with another name (see -other-cluster).

kvctl names what it leaves out, and exits with 4, for
  - a record that would violate a unique constraint. Change the other record,
    and repeat the command. If records have swapped keys, delete them first.
  - a record to delete that others still refer to.
  - a cascading record in another partition, or whose ID or whose parent's ID
    now belongs to a record that leads elsewhere.
  - a key that has expired in the backup, and was renewed with another value.
  - a missing job that has fallen due since the backup, and so may have run.
  - a future job whose key of Unique or Coalesce another job has by now.
  - keys {TENANT}… that differ from the backup. With -table or a number, also
    future jobs and schedules. These need the -prefix that kvctl prints.`,
		Examples: `kvctl rewind -tenant acme -prefix files/acme/ -at "2h ago" /mnt/archive
kvctl rewind -table users -at latest -decrypt backup.key s3://backups/shop
kvctl rewind -prefix config/ -dry-run monday`,
		Setup: func(f *flag.FlagSet) console.Action {
			var r rewindJob
			r.scope.define(f)
			r.Choice.DefineSource(f, "take the archive as it was at `TIME`")
			r.loader.reviewer.define(f)
			r.loader.migrations.define(f)
			f.BoolVar(&r.dryRun, "dry-run", false, "only show what would change")
			f.BoolVar(&r.onlyAdd, "only-add", false, "change and delete nothing that exists")
			f.BoolVar(&r.otherCluster, "other-cluster", false,
				"take a backup of a cluster with another name")
			return r.run
		},
	}
}

// rewindJob compares a selection of a backup with the cluster: to show the plan, to have the
// records reviewed, to delete, and to write. It keeps no list of the differences, so it needs
// little memory, and a second run finds just what the first one has left.
type rewindJob struct {
	scope
	backup.Choice
	dryRun, onlyAdd, otherCluster bool

	*console.Console
	client  *client.Data
	source  *offline.Selection
	plan    rewindPlan
	cascade cascadePlan
	loader  loader // for its account of what was left out
}

func (r *rewindJob) run(ctx context.Context, c *console.Console, args []string) (err error) {
	if err := r.scope.load(); err != nil {
		return err
	}
	r.client, err = client.ConnectData(ctx, c)
	if err != nil {
		return err
	}
	set, err := r.ReadBackup(ctx, c, args)
	if err != nil {
		return err
	}
	if r.At == "" {
		console.PrintParagraphs(c.Errs, backup.Describe(set))
	}
	if err := r.checkCluster(ctx, c, set.Cluster()); err != nil {
		return err
	}
	r.Console = c
	r.slots = set.Slots
	further, err := r.loadCascade(ctx)
	if err != nil {
		return err
	}
	if r.lanes != nil {
		further = append(further, r.jobs)
	}
	r.source = offline.Select(append(further, r.query, allMigrations())...)
	defer r.source.Close()
	defer r.cascade.close()
	if err := r.source.ReadBackup(ctx, set); err != nil {
		return err
	}
	if err := r.makePlan(ctx, set); err != nil {
		return err
	}
	console.PrintParagraphs(c.Out, r.describePlan())
	if err := r.Refusal(); err != nil {
		return err
	}
	if err := r.planMigrations(ctx); err != nil {
		return err
	}
	rest := r.describeRest()
	console.PrintParagraphs(c.Out, rest)
	if r.dryRun {
		return nil
	}
	if r.plan.total() != (changes{}) || r.plan.schedules.toBegin() > 0 || r.plan.changesTimers() {
		if err := c.Confirm(ctx); err != nil {
			return err
		}
	}
	err = r.carryOut(ctx)
	if errors.Is(err, console.ExitLacking) {
		return err
	}
	if err != nil {
		// Not %w: it may be repeated, so an unknown outcome is a failure like any other.
		return fmt.Errorf("%v\nto go on, repeat the command%s", err, r.sameTime())
	}
	if rest != nil {
		c.Complain("not all is as it was: see the end of the plan")
		return console.ExitLacking
	}
	return nil
}

// checkCluster catches a wrong address or archive, which would replace one cluster's data by
// another's. Only the names count, because a restored cluster is of a new generation. A backup
// has no name if it is of a standalone node, but also if the hosts have a transport without one.
func (r *rewindJob) checkCluster(ctx context.Context, c *console.Console, backedUp string) error {
	if r.otherCluster || backedUp == "" {
		return nil
	}
	var id admin.Identity
	err := r.client.Retry(ctx, c, func(func()) error {
		return r.client.Get(ctx, r.client.Addr, "identity", &id)
	})
	if err != nil {
		return err
	}
	if id.Cluster == backedUp {
		return nil
	}
	return fmt.Errorf("nothing was changed: the backup is of cluster %.255q, and %s is not; if "+
		"you mean that, give -other-cluster", backedUp, r.client.Addr)
}

// sameTime names the cut, because "latest" and "2h ago" move on.
func (r *rewindJob) sameTime() string {
	if r.Cut.IsZero() {
		return ""
	}
	return " with -at " + r.Cut.UTC().Format(time.RFC3339Nano)
}
