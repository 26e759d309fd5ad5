package jsonvalue

import (
	"maps"
	"slices"
)

// This file compares a new type with the current ones of a History.

// Doubt says how a new type may misread the values that a current one has written.
type Doubt struct {
	Of Type // the current one
	// Difference has Dropped and Added only if it looks like a renaming.
	Difference
	Swapped []string // those of Changed in which bytes and text are swapped
	// Narrowed has the new kinds of those of Changed whose values may decode to something else.
	Narrowed Fields
}

// Doubts returns why a program of some type may misread stored values: a field has another kind that
// is no wider, or it may have been renamed. A type that has started before raises none.
func (h History) Doubts(next Type) (doubts []Doubt) {
	if h.Has(next) {
		return nil
	}
	nearest := h.nearest(next)
	renamings := h.renamings(h.previous(next), next)
	for place, old := range h.Types {
		if !old.isComparedWith(next) {
			continue
		}
		d := Doubt{Of: old, Difference: renamings[place]}
		fields := next.fieldsBeside(old)
		for _, path := range old.changedIn(next) {
			// The program that this one builds on may have read those values in the same way.
			if slices.ContainsFunc(nearest, func(i int) bool {
				near := h.Types[i]
				return near.reads(old) && near.Fields[path] == next.fieldsBeside(near)[path]
			}) {
				continue
			}
			d.Changed = append(d.Changed, path)
			if fields[path].swaps(old.Fields[path]) {
				d.Swapped = append(d.Swapped, path)
			}
			if fields[path].narrows() {
				if d.Narrowed == nil {
					d.Narrowed = Fields{}
				}
				d.Narrowed[path] = fields[path]
			}
		}
		if d.Changed != nil || d.Dropped != nil {
			doubts = append(doubts, d)
		}
	}
	return doubts
}

// renamings returns, by their places, how a type differs from the previous ones. It returns nil
// unless, against each of them, the type drops a path and adds one that no type has had.
func (h History) renamings(previous []int, next Type) map[int]Difference {
	isOld := func(path string) bool {
		return slices.ContainsFunc(h.Types,
			func(t Type) bool { return t.Version <= next.Version && t.Fields[path] != "" })
	}
	found := map[int]Difference{}
	for _, place := range previous {
		old := h.Types[place]
		fields := next.fieldsBeside(old)
		d := Difference{Dropped: old.Fields.without(fields),
			Added: slices.DeleteFunc(fields.without(old.Fields), isOld)}
		if len(d.Dropped) == 0 || len(d.Added) == 0 {
			return nil
		}
		found[place] = d
	}
	return found
}

// previous returns the places of the types that a new one may replace: the nearest of its own
// program, if that has any. So a tool with fewer fields hides no renaming. Of several, those count
// that the program has not left behind.
func (h History) previous(next Type) []int {
	places := h.nearestOf(next, func(old Type) bool {
		_, hasStarted := old.Programs[next.program]
		return hasStarted
	})
	if places == nil {
		return h.nearest(next)
	}
	isLeft := func(place int) bool { return !h.Types[place].Programs[next.program] }
	own := slices.DeleteFunc(slices.Clone(places), isLeft)
	if len(own) == 0 {
		return places
	}
	return own
}

// nearest returns the places of the current types on which a new one may build. Of those with the
// highest version, they share the most paths with it.
func (h History) nearest(next Type) []int {
	return h.nearestOf(next, func(Type) bool { return true })
}

func (h History) nearestOf(next Type, counts func(Type) bool) (places []int) {
	var best []int
	for place, old := range h.Types {
		if !old.isComparedWith(next) || !counts(old) {
			continue
		}
		shared := 0
		for path := range next.fieldsBeside(old) {
			if old.Fields[path] != "" {
				shared++
			}
		}
		switch rank := []int{old.Version, shared}; slices.Compare(rank, best) {
		case 1:
			best, places = rank, []int{place}
		case 0:
			places = append(places, place)
		}
	}
	return places
}

func (t Type) isComparedWith(next Type) bool {
	return (t.Current || t.Programs[next.program]) && t.Fields != nil && next.reads(t)
}

// reads reports whether a program of this type decodes the values of another without a conversion.
func (t Type) reads(old Type) bool {
	return old.Version == t.Version || (old.Version < t.Version && !t.Upgrades)
}

// fieldsBeside returns the fields of a new type, with kinds as exact as those of an old one.
func (t Type) fieldsBeside(old Type) Fields {
	if t.Exact != "" && old.Exact == "" {
		return t.coarse
	}
	return t.Fields
}

// changedIn returns the sorted paths at which a new type may not read what this one has written.
func (t Type) changedIn(next Type) (paths []string) {
	if t.Exact == "" {
		return Compare(t.Fields, next.fieldsBeside(t)).Changed
	}
	for _, path := range slices.Sorted(maps.Keys(t.Fields)) {
		if kind, found := next.Fields[path]; found && !kind.widens(t.Fields[path]) {
			paths = append(paths, path)
		}
	}
	return paths
}

// ChangesUpgrade reports whether a new type brings a conversion for a new version, or does without
// a conversion that there was. Values of lower versions may then read differently.
func (h History) ChangesUpgrade(next Type) bool {
	if h.Has(next) {
		return false
	}
	if next.Upgrades {
		isLower := func(t Type) bool { return t.Version < next.Version }
		isAlike := func(t Type) bool { return t.Upgrades && t.Version == next.Version }
		return slices.ContainsFunc(h.Types, isLower) && !slices.ContainsFunc(h.Types, isAlike)
	}
	// The first to do without it may have been a tool that needs none of the converted fields.
	if slices.ContainsFunc(h.nearest(next), func(i int) bool { return h.Types[i].Upgrades }) {
		return true
	}
	last := h.UpgradedBelow(next.Version)
	return last > 0 && !slices.ContainsFunc(h.Types, func(t Type) bool {
		return !t.Upgrades && last <= t.Version && t.Version <= next.Version
	})
}

// UpgradedBelow returns the highest version, up to a program's own, for which a program has
// converted the values of lower versions.
func (h History) UpgradedBelow(own int) (version int) {
	for _, t := range h.Types {
		if t.Upgrades && t.Version <= own {
			version = max(version, t.Version)
		}
	}
	return version
}
