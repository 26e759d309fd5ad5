package data

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/keypart"
	"github.com/hessonite/kv/internal/table/rawtable"
)

// This file finds the record that a command line names, or says why there is none.

// sampleSize is how many IDs of a table tell how many parts its IDs have.
const sampleSize = 100

// recordName is a table, and an ID or its beginning.
type recordName struct {
	table string
	words []string
	ids   []string // that the words can stand for
}

// foundRecord is a record with the entry that holds it.
type foundRecord struct {
	*format.Record
	entry admin.Entry
	table format.Layout
	// versions tells whether it needs Upgrade.
	versions recordVersions
}

// parseRecordName takes a table, and then the parts of an ID.
func parseRecordName(args []string) (name recordName, err error) {
	name.table = args[0]
	name.words = args[1:]
	if !format.IsName(name.table) {
		return name, console.Usagef("%.100q is no name of a table; give the name, and then each "+
			"part of the ID as a word of its own", name.table)
	}
	name.ids, err = idsFor(name.words)
	return name, err
}

func (name recordName) String() string {
	var words []string
	for _, word := range name.words {
		words = append(words, admin.Quote(word))
	}
	return fmt.Sprintf("%.300s", strings.Join(words, " "))
}

// prefixes returns the keys that the record can have, whether or not the table is partitioned.
// Those of longer IDs begin with them.
func (name recordName) prefixes() (all []admin.KeyPrefix) {
	for _, id := range name.ids {
		all = append(all, RecordsOf(name.table, id), RecordsOf(name.table, keypart.Tagged(id)))
	}
	return all
}

// collect returns the reading that appends the entries of a query to a list.
func collect(q admin.Query, into *[]admin.Entry) reading {
	return reading{q, func(p admin.Page) error {
		*into = append(*into, p.List...)
		return nil
	}}
}

// find returns the one record that has the name.
func (o *Origin) find(
	ctx context.Context, c *console.Console, name recordName,
) (*foundRecord, error) {
	var entries, types []admin.Entry
	var readings []reading
	for _, key := range name.prefixes() {
		readings = append(readings, collect(admin.Query{Key: key}, &entries))
	}
	readings = append(readings, collect(admin.Query{Key: TableNamed(name.table).Types()}, &types))
	if err := o.readAll(ctx, c, readings...); err != nil {
		return nil, err
	}
	if len(entries) == 0 {
		return nil, o.explainMiss(ctx, c, name, true)
	}
	if len(entries) > 1 {
		return nil, ambiguity(name, entries)
	}
	found := &foundRecord{entry: entries[0], versions: newRecordVersions()}
	found.table, _ = format.Locate(found.entry.Key)
	var err error
	found.Record, err = rawtable.Decode(found.entry.Key, found.entry.Value)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", Notation{}.Brief(found.entry.Key), err)
	}
	found.versions.noteRecords(entries)
	return found, found.versions.noteTypes(admin.Page{List: types})
}

func (r *foundRecord) String() string {
	return fmt.Sprintf("record %.300s of table %s", typedID(r.ID, false), r.table.Name())
}

// ambiguity returns the error for a name that fits several records.
func ambiguity(name recordName, entries []admin.Entry) error {
	text := fmt.Sprintf("%d records of table %s fit %s; name one of them:", len(entries),
		name.table, name)
	for _, e := range entries {
		_, id := format.Locate(e.Key)
		text += "\n" + typedID(id, true)
	}
	return console.Usagef("%s", text)
}

// explainMiss returns the error for a name that no record has. A wrong number of parts is a fault
// of the command line, so that a script does not take the record for erased. Unless the ID is
// whole, fewer parts are no fault.
func (o *Origin) explainMiss(
	ctx context.Context, c *console.Console, name recordName, whole bool,
) error {
	table := TableNamed(name.table)
	first := func(limit int, prefixes ...admin.KeyPrefix) admin.Query {
		return admin.Query{Prefixes: prefixes, Limit: limit, KeysOnly: true}
	}
	var anyKey, sample []admin.Entry
	err := o.readAll(ctx, c,
		collect(first(1, []byte(table.Prefix)), &anyKey),
		collect(first(1, name.prefixes()...), &sample),
		collect(first(sampleSize, []byte(table.Records())), &sample))
	if err != nil {
		return err
	}
	idOf := func(e admin.Entry) string {
		_, id := format.Locate(e.Key)
		return id
	}
	fits := func(e admin.Entry) bool {
		parts := len(keypart.Split(idOf(e)))
		return parts == len(name.words) || (!whole && parts > len(name.words))
	}
	switch {
	case len(anyKey) == 0:
		c.Complain("there is no table " + name.table + "; `kvctl tables` lists the tables")
	case len(sample) == 0:
		c.Complain("table " + name.table + " has no records")
	case !slices.ContainsFunc(sample, fits):
		id := idOf(sample[0])
		fault := "few"
		if len(keypart.Split(id)) < len(name.words) {
			fault = "many"
		}
		return console.Usagef("too %s parts: the IDs of table %s have %d, such as %.300s", fault,
			name.table, len(keypart.Split(id)), typedID(id, false))
	case whole:
		c.Complain(fmt.Sprintf("table %s has no record %s", name.table, name))
	default:
		c.Complain(fmt.Sprintf("no ID in table %s begins with %s", name.table, name))
	}
	return console.ExitLacking
}
