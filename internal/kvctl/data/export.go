package data

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/source"
)

func ExportCommand() console.Command {
	return console.Command{
		Name: "export", Args: "[PREFIX...]", Max: -1, Online: true, Asks: true,
		Summary: "write entries, or the plain records of tables, as JSON Lines",
		About: `The entries are of one moment, in the order of their keys, with their expiries.
Clients go on meanwhile. The file of -out appears only when it is complete. It
is not encrypted. It loses versions and the mark Evictable, so leave caches out.
kvctl needs under 100 MiB of memory for a store of any size.

The exit status is 4 if no key has a PREFIX that was given.
By the first and the last line, import tells a whole export from a part.
With the records of a table comes the list of the migrations that have run.` +
			aboutPrefixes + `

-records is for other programs, such as DuckDB, jq and PostgreSQL. It writes
TABLE.jsonl into the new or empty directory of -out, with the JSON of one record
on each line. A table whose records are no JSON is named and left out, and so is
a single record with bad UTF-8 or a repeated name. The exit status is then 4. So
it is if records need Upgrade. Those are written as they are stored, so rewrite
them with a migration, and export again. An empty table gets an empty file.` +
			AboutTenants + AboutOrigins,
		Examples: `kvctl export -out all.jsonl
kvctl export -backup monday -out red.jsonl 'kvtable/*/r/red#' files/red/
kvctl export -backup /mnt/archive -at latest config/ | kvctl import -
kvctl export -records -tenant acme -out acme`,
		Setup: func(f *flag.FlagSet) console.Action {
			var e exportJob
			e.Origin.Define(f)
			e.Notation.Define(f)
			e.records.define(f)
			f.Func("out", "write to the new `FILE`; with -records, into that directory",
				console.NonEmpty(&e.file))
			return e.run
		},
	}
}

// exportJob is one run of the command export.
type exportJob struct {
	Origin
	Notation
	records recordsJob
	file    string
	count   int
	found   bool // a key with one of the prefixes
}

func (e *exportJob) run(ctx context.Context, c *console.Console, args []string) error {
	if e.records.wanted() {
		return e.records.run(ctx, c, e, args)
	}
	prefixes, err := e.Prefixes(args)
	if err != nil {
		return err
	}
	write := func(w io.Writer) error {
		out := bufio.NewWriterSize(w, 64<<10)
		due := console.EveryFewSeconds()
		q := admin.Query{Prefixes: withMigrations(prefixes), Export: true}
		_, _ = out.WriteString(source.FirstLine) // it goes out with the first page
		err := e.Read(ctx, c, q, func(p admin.Page) error {
			for _, entry := range p.List {
				e.found = e.found || admin.Query{Prefixes: prefixes}.Covers(entry.Key)
				if exported, ok := forExport(entry, prefixes); ok {
					_ = source.WriteLine(out, exported, true) // Flush has the error
					e.count++
				}
			}
			if due() {
				fmt.Fprintf(c.Errs, "Entries so far: %d\n", e.count)
			}
			return out.Flush()
		})
		if err != nil {
			return err
		}
		_, _ = out.WriteString(source.LastLine(e.count))
		return out.Flush()
	}
	if e.file == "" {
		err = write(c.Out)
	} else {
		err = createWhole(e.file, write)
	}
	if err != nil {
		return fmt.Errorf("the export has failed: %w", err)
	}
	fmt.Fprintf(c.Errs, "Exported: %d\n", e.count)
	if !e.found && len(args) > 0 {
		e.hintAtQuotes(c, args)
		return console.ExitLacking
	}
	return nil
}

// createWhole makes a new file that only its owner reads. It appears when it is complete and
// flushed.
func createWhole(name string, write func(io.Writer) error) error {
	if console.PathExists(name) {
		return fmt.Errorf("%s exists, and an export overwrites nothing", name)
	}
	f, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".partial-")
	if err != nil {
		return err
	}
	err = write(f)
	if err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	if err := os.Rename(f.Name(), name); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return disk.OS{}.Sync(filepath.Dir(name))
}
