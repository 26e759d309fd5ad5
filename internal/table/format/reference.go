package format

import (
	"encoding/json"

	"github.com/hessonite/kv"
)

// Referrer is a reference as the schema of its parents has it: an index of some table, which may be
// the same one, whose keys are their IDs.
type Referrer struct {
	Table  string `json:"table"`
	Index  string `json:"index"`
	Number int    `json:"number"` // of the index
	// Cascade tells a rewind what a deletion has taken along. It lets nobody delete: a program
	// that lacks the reference may be a rollback, and a later release may mean to keep the records.
	Cascade bool `json:"cascade,omitempty"`
}

func (r Referrer) hasBadName() bool { return !IsName(r.Table) || !IsName(r.Index) }

// Is reports whether the referrer is that of an index.
func (r Referrer) Is(table, index string) bool { return r.Table == table && r.Index == index }

// HoldsIn reports whether the schema of the referring table still has the index. If not, the
// referrer counts for nothing.
func (r Referrer) HoldsIn(child Schema) bool {
	x := child.Named(r.Index)
	return x.Kept() && x.Number == r.Number
}

// Child returns the layout of the referring table, and whether the reference holds. It reads the
// copy of that table's schema beside a key.
func (r Referrer) Child(from kv.Reader, beside []byte) (child Layout, holds bool, _ error) {
	child.Prefix = Root + r.Table + "/"
	copies, err := from.GetMany([][]byte{child.SchemaBeside(beside)})
	if err != nil {
		return child, false, err
	}
	s, err := DecodeSchema(copies[0].Value)
	if err != nil {
		return child, false, err
	}
	child.Partitioned = s.Partitioned
	return child, r.HoldsIn(s), nil
}

// OldReferences returns the prefix of the keys in which v0.7 names a table's references. Stores
// and exports still have them. Nothing obeys them, and an import leaves them out.
func (l Layout) OldReferences() string { return l.Prefix + "f/" }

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
