package format

import (
	"bytes"
	"encoding/json"

	"github.com/hessonite/kv/internal/table/keypart"
)

// LastNumber returns the last number of a sequence, if an entry is the record that holds it. Only
// the record tells that: it has exactly these fields, and the first two make up its ID.
func LastNumber(key, value []byte) (last int64, isSequence bool) {
	table, id := Locate(key)
	if id == "" {
		return 0, false
	}
	raw, err := table.Raw(value)
	if err != nil {
		return 0, false
	}
	_, data, err := raw.Value()
	if err != nil || !bytes.Contains(data, []byte(`"Scope"`)) { // spares most records the decoding
		return 0, false
	}
	var fields struct {
		Scope, Table string
		Last         *int64
	}
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	if d.Decode(&fields) != nil || fields.Last == nil {
		return 0, false
	}
	numbered := keypart.Append(nil, fields.Table)
	if string(keypart.ASCII(id)) != fields.Scope+string(numbered) {
		return 0, false
	}
	return *fields.Last, true
}

// CoversSequence reports whether a key holds the last number of a sequence, which another value
// would not raise. Writing that value could only make the sequence give a number twice. It is nil
// for a deletion.
func CoversSequence(key, stored, other []byte) bool {
	last, isSequence := LastNumber(key, stored)
	if !isSequence {
		return false
	}
	next, _ := LastNumber(key, other)
	return next <= last
}
