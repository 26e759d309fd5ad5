package kvctl

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/offline"
)

func rewindCommand() command {
	return command{
		name: "rewind", args: "BACKUP", min: 1, max: 1, online: true, asks: true, files: true,
		summary: "bring a tenant, a table or a prefix back as it was",
		about: `BACKUP is a directory of kvctl backup, or an archive with -at. The cluster keeps
running. kvctl first shows what it would add, change and delete, and asks. Later
writes to what you select are undone, unless -only-add is given. All else stays.
Each of -tenant, -table and -prefix may be repeated. kvctl deletes nothing that
one of them selects if the backup has nothing of it.` + aboutTenants + `

-tenant also brings back the missing records that refer with Cascade to a
missing one of the tenant, whatever their IDs are. If such a record lies in
another partition, or if its ID or a parent's is taken by a record that leads
elsewhere, kvctl only names it, and the exit status is 4.

Schedules of the tenant's lane that have ended since begin anew with their next
period. With -table or a number they need a -prefix, as keys {TENANT}… always
do. If those differ from the backup, kvctl names it, and the exit status is 4.

Nothing is changed if the running service cannot read one of the records. They
are written with their indexes and sums. A record is left out if another one has
taken its key in a unique index, and is not deleted while others refer to it;
the exit status is 4 then. In the end, the service checks each table. Jobs and
locks stay as they are.

Nothing is changed if a migration of a selected table has run since the backup,
or is under way: it would not return to the records that come back.

It is no transaction: clients see the records as they arrive. After a break,
repeat the command with the same time.`,
		examples: `kvctl rewind -tenant acme -prefix files/acme/ -at "2h ago" /mnt/archive
kvctl rewind -table users -at latest -decrypt backup.key s3://backups/shop
kvctl rewind -prefix config/ -dry-run monday`,
		setup: func(f *flag.FlagSet) action {
			var r rewindJob
			r.scope.define(f)
			r.choice.defineSource(f, "take the archive as it was at `TIME`")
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
	choice
	dryRun, onlyAdd, otherCluster bool

	*console
	client  *dataClient
	source  *offline.Selection
	plan    rewindPlan
	cascade cascadePlan
	loader  loader // for its account of what was left out
}

func (r *rewindJob) run(ctx context.Context, c *console, args []string) (err error) {
	if err := r.scope.load(); err != nil {
		return err
	}
	if r.client, err = c.connectData(ctx); err != nil {
		return err
	}
	set, err := r.readBackup(ctx, c, args)
	if err != nil {
		return err
	}
	if r.at == "" {
		printParagraphs(c.errs, describeBackup(set))
	}
	if err := r.checkCluster(ctx, c, set.Cluster()); err != nil {
		return err
	}
	r.console = c
	r.slots = set.Slots
	further, err := r.loadCascade(ctx)
	if err != nil {
		return err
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
	printParagraphs(c.out, r.describePlan())
	if err := r.refusal(); err != nil {
		return err
	}
	if err := r.planMigrations(ctx); err != nil {
		return err
	}
	rest := r.describeRest()
	printParagraphs(c.out, rest)
	if r.dryRun {
		return nil
	}
	if r.plan.total() != (changes{}) || r.plan.schedules.toBegin() > 0 {
		if err := c.confirm(ctx); err != nil {
			return err
		}
	}
	if err = r.carryOut(ctx); err != nil && !errors.Is(err, exitLacking) {
		// Not %w: it may be repeated, so an unknown outcome is a failure like any other.
		return fmt.Errorf("%v\nto go on, repeat the command%s", err, r.sameTime())
	}
	if err == nil && rest != nil {
		c.complain("not all is as it was: see the end of the plan")
		return exitLacking
	}
	return err
}

// checkCluster catches a wrong address or archive, which would replace one cluster's data by
// another's. Only the names count, because a restored cluster is of a new generation. A backup
// has no name if it is of a standalone node, but also if the hosts have a transport without one.
func (r *rewindJob) checkCluster(ctx context.Context, c *console, backedUp string) error {
	if r.otherCluster || backedUp == "" {
		return nil
	}
	var id admin.Identity
	if err := r.client.persist(ctx, c, func(func()) error {
		return r.client.get(ctx, r.client.addr, "identity", &id)
	}); err != nil || id.Cluster == backedUp {
		return err
	}
	return fmt.Errorf("nothing was changed: the backup is of cluster %.255q, and %s is not; if "+
		"you mean that, give -other-cluster", backedUp, r.client.addr)
}

// sameTime names the cut, because "latest" and "2h ago" move on.
func (r *rewindJob) sameTime() string {
	if r.cut.IsZero() {
		return ""
	}
	return " with -at " + r.cut.UTC().Format(time.RFC3339Nano)
}
