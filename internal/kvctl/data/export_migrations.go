package data

import (
	"bytes"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/table/format"
)

// This file says what an export has of the migrations of its tables. One tenant may get it, so it
// must tell nothing of the records that it does not select.

// withMigrations adds the migrations of each table whose records a prefix may select.
func withMigrations(prefixes []admin.KeyPrefix) []admin.KeyPrefix {
	all := slices.Clone(prefixes)
	for _, p := range prefixes {
		table, _ := format.Locate(p) // its name may be a star
		records := table.Records()
		if table.Prefix != "" &&
			(strings.HasPrefix(string(p), records) || strings.HasPrefix(records, string(p))) {
			all = append(all, table.AllMigrations())
		}
	}
	return all
}

// forExport returns an entry as an export of some prefixes has it, and whether it has it at all.
func forExport(e admin.Entry, prefixes []admin.KeyPrefix) (admin.Entry, bool) {
	table, id := format.Locate(e.Key)
	if table.Prefix == "" || id != "" {
		e.Value = format.WithoutProvenance(e.Key, e.Value)
		return e, true
	}
	if !bytes.Equal(e.Key, table.BegunMigrations()) {
		return e, !bytes.Equal(e.Key, table.MigrationsDue())
	}
	isAskedFor := admin.Query{Prefixes: prefixes}.Covers(e.Key)
	var all format.Migrations
	if all.Decode(table, e.Key, e.Value) != nil {
		if !isAskedFor {
			e.Value = []byte("garbled") // an import refuses that as well
		}
		return e, true
	}
	// A catch-up's progress names records, and the markers say all that matters.
	all.Begun = slices.DeleteFunc(all.Begun, func(m format.Migration) bool { return m.CatchUp })
	for i := range all.Begun {
		m := &all.Begun[i]
		m.Error = ""
		m.Record = nil
		m.Cursor = nil
		if !isAskedFor {
			m.After = positionWithin(prefixes, table, m.After)
			m.Last = positionWithin(prefixes, table, m.Last)
		}
	}
	e.Value = format.EncodeMigrations(all.Begun)
	return e, true
}

// positionWithin returns a position that divides the selected records as a stored ID does, and that
// is the ID of no other record.
func positionWithin(prefixes []admin.KeyPrefix, table format.Layout, id []byte) []byte {
	key := table.Records() + string(id)
	if id == nil || (admin.Query{Prefixes: prefixes}).Covers([]byte(key)) {
		return id
	}
	position := "\x00" // no ID has this byte, nor 0xff
	for _, p := range prefixes {
		prefix := strings.Replace(string(p), format.Root+"*/", table.Prefix, 1)
		if part, ok := strings.CutPrefix(prefix, table.Records()); ok && prefix < key {
			position = max(position, part+"\xff")
		}
	}
	return []byte(position)
}
