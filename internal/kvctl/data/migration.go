package data

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/offline"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
)

const aboutMigrationCommands = `

It asks first. If it is interrupted, repeat it. With -dir, it also works on a
single host that is stopped. Run it as the user of the service then.`

// MigrationCommands returns the commands with which an operator decides about a migration.
func MigrationCommands() []console.Command {
	return []console.Command{
		migrationCommand(admin.RepeatMigration, "let a migration get changed records again",
			`A program that does not name the migration, as in a rollback, has changed
records that it had migrated. This gives them to its function again. That is
right if the function does no harm twice, such as one that copies a field. But
if a later migration has cleared that field, a repeat erases the copies.`),
		migrationCommand(admin.AcceptMigration, "leave changed records as they are",
			`A program that does not name the migration, as in a rollback, has changed
records that it had migrated. This keeps them from its function. That is right
if each record must get it only once, as with a bonus. Records that such a
program has inserted still get their one call.`),
		migrationCommand(admin.ForgetMigration, "give up a migration for good",
			`Its markers and its fence go, and no program needs to name it any more. Marked
records are never migrated. If its pass has not ended, Done stays false, and
Options.Requires refuses it. The command is refused while a running program
declares the migration.`),
		migrationCommand(admin.UnfenceMigration, "let releases from before a migration start again",
			`Once a release has had the migration in Options.Requires, programs that do not
name it can neither start nor write. This lifts that fence, and their writes
are marked again. They cannot read data that has moved since. The command is
refused while a running program requires the migration.`),
	}
}

func migrationCommand(verb admin.MigrationVerb, summary, about string) console.Command {
	return console.Command{
		Name: "migration " + string(verb), Args: "TABLE NAME", Min: 2, Max: 2,
		Online: true, Asks: true, OnKeys: true,
		Summary:  summary,
		About:    about + aboutMigrationCommands,
		Examples: fmt.Sprintf("kvctl migration %s accounts fill-plan", verb),
		Setup: func(f *flag.FlagSet) console.Action {
			j := migrationJob{command: admin.MigrationCommand{Verb: verb}}
			j.keys.Define(f)
			return j.run
		},
	}
}

// migrationJob is one run of a command of `kvctl migration`.
type migrationJob struct {
	command admin.MigrationCommand
	keys    console.DirKeys
}

// sendFunc carries out one request of a command.
type sendFunc func(admin.MigrationCommand) (admin.MigrationResult, error)

func (j *migrationJob) run(ctx context.Context, c *console.Console, args []string) (err error) {
	for _, name := range args {
		if !format.IsName(name) {
			return console.Usagef("%.100q is no name of a table or a migration", name)
		}
	}
	j.command.Table = args[0]
	j.command.Name = args[1]
	if c.HasAddrFlag() || !client.IsStopped(ctx, c) {
		return j.runOnline(ctx, c)
	}
	// The store is closed during the question, because a start of the service would wait for it.
	var n *kv.Node
	var store io.Closer
	closeStore := func() error {
		if n == nil {
			return nil
		}
		n = nil
		return store.Close()
	}
	defer func() { err = errors.Join(err, closeStore()) }()
	return j.askAndSend(ctx, c, func(m admin.MigrationCommand) (r admin.MigrationResult, err error) {
		if n == nil {
			n, store, err = offline.OpenSingle(ctx, c.Dir(), j.keys)
			if err != nil {
				return r, err
			}
		}
		r, err = rawtable.MigrationCommand{MigrationCommand: m, Node: n, IsStopped: true}.Run(ctx)
		if m.Preview {
			err = errors.Join(err, closeStore())
		}
		return r, err
	})
}

func (j *migrationJob) runOnline(ctx context.Context, c *console.Console) error {
	d, err := client.ConnectData(ctx, c)
	if err != nil {
		return err
	}
	return j.askAndSend(ctx, c, func(m admin.MigrationCommand) (admin.MigrationResult, error) {
		o, err := d.WriteWithRetry(ctx, c, admin.Write{Action: admin.Migrate, Migration: &m})
		return o.Migration, err
	})
}

func (j *migrationJob) askAndSend(ctx context.Context, c *console.Console, send sendFunc) error {
	m := j.command
	m.Preview = true
	found, err := send(m)
	if err != nil {
		return err
	}
	if err := c.Confirm(ctx, j.question(found)...); err != nil {
		return err
	}
	m.Preview = false
	records := 0
	for {
		result, err := send(m)
		if err != nil {
			return err
		}
		records += result.Records
		if result.After == nil {
			break
		}
		m.After = result.After
		fmt.Fprintf(c.Errs, "Records so far: %d\n", records)
	}
	if m.Verb == admin.UnfenceMigration {
		_, err = fmt.Fprintf(c.Errs, "Unfenced: %s of table %s\n", m.Name, m.Table)
		return err
	}
	_, err = fmt.Fprintf(c.Errs, "Done: %s %s of table %s\nRecords: %d\n", m.Verb, m.Name, m.Table,
		records)
	return err
}

// question returns what the operator reads before the command changes anything.
func (j *migrationJob) question(found admin.MigrationResult) []string {
	title := fmt.Sprintf("the migration %s of table %s", j.command.Name, j.command.Table)
	if j.command.Verb == admin.UnfenceMigration {
		return []string{fmt.Sprintf("This lets releases from before %s start and write again. "+
			"Such a release cannot read data that has moved since, and shows a cleared field as "+
			"empty. A migration that copies the field may then copy that empty value over the "+
			"data. It is safer to deploy a release that names the migration.", title)}
	}
	text := []string{fmt.Sprintf("Records with a marker for %s: %d", title, found.Records)}
	if found.Example != nil {
		text[0] += fmt.Sprintf(", such as %.300q", found.Example)
	}
	if found.Outdated {
		text = append(text, "A rollback has written records without marking them. Those writes "+
			"were not migrated, and after this command they never are. Nobody knows which "+
			"they are.")
	}
	switch j.command.Verb {
	case admin.RepeatMigration:
		return append(text, "Its function gets the changed ones again. If it pays a bonus or "+
			"enqueues a job, that happens a second time. If a later migration has cleared what it "+
			"reads, it may overwrite data with empty values. This cannot be undone.")
	case admin.AcceptMigration:
		return append(text, "The changed ones stay as they are. If its function copies a field, "+
			"the copies keep their old values. This cannot be undone.")
	}
	text = append(text, "Those records will never be migrated. This cannot be undone. It is safer "+
		"to run a release that declares the migration until it is done, and then to keep its name "+
		"in Options.Requires.")
	if found.Unfinished {
		text = append(text, fmt.Sprintf("Its pass has not ended, so the records after %.300q will "+
			"never be migrated either. Done stays false, and Options.Requires refuses it.",
			found.Next))
	}
	if found.Fenced {
		text = append(text, "Its fence goes too. Releases from before it can then start, and "+
			"nothing migrates what they write.")
	}
	return text
}
