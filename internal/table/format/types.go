package format

import (
	"encoding/json"
	"errors"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue"
)

// Types has the types and versions of the programs that have prepared a table, with the kinds that
// v0.7 knows. Readers of newer records and kvctl use it. Prepare goes by Accepted.
type Types = jsonvalue.History

// ErrTypesFormat means that the key Layout.Types or Layout.Accepted holds something else.
var ErrTypesFormat = errors.New("the table's list of types is in no format that this release knows")

// Types returns the key of the table's Types.
func (l Layout) Types() []byte { return []byte(l.Prefix + "t") }

// CursorSecret returns the key of the random bytes with which v0.7 encrypted cursors. A table
// may still have it.
func (l Layout) CursorSecret() []byte { return []byte(l.Prefix + "k") }

// WriteTypes replaces the table's Types.
func (l Layout) WriteTypes(tx *kv.Tx, types Types) {
	value, _ := json.Marshal(types) // it has only numbers, bools and texts
	tx.Set(l.Types(), value, kv.Reserved())
}

// DecodeTypes decodes the value of Layout.Types, which is empty in a table that has none.
func DecodeTypes(value []byte) (types Types, _ error) {
	if len(value) > 0 && json.Unmarshal(value, &types) != nil {
		return Types{}, ErrTypesFormat
	}
	return types, nil
}
