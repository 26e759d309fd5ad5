package sqlcmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"

	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/internal/kvctl/sqlengine"
	"github.com/hessonite/kv/internal/textfile"
)

// Command returns the command sql.
func Command() console.Command {
	return console.Command{
		Name: "sql", Args: "STATEMENT", Min: 1, Max: 1, Online: true, Asks: true, OnKeys: true,
		Summary: "query or correct the records of tables with SQL",
		About: `It takes one statement in SQLite's dialect; - reads that from the input. Each
outermost field is a column, and SELECT * FROM kv_columns lists them. Times are
in UTC, and nested values are JSON, as in address ->> 'city'.

kvctl copies the records from one consistent snapshot into an encrypted file in
TMPDIR, and runs the statement there. It reads whole tables, unless you give
-tenant, or compare the hidden columns _id1, _id2 and so on with =. Those are
the fields of a record's ID. The other hidden columns are _id, _version,
_expires and _json. The exit status is 4 if records need Upgrade.

-past adds the tables of a backup or an archive, as past.TABLE. -attach adds the
tables of an SQLite file as NAME.TABLE, or a CSV file as the table NAME.

With -tenant, each table has only the records whose ID begins with that field.
A table that is not partitioned needs -table, and so does any table if the
tenant is a number: order 42 is not tenant 42.` + aboutWriting,
		Examples: `kvctl sql -dir data "SELECT * FROM users WHERE _id1 = 'ann'"
kvctl sql -csv "SELECT plan, count(*) FROM users GROUP BY plan"
kvctl sql -past /mnt/archive -at "1d ago" "SELECT * FROM past.users"
kvctl sql -attach vip=vip.csv "SELECT * FROM users JOIN vip USING (email)"` + examplesOfWriting,
		Setup: func(f *flag.FlagSet) console.Action {
			j := &job{flags: f}
			j.define()
			return j.run
		},
	}
}

// job is one run of the command.
type job struct {
	flags   *flag.FlagSet
	origin  data.Origin
	past    string
	tenancy data.Tenancy
	files   []sqlengine.File

	asCSV, isExact, asJSON bool
	dryRun                 bool
}

func (j *job) define() {
	f := j.flags
	j.origin.Define(f)
	f.Func("past", "add the backup or archive in `DIR` as the schema past", console.NonEmpty(&j.past))
	j.tenancy.Define(f, "only records whose ID has `PART` as its first field",
		"with -tenant: the IDs of the table `NAME` begin with a tenant")
	f.Func("attach", "add an SQLite or CSV file, as `NAME=FILE`", j.addFile)
	f.BoolVar(&j.asCSV, "csv", false, "write CSV for a spreadsheet")
	f.BoolVar(&j.isExact, "exact", false, "with -csv: for programs, with all text as it is")
	f.BoolVar(&j.asJSON, "json", false, "write a JSON object for each row")
	f.BoolVar(&j.dryRun, "dry-run", false, "show what a write would change, and stop")
}

func (j *job) addFile(arg string) error {
	name, path, _ := strings.Cut(arg, "=")
	if name == "" || path == "" {
		return errors.New("write NAME=FILE")
	}
	taken := sqlengine.Names{"main": true, "past": true, "temp": true}
	for _, f := range j.files {
		taken.Unique(f.Name)
	}
	if taken.Unique(name) != name {
		return fmt.Errorf("the name %s is taken", name)
	}
	j.files = append(j.files, sqlengine.File{Name: name, Path: path})
	return nil
}

// readsBackup reports whether the command line has -backup.
func (j *job) readsBackup() (found bool) {
	j.flags.Visit(func(f *flag.Flag) { found = found || f.Name == "backup" })
	return found
}

func (j *job) checkFlags(c *console.Console) error {
	switch {
	case j.asCSV && j.asJSON:
		return console.Usagef("give -csv or -json, not both")
	case j.isExact && !j.asCSV:
		return console.Usagef("-exact needs -csv")
	case j.isExact && console.IsTerminal(c.Out):
		return console.Usagef(
			"-exact writes control characters as they are; send it to a file or a pipe")
	case j.past != "" && j.readsBackup():
		return console.Usagef("give -past or -backup, not both")
	case j.past == "" && !j.readsBackup() && j.origin.At != "":
		return console.Usagef("-at needs -past or -backup")
	}
	if err := j.tenancy.Load(data.Notation{}); err != nil {
		return err
	}
	if j.tenancy.Given() && j.tenancy.Tenants == nil {
		return console.Usagef("-table needs -tenant")
	}
	return nil
}

func (j *job) run(ctx context.Context, c *console.Console, args []string) (err error) {
	defer sqlengine.RecoverOutOfMemory(&err)
	if err := j.checkFlags(c); err != nil {
		return err
	}
	text := args[0]
	if text == "-" {
		input, err := c.ReadValue(ctx, "-")
		if err != nil {
			return err
		}
		text = textfile.Text(input)
	}
	options, err := j.engineOptions(c)
	if err != nil {
		return err
	}
	s, err := sqlengine.Prepare(ctx, text, options)
	if err != nil {
		return err
	}
	defer s.Close() // its files are unlinked, so a failure leaves nothing behind
	switch {
	case s.Target() == nil:
		return j.query(ctx, c, s)
	case j.readsBackup():
		return errors.New("a backup can only be read; to write with its records, give it as -past")
	}
	return j.write(ctx, c, s)
}

// query prints the result of a SELECT.
func (j *job) query(ctx context.Context, c *console.Console, s *sqlengine.Statement) error {
	if err := s.Copy(ctx); err != nil {
		return err
	}
	var out output
	switch {
	case j.asCSV:
		out = newCSVOutput(c.Out, s.Columns(), j.isExact)
	case j.asJSON:
		out = newJSONOutput(c.Out, s.Columns())
	default:
		out = newTextOutput(c.Out, s.Columns())
	}
	hasRows := false
	for row, err := range s.Rows(ctx) {
		if err != nil && hasRows {
			return errors.Join(fmt.Errorf("the result is not complete: %w", err), out.close())
		}
		if err != nil {
			return err
		}
		hasRows = true
		if err := out.write(row); err != nil {
			return err
		}
	}
	if err := out.close(); err != nil {
		return err
	}
	var status error
	for _, sentence := range s.Outdated() {
		c.Complain(sentence)
		status = console.ExitLacking
	}
	return status
}
