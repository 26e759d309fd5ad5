package format

import (
	"encoding/json"
	"time"

	"github.com/hessonite/kv/internal/jsonvalue"
)

// Accepted returns the key of the table's Accepted.
func (l Layout) Accepted() []byte { return []byte(l.Prefix + "a") }

// Accepted has the declarations with which programs have started. Each list has the newest last.
type Accepted struct {
	jsonvalue.History // with exact kinds

	Executables []Executable `json:"executables,omitempty"` // by their last starts

	// Descriptions is dropped by a start of v0.9, and each later start adds that of its own type.
	Descriptions Descriptions `json:"descriptions,omitempty"`

	// Ranks has no Lowest and no Raising here. A start of v0.9 drops it, and the next start then
	// derives it again.
	Ranks Ranks `json:"ranks,omitzero"`

	// What v0.8 has stored lacks the rest.
	Expiry Expiry `json:"expiry,omitzero"`
	// Only v0.9 writes these two. Named has the migrations that any release of a program has named,
	// by its main package.
	Named    map[string][]string  `json:"named,omitempty"`
	Required map[string]time.Time `json:"required,omitempty"` // since when

	// KnowsMarkers is set by each start, and dropped by one of v0.9 or earlier.
	KnowsMarkers bool `json:"knowsMarkers,omitempty"`
}

// Executable is a build that has started.
type Executable struct {
	Hash    string    `json:"hash"`
	Process string    `json:"process"`     // names its first process, and the declaration in that
	At      time.Time `json:"at,omitzero"` // its first start
	// AfterExpires is kept for v0.9, which alone sets and reads it.
	AfterExpires bool `json:"afterExpires,omitempty"`
}

// Find returns the executable with a hash, or nil.
func (a Accepted) Find(hash string) *Executable {
	for _, e := range a.Executables {
		if e.Hash == hash {
			return &e
		}
	}
	return nil
}

// Expiry is what v0.9 remembers of Options.Expires. Programs that have never had one, such as
// tools, do not count as starts here. This release only reads it, in DeriveRanks.
type Expiry struct {
	Programs    []string  `json:"programs,omitempty"`    // that have had one, by main package
	Declared    bool      `json:"declared,omitempty"`    // the last start has had one
	LastVersion int       `json:"lastVersion,omitempty"` // the ExpiresVersion of the last start
	Version     int       `json:"version,omitempty"`     // the highest of any start
	Raised      time.Time `json:"raised,omitzero"`       // the first start with that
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
