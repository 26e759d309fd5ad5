package jsonvalue

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
)

// History has the types with which programs have started on one table or queue. It finds the
// deployment that renames a field or changes its type. Stored values cannot tell that, because they
// keep dropped fields for ever. It is stored as JSON, and the zero value is empty.
type History struct {
	Types []Type `json:"types"` // in the order of their first start
	// Starts has the places in Types of the latest starts, back to the first start of the last type.
	// After a rollback, the next deployment builds on one of those.
	Starts []int `json:"starts"`
}

// Type is the type of a program's values.
type Type struct {
	Version  int    `json:"version,omitempty"`
	Upgrades bool   `json:"upgrades,omitempty"` // the program converts values of lower versions
	Hash     string `json:"hash"`               // of the fields
	Fields   Fields `json:"fields,omitempty"`   // nil if they are unknown, or of long ago
}

// A history keeps so many starts, and the fields of so many of the last types.
const keptStarts, keptFields = 16, 32

// NewType returns a Type with its hash.
func NewType(fields Fields, version int, upgrades bool) Type {
	text, _ := json.Marshal(fields) // it has only texts, and sorts them
	sum := sha256.Sum256(text)
	return Type{version, upgrades, hex.EncodeToString(sum[:8]), fields}
}

func (h History) place(t Type) int {
	return slices.IndexFunc(h.Types, func(known Type) bool {
		return known.Version == t.Version && known.Hash == t.Hash && known.Upgrades == t.Upgrades
	})
}

// Version returns the highest version that a program has had, or 0.
func (h History) Version() (highest int) {
	for _, t := range h.Types {
		highest = max(highest, t.Version)
	}
	return highest
}

// Clash returns why a program of this type would misread what earlier ones have stored: it changes
// the type of a field, or both drops a field and adds one. A type that has started before never
// clashes. Where the starts leave open which type the program follows, one that fits is enough.
func (h History) Clash(next Type) (_ Difference, clashes bool) {
	if h.place(next) >= 0 {
		return Difference{}, false
	}
	earlier := h.readAsTheyAre(next)
	var renaming Difference
	fits := len(earlier) == 0
	for i, place := range earlier {
		d := Compare(h.Types[place].Fields, next.Fields)
		if len(d.Changed) > 0 {
			return Difference{Changed: d.Changed}, true
		} else if i == len(earlier)-1 || slices.Contains(h.Starts, place) {
			renaming = d
			fits = fits || len(d.Dropped) == 0 || len(d.Added) == 0
		}
	}
	if fits {
		return Difference{}, false
	}
	return renaming, true
}

// readAsTheyAre returns the places of the types of the latest version whose values a program would
// decode without a conversion.
func (h History) readAsTheyAre(next Type) (places []int) {
	for place, t := range h.Types {
		if t.Version > next.Version || t.Version < next.Version && next.Upgrades {
			continue
		} else if len(places) > 0 && t.Version > h.Types[places[0]].Version {
			places = nil
		}
		if len(places) == 0 || t.Version == h.Types[places[0]].Version {
			places = append(places, place)
		}
	}
	return slices.DeleteFunc(places, func(place int) bool { return h.Types[place].Fields == nil })
}

// Start notes that a program has started, and reports whether that has changed the history.
func (h *History) Start(t Type) (changed bool) {
	place := h.place(t)
	if place < 0 {
		place = len(h.Types)
		h.Types, h.Starts = append(h.Types, t), nil
	} else if len(h.Starts) > 0 && slices.Min(h.Starts) == place && slices.Max(h.Starts) == place {
		return false
	}
	h.Types[place].Fields = maps.Clone(t.Fields)
	h.Starts = append(h.Starts[max(0, len(h.Starts)-keptStarts+1):], place)
	for i := range len(h.Types) - keptFields {
		if !slices.Contains(h.Starts, i) {
			h.Types[i].Fields = nil
		}
	}
	return true
}
