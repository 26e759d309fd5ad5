package data

import (
	"bytes"
	"cmp"
	"context"
	"flag"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/sheet"
	"github.com/hessonite/kv/internal/kvctl/source"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
)

// csvJob is a scan that writes records as CSV.
type csvJob struct {
	on, exact bool
	separator string
}

func (j *csvJob) define(f *flag.FlagSet) {
	f.BoolVar(&j.on, "csv", false, "write the records of a table as CSV")
	f.BoolVar(&j.exact, "exact", false, "with -csv: for programs, with all text as it is")
	f.StringVar(&j.separator, "separator", ",", "the `CHARACTER` between the cells of -csv: , or ;")
}

// wanted reports whether one of the flags was given.
func (j *csvJob) wanted() bool { return j.on || j.exact || j.separator != "," }

func (j *csvJob) run(
	ctx context.Context, c *console.Console, o Origin, l entryFormat, q admin.Query,
) error {
	switch {
	case !j.on && j.exact:
		return console.Usagef("-exact needs -csv")
	case j.exact && console.IsTerminal(c.Out):
		return console.Usagef(
			"-exact writes control characters as they are; send it to a file or a pipe")
	case !j.on || (j.separator != "," && j.separator != ";"):
		return console.Usagef("-separator is a comma or a semicolon, for -csv")
	case l.json || l.keysOnly:
		return console.Usagef("-csv goes with neither -json nor -keys")
	case !onlyRecords(q.Prefixes):
		return console.Usagef(
			"-csv is for the records of a table; give a PREFIX like kvtable/NAME/r/")
	}
	out := sheet.NewWriter(c.Out, rune(j.separator[0]))
	found := 0
	out.Exact = j.exact
	versions, err := o.readRecords(ctx, c, q, func(p admin.Page) error {
		for _, e := range p.List {
			if err := out.Write(l.row(e)); err != nil {
				return err
			}
		}
		found += len(p.List)
		return nil
	})
	if err != nil {
		return err
	}
	if found == 0 {
		c.Complain("no record was found; `kvctl tables` lists the tables")
	}
	return cmp.Or(out.Close(), versions.report(c))
}

// onlyRecords narrows the prefix of a whole table to its records, and reports whether all prefixes
// then select nothing else.
func onlyRecords(prefixes []admin.KeyPrefix) bool {
	for i, p := range prefixes {
		table, _ := format.Locate(p)
		if string(p) == table.Prefix {
			prefixes[i] = []byte(table.Records())
		} else if table.Prefix == "" || !bytes.HasPrefix(p, []byte(table.Records())) {
			return false
		}
	}
	return len(prefixes) > 0
}

// row returns the cells of a record. Parentheses set the columns apart that are no fields.
func (l entryFormat) row(e admin.Entry) []sheet.Cell {
	row := []sheet.Cell{sheet.Text("(key)", l.Show(e.Key))}
	if l.long {
		expires := "never"
		if e.Expires != 0 {
			expires = source.FormatTime(e.Expires)
		}
		row = append(row, sheet.Text("(version)", e.Version), sheet.Text("(expires)", expires))
	}
	if r, err := rawtable.Decode(e.Key, e.Value); err == nil {
		e.Value = r.Data
	}
	if fields, isJSON := sheet.Fields("(value)", e.Value); isJSON {
		return append(row, fields...)
	}
	return append(row, sheet.Text("(value)", l.Show(e.Value)))
}
