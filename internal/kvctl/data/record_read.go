package data

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json/jsontext"
	"flag"
	"fmt"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/source"
	"github.com/hessonite/kv/internal/table/rawtable"
)

func RecordGetCommand() console.Command {
	return console.Command{
		Name: "record get", Args: "TABLE PART...", Min: 2, Max: -1, Online: true, Asks: true,
		Summary: "show the record of a table that has an ID",
		About: `The exit status is 4 if there is no such table or record, or if the record needs
Upgrade. It is 2 for the wrong number of parts, or if two records fit.` + aboutParts + AboutOrigins,
		Examples: `kvctl record get subscribers acme 1603
kvctl record get -backup monday users red ann`,
		Setup: func(f *flag.FlagSet) console.Action {
			var o Origin
			o.Define(f)
			long := f.Bool("long", false, "also print the version and the expiry")
			return func(ctx context.Context, c *console.Console, args []string) error {
				name, err := parseRecordName(args)
				if err != nil {
					return err
				}
				r, err := o.find(ctx, c, name)
				if err != nil {
					return err
				}
				if *long {
					fmt.Fprintf(c.Out, "%s\t%s\t", versionOf(r.entry), expiryOf(r.entry))
				}
				_, err = fmt.Fprintln(c.Out, showValue(r.Data))
				return cmp.Or(err, r.versions.report(c))
			}
		},
	}
}

// showValue returns the value of a record as one line that is safe in a terminal. JSON stays JSON.
func showValue(data []byte) string {
	if text := jsontext.Value(data).Clone(); text.Format() == nil {
		return string(source.JSON(text))
	}
	return Notation{}.Show(data)
}

func RecordListCommand() console.Command {
	return console.Command{
		Name: "record list", Args: "TABLE [PART...]", Min: 1, Max: -1, Online: true, Asks: true,
		Summary: "list the records whose IDs begin with some parts",
		About: `It prints a line for each record: the ID as you would type it, a tab, and the
value. The exit status is 4 if it finds none, or if one needs Upgrade.` + aboutParts + AboutOrigins,
		Examples: `kvctl record list subscribers acme -limit 20
kvctl record list users -contains ann@example.com`,
		Setup: func(f *flag.FlagSet) console.Action {
			var j recordListJob
			j.Define(f)
			f.Func("contains", "only records with this `TEXT` in the key or the value",
				console.NonEmpty(&j.contains))
			f.UintVar(&j.limit, "limit", 0, "stop after `N` records")
			return j.run
		},
	}
}

// recordListJob is one run of the command record list.
type recordListJob struct {
	Origin
	contains string
	limit    uint
}

func (j *recordListJob) run(ctx context.Context, c *console.Console, args []string) error {
	name, err := parseRecordName(args)
	if err != nil {
		return err
	}
	q := admin.Query{Prefixes: name.prefixes(), Limit: int(min(j.limit, 1<<31-1))}
	if j.contains != "" {
		q.Contains = []byte(j.contains)
	}
	out := bufio.NewWriter(c.Out)
	found := 0
	var leftOut error
	old, err := j.readRecords(ctx, c, q, func(p admin.Page) error {
		for _, e := range p.List {
			r, err := rawtable.Decode(e.Key, e.Value)
			if err != nil {
				c.Complain(fmt.Sprintf("%s is left out: %v", Notation{}.Brief(e.Key), err))
				leftOut = console.ExitLacking
				continue
			}
			fmt.Fprintf(out, "%s\t%s\n", typedID(r.ID, false), showValue(r.Data))
		}
		found += len(p.List)
		return out.Flush()
	})
	switch {
	case err != nil:
		return err
	case found > 0:
		return cmp.Or(old.report(c), leftOut)
	case j.contains != "":
		c.Complain("found no record with that text in a table " + name.table)
		return console.ExitLacking
	}
	return j.explainMiss(ctx, c, name, false)
}
