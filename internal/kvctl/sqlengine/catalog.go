package sqlengine

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/table/format"
)

// Table is a table of the store.
type Table struct {
	Schema string // "main" or "past"
	Name   string
	// Columns begins with those that are no fields of the record, in the order of the constants below.
	Columns     []Column
	Version     int // of the type
	Partitioned bool
	Codec       bool
	// Guessed says that no description of the type is stored. Names are then in lower case, and any
	// field may be a pointer.
	Guessed bool

	sqlName  string
	upgrades bool
	fields   map[string]int // the positions in Columns, by the exact names
}

// Column is a column of a Table.
type Column struct {
	jsonvalue.Column
	SQLName string
	// Hidden says that the column is no field of the record.
	Hidden bool
}

// maxIDFields is how many fields of an ID have a column.
const maxIDFields = 8

// The positions of the hidden columns. They come first, because SQLite reports the use of only the
// first 63 columns one by one.
const (
	idColumn      = 0 // _id1 is at 1, and so on
	versionColumn = maxIDFields + 1
	expiresColumn = maxIDFields + 2
	jsonColumn    = maxIDFields + 3
	firstField    = maxIDFields + 4
)

// keyColumn is the kind of _id1, _id2 and so on. Each value has the type that it has in the key.
const keyColumn jsonvalue.ColumnKind = "any"

// Field returns the position in Columns of a member of a record's JSON, or -1. As in decoding, the
// exact name comes before one that differs in case.
func (t *Table) Field(member string) int {
	if i, found := t.fields[member]; found {
		return i
	}
	return slices.IndexFunc(t.Columns, func(c Column) bool {
		return !c.Hidden && strings.EqualFold(c.Name, member)
	})
}

// isListed reports whether SELECT * has a column. Without fields, it has _id and _json.
func (t *Table) isListed(column int) bool {
	hasFields := len(t.Columns) > firstField
	return column >= firstField || (!hasFields && (column == idColumn || column == jsonColumn))
}

// named returns the position of the column with a name in SQL, or -1.
func (t *Table) named(name string) int {
	return slices.IndexFunc(t.Columns, func(c Column) bool { return fold(c.SQLName) == fold(name) })
}

// label returns the name of the table for messages.
func (t *Table) label() string {
	if t.Schema == mainSchema {
		return t.Name
	}
	return t.Schema + "." + t.Name
}

func layoutOf(table string) format.Layout { return format.Layout{Prefix: format.Root + table + "/"} }

// declarations is what programs have stored about a table.
type declarations struct {
	accepted format.Accepted
	types    format.Types
	schema   format.Schema
}

// readCatalog returns the tables that programs have prepared in a source, in the order of their
// names.
func readCatalog(ctx context.Context, schema string, read Source) ([]*Table, error) {
	all := layoutOf("*")
	q := admin.Query{Prefixes: []admin.KeyPrefix{all.Accepted(), all.Types(), all.AnySchema()}}
	found := map[string]*declarations{}
	err := read(ctx, q, func(p admin.Page) error {
		for _, e := range p.List {
			layout, _ := format.Locate(e.Key)
			if found[layout.Name()] == nil {
				found[layout.Name()] = &declarations{}
			}
			found[layout.Name()].add(layout, e)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	var tables []*Table
	names := Names{}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		t := found[name].table(schema, name)
		t.sqlName = name
		if strings.HasPrefix(fold(name), "sqlite_") { // SQLite keeps those names for itself
			t.sqlName = ":" + name
		}
		t.sqlName = names.Unique(t.sqlName)
		tables = append(tables, t)
	}
	return tables, nil
}

// findUnprepared returns a table that has nothing but records, or nil.
func findUnprepared(ctx context.Context, schema, name string, read Source) (t *Table, _ error) {
	records := []byte(layoutOf(name).Records())
	q := admin.Query{Prefixes: []admin.KeyPrefix{records}, Limit: 1, KeysOnly: true}
	err := read(ctx, q, func(p admin.Page) error {
		for _, e := range p.List {
			layout, _ := format.Locate(e.Key)
			t = new(declarations).table(schema, name)
			t.sqlName = name
			t.Partitioned = layout.Partitioned
		}
		return nil
	})
	return t, err
}

// add takes a garbled entry for an empty one. The table then has fewer columns, and the statements
// on other tables still work.
func (d *declarations) add(layout format.Layout, e admin.Entry) {
	switch {
	case bytes.Equal(e.Key, layout.Accepted()):
		d.accepted, _ = format.DecodeAccepted(e.Value)
	case bytes.Equal(e.Key, layout.Types()):
		d.types, _ = format.DecodeTypes(e.Value)
	case bytes.Equal(e.Key, layout.AnySchema()):
		d.schema, _ = format.DecodeSchema(e.Value)
	}
}

func (d *declarations) table(schema, name string) *Table {
	d.accepted.Adopt(d.types)
	described := d.accepted.Description()
	t := &Table{Schema: schema, Name: name, Version: described.Version,
		Partitioned: d.schema.Partitioned, Codec: described.Codec, Guessed: described.Guessed,
		upgrades: described.Upgrades, fields: map[string]int{}, Columns: hiddenColumns()}
	names := Names{}
	for _, c := range described.Columns {
		t.fields[c.Name] = len(t.Columns)
		t.Columns = append(t.Columns, Column{Column: c, SQLName: names.Unique(c.Name)})
	}
	for i := range firstField { // a field such as _id keeps its name
		t.Columns[i].SQLName = names.Unique(t.Columns[i].Name)
	}
	return t
}

func hiddenColumns() (columns []Column) {
	add := func(name string, kind jsonvalue.ColumnKind, zero string) {
		c := jsonvalue.Column{Name: name, Kind: kind, Zero: json.RawMessage(zero)}
		columns = append(columns, Column{Column: c, Hidden: true})
	}
	add("_id", jsonvalue.TextColumn, `""`)
	for i := range maxIDFields {
		add("_id"+strconv.Itoa(i+1), keyColumn, "null")
	}
	add("_version", jsonvalue.IntegerColumn, "0")
	add("_expires", jsonvalue.TimeColumn, "null")
	add("_json", jsonvalue.JSONColumn, "{}")
	return columns
}

// Names hands out names that differ in more than their case, as SQL needs them.
type Names map[string]bool

// Unique returns the name, with ":2", ":3" and so on at its end if it is taken.
func (taken Names) Unique(name string) string {
	unique := name
	for n := 2; taken[fold(unique)]; n++ {
		unique = fmt.Sprintf("%s:%d", name, n)
	}
	taken[fold(unique)] = true
	return unique
}

// fold returns the form in which SQLite compares names. It ignores only the case of ASCII letters.
func fold(name string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, name)
}
