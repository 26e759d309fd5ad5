package data

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
)

// recordVersions finds the records that need Upgrade. Only the service can do that, so a bare
// record of a lower Version would pass for a current one: a price in euros for one in cents.
type recordVersions struct {
	lowest  map[string]int // of the records that were read, by the name of the table
	highest map[string]int // of those, and of the programs that have prepared the table
}

func newRecordVersions() recordVersions {
	return recordVersions{map[string]int{}, map[string]int{}}
}

// readRecords is Read for a command that shows records without their versions. If the command
// succeeds, it ends with the result of report.
func (o *Origin) readRecords(
	ctx context.Context, c *console.Console, q admin.Query, f func(admin.Page) error,
) (recordVersions, error) {
	v := newRecordVersions()
	types := admin.Query{Prefixes: []admin.KeyPrefix{TableNamed("*").Types()}}
	if table, _ := format.Locate(q.Key); table.Prefix != "" {
		types = admin.Query{Key: table.Types()}
	}
	err := o.readAll(ctx, c,
		reading{q, func(p admin.Page) error {
			v.noteRecords(p.List)
			return f(p)
		}},
		reading{types, v.noteTypes})
	return v, err
}

func (v recordVersions) noteRecords(entries []admin.Entry) {
	for _, e := range entries {
		r, err := rawtable.Decode(e.Key, e.Value)
		if err != nil {
			continue
		}
		table, _ := format.Locate(e.Key)
		name := table.Name()
		if lowest, seen := v.lowest[name]; !seen || r.Version < lowest {
			v.lowest[name] = r.Version
		}
		v.highest[name] = max(v.highest[name], r.Version)
	}
}

func (v recordVersions) noteTypes(p admin.Page) error {
	for _, e := range p.List {
		table, _ := format.Locate(e.Key)
		if _, seen := v.lowest[table.Name()]; !seen || !bytes.Equal(e.Key, table.Types()) {
			continue
		}
		types, err := format.DecodeTypes(e.Value)
		if err != nil {
			return fmt.Errorf("table %s: %w", table.Name(), err)
		}
		v.highest[table.Name()] = max(v.highest[table.Name()], types.Version())
	}
	return nil
}

// report names the tables of which old records were read.
func (v recordVersions) report(c *console.Console) (err error) {
	for _, name := range slices.Sorted(maps.Keys(v.lowest)) {
		if v.lowest[name] < v.highest[name] {
			c.Complain(fmt.Sprintf("table %s has version %d, but records of version %d; they are "+
				"shown as stored, without Upgrade, until a migration has rewritten them", name,
				v.highest[name], v.lowest[name]))
			err = console.ExitLacking
		}
	}
	return err
}
