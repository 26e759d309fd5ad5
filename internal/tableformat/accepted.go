package tableformat

import (
	"encoding/json"

	"github.com/hessonite/kv/internal/jsonvalue"
)

// Accepted returns the key of the table's Accepted.
func (l Layout) Accepted() []byte { return []byte(l.Prefix + "a") }

// Accepted has the declarations with which programs have started. It has a key of its own, because
// v0.7 drops what it does not know when it writes the Types or the schema. Each list has the newest
// last. A fingerprint is a hash of what a function returns for made-up values.
type Accepted struct {
	jsonvalue.History // with exact kinds

	ID          []string            `json:"id,omitempty"`      // fingerprints
	Indexes     map[string][]string `json:"indexes,omitempty"` // fingerprints, by Index.Label
	Expires     []string            `json:"expires,omitempty"` // fingerprints; empty for none
	Executables []Executable        `json:"executables,omitempty"`
}

// Executable is one that has started.
type Executable struct {
	Hash    string `json:"hash"`
	Process string `json:"process"` // a random name of the first process in which it has
}

// DecodeAccepted decodes the value of Layout.Accepted, which is empty in a table that has none.
func DecodeAccepted(value []byte) (a Accepted, _ error) {
	if len(value) > 0 && json.Unmarshal(value, &a) != nil {
		return Accepted{}, ErrTypesFormat
	}
	return a, nil
}

// Encode undoes DecodeAccepted.
func (a Accepted) Encode() []byte {
	value, _ := json.Marshal(a) // it has only numbers, bools and texts
	return value
}
