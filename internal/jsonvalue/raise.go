package jsonvalue

import (
	"slices"

	"github.com/hessonite/kv/internal/program"
)

// This file says what a write owes to other programs if it raises the version of a value. The
// writer's own type is in each case the parameter own, and paths are of fields that it lacks.

// Keeps reports whether such a write must keep a field. It erases only what no type of its version
// or a higher one has, and what its own program has removed or no other needs. A program
// without a name cannot tell its own earlier fields from those of others, and so keeps all.
func (h History) Keeps(own Type, path string) bool {
	if own.program == program.Unnamed {
		return true
	}
	for _, t := range h.Types {
		if t.Version >= own.Version && t.Fields.Knows(path) {
			return true
		}
	}
	return len(h.othersThatNeed(own, path)) > 0
}

// othersThatNeed returns the programs that have had a field, unless own's is among them. It leaves
// out those that have given it up in a type which own includes. So a worker that was added after a
// conversion writes as its service does.
func (h History) othersThatNeed(own Type, path string) map[string]bool {
	knew := h.programsThatKnew(path)
	if knew[own.program] {
		return nil
	}
	for _, t := range h.Types {
		if !own.includes(t) {
			continue
		}
		for name := range t.Programs {
			delete(knew, name)
		}
	}
	return knew
}

// includes reports whether a type differs from another at most by further fields.
func (t Type) includes(other Type) bool {
	isAlike := t.Version == other.Version && t.Upgrades == other.Upgrades
	return isAlike && other.Fields != nil && other.Fields.without(t.Fields) == nil
}

func (h History) programsThatKnew(path string) map[string]bool {
	knew := map[string]bool{}
	for _, t := range h.Types {
		if !t.Fields.Knows(path) {
			continue
		}
		for name := range t.Programs {
			knew[name] = true
		}
	}
	return knew
}

// Unconverted returns the fields that another program's conversion may fill, and that such a write
// would leave empty for good. The value has some version, and holds something at the unknown paths.
func (h History) Unconverted(own Type, version int, unknown []string) []string {
	for _, t := range h.Types {
		converts := t.Current && t.Upgrades && version < t.Version && t.Version <= own.Version
		if !converts {
			continue
		}
		lacking := t.Fields.without(own.Fields)
		if len(lacking) == 0 {
			continue
		}
		if !own.Upgrades {
			return lacking
		}
		// Releases of one program differ in their fields too, and each converts all that it needs.
		for _, path := range unknown {
			if t.Fields.Knows(path) {
				continue
			}
			replaces := func(newer string) bool { return h.MayReplace(newer, path, version) }
			if t.Version == own.Version && slices.ContainsFunc(lacking, replaces) {
				return lacking
			}
			if h.belongsTo(t, own, path) {
				return lacking
			}
		}
	}
	return nil
}

// belongsTo reports whether a program of the other type needs a field.
func (h History) belongsTo(other, own Type, path string) bool {
	need := h.othersThatNeed(own, path)
	for name := range other.Programs {
		if need[name] {
			return true
		}
	}
	return false
}
