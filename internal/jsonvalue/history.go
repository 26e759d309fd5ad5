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
	// Starts has the latest starts, back to the first start of the last type, and the last start of
	// each host that has had none since. They tell which type a deployment builds on.
	Starts []Start `json:"starts"`
}

// Start says that a host has started with a type.
type Start struct {
	Host  string `json:"host,omitempty"`
	Place int    `json:"type"`            // in History.Types
	Early bool   `json:"early,omitempty"` // it came before the first start of the last type
}

// Type is the type of a program's values.
type Type struct {
	Version  int    `json:"version,omitempty"`
	Upgrades bool   `json:"upgrades,omitempty"` // the program converts values of lower versions
	Hash     string `json:"hash"`               // of the fields
	Fields   Fields `json:"fields,omitempty"`   // nil if they are unknown, or of long ago
}

const (
	startsPerHost = 16
	keptStarts    = 256
	keptFields    = 32 // of so many of the last types
)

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
func (h History) Clash(host string, next Type) (_ Difference, clashes bool) {
	if h.place(next) >= 0 {
		return Difference{}, false
	}
	earlier := h.readAsTheyAre(next)
	var renaming Difference
	fits := len(earlier) == 0 || h.hasAllFieldsOf(next)
	for i, place := range earlier {
		d := Compare(h.Types[place].Fields, next.Fields)
		if len(d.Changed) > 0 {
			return Difference{Changed: d.Changed}, true
		} else if i == len(earlier)-1 || h.mayFollow(host, place) {
			renaming = d
			fits = fits || len(d.Dropped) == 0 || len(d.Added) == 0
		}
	}
	if fits {
		return Difference{}, false
	}
	return renaming, true
}

// mayFollow reports whether the next program of a host may build on a type, as after a rollback. A
// host goes by its own starts, so a late worker is no rollback to it. A new host goes by all.
func (h History) mayFollow(host string, place int) bool {
	isKnown := slices.ContainsFunc(h.Starts, func(s Start) bool { return s.Host == host })
	return slices.ContainsFunc(h.Starts, func(s Start) bool {
		return s.Place == place && (s.Host == host || !isKnown && !s.Early)
	})
}

// hasAllFieldsOf reports whether a type adds no field to that of some start, as the type of a tool
// that needs only a few.
func (h History) hasAllFieldsOf(next Type) bool {
	for place, t := range h.Types {
		if t.Fields != nil && h.hasStarted(place) && len(Compare(t.Fields, next.Fields).Added) == 0 {
			return true
		}
	}
	return false
}

func (h History) hasStarted(place int) bool {
	return slices.ContainsFunc(h.Starts, func(s Start) bool { return s.Place == place })
}

// Knows reports whether some type has a field.
func (h History) Knows(path string) bool {
	return slices.ContainsFunc(h.Types, func(t Type) bool { return t.Fields.Knows(path) })
}

// MayReplace reports whether a field may hold what an older one held in some version. A higher
// version must have brought it with a conversion, while the older one was still there. Without a
// record of that time, anything may be.
func (h History) MayReplace(newer, older string, version int) bool {
	for place, t := range h.Types {
		before := History{Types: h.Types[:place]}
		if t.Version <= version || !t.Fields.Knows(newer) || len(before.readAsTheyAre(t)) > 0 {
			continue
		}
		converted := before.readAsTheyAre(Type{Version: t.Version})
		if len(converted) == 0 {
			return true
		}
		hadNewer := slices.ContainsFunc(converted,
			func(i int) bool { return h.Types[i].Fields.Knows(newer) })
		last := h.Types[converted[len(converted)-1]]
		if !hadNewer && (last.Fields.Knows(older) || t.Fields.Knows(older)) {
			return true
		}
	}
	return !h.Knows(newer)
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
func (h *History) Start(host string, t Type) (changed bool) {
	place := h.place(t)
	if place < 0 {
		place = len(h.Types)
		h.Types = append(h.Types, t)
		h.Starts = lastOfEachHost(h.Starts)
	}
	start := Start{Host: host, Place: place}
	var own, others []Start
	for _, s := range h.Starts {
		if s.Host != host {
			others = append(others, s)
		} else if !s.Early {
			own = append(own, s)
		}
	}
	if len(own) > 0 && !slices.ContainsFunc(own, func(s Start) bool { return s != start }) {
		return false
	}
	h.Types[place].Fields = maps.Clone(t.Fields)
	h.Starts = tail(append(others, tail(append(own, start), startsPerHost)...), keptStarts)
	for i := range len(h.Types) - keptFields {
		if !h.hasStarted(i) {
			h.Types[i].Fields = nil
		}
	}
	return true
}

// lastOfEachHost returns what a new type leaves of the starts.
func lastOfEachHost(starts []Start) (early []Start) {
	for i, s := range starts {
		if !slices.ContainsFunc(starts[i+1:], func(later Start) bool { return later.Host == s.Host }) {
			s.Early = true
			early = append(early, s)
		}
	}
	return early
}

func tail(starts []Start, most int) []Start { return starts[max(0, len(starts)-most):] }
