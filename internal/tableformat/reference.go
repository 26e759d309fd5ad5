package tableformat

import (
	"encoding/json"
	"strings"
)

// Only programs know what a reference means. These keys let kvctl ask them for its orphans.

// References returns the prefix of the keys that name the references from and to the table.
func (l Layout) References() string { return l.Prefix + "f/" }

// Reference says that an index of some table, which may be this one, is a reference from or to
// this table. It counts only while the schema of that table keeps the index.
func (l Layout) Reference(table, index string) []byte {
	return []byte(l.References() + table + "/" + index)
}

// ParseReference undoes Reference.
func (l Layout) ParseReference(key []byte) (table, index string) {
	table, index, _ = strings.Cut(strings.TrimPrefix(string(key), l.References()), "/")
	return table, index
}

// Orphans returns the key of the Orphans that a program has found for a Request.
func (l Layout) Orphans() []byte { return []byte(l.Prefix + "b/orphans") }

// Orphans are the records of a table that refer to a record which does not exist.
type Orphans struct {
	Request string   `json:"request"` // the version of the Request
	Count   int      `json:"count"`
	First   []string `json:"first,omitempty"` // some IDs, as people read them
}

// Encode returns the value of Layout.Orphans.
func (o Orphans) Encode() []byte {
	value, _ := json.Marshal(o) // it has only a number and texts
	return value
}
