package table

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/program"
	"github.com/hessonite/kv/internal/table/format"
)

// This file has the write that gives a record a higher version. That erases the fields which the
// program has removed or converted, but none that another program needs. The table's history of
// types tells them apart. The transaction reads it, because other programs start at any time.

// acceptedTypes is the history of types as a write has last read it.
type acceptedTypes struct {
	jsonvalue.History
	stored []byte
	own    jsonvalue.Type
}

// readAcceptedTypes reads the history of types, and decodes it only if it has changed.
func (t *Table) readAcceptedTypes(tx *kv.Tx) (*acceptedTypes, error) {
	it, err := LookUp(tx, t.Keys.Accepted())
	if err != nil {
		return nil, err
	}
	last := t.lastAccepted.Load()
	if last != nil && bytes.Equal(last.stored, it.Value) {
		return last, nil
	}
	accepted, err := format.DecodeAccepted(it.Value)
	if err != nil {
		return nil, fmt.Errorf("%w: %w; delete the key %q", ErrSchema, err, t.Keys.Accepted())
	}
	types := &acceptedTypes{accepted.History, bytes.Clone(it.Value), t.ExactType()}
	t.lastAccepted.Store(types)
	return types, nil
}

// keepFields adds to data what it must keep of the record that it replaces. old may be nil.
func (t *Table) keepFields(tx *kv.Tx, old *format.Record, data []byte) ([]byte, error) {
	if old == nil {
		return data, nil
	}
	if old.Version >= t.Options.Version {
		return t.KeepUnknown(old, data)
	}
	if t.Options.Codec != nil {
		return data, nil
	}
	types, err := t.readAcceptedTypes(tx)
	if err != nil {
		return nil, err
	}
	own := types.own
	var unknown []string // the paths that hold something
	kept := map[string]bool{}
	for path, holds := range own.Fields.Held(old.Data) {
		if own.Fields.Knows(path) {
			continue
		}
		if holds {
			unknown = append(unknown, path)
		}
		if types.Keeps(own, path) {
			kept[path] = true
		}
	}
	if lacking := types.Unconverted(own, old.Version, unknown); lacking != nil {
		return nil, fmt.Errorf("%w: record %q of table %q has version %d, and another program "+
			"converts it to a type with the fields %q, which this one lacks; declare that type "+
			"and its Options.Upgrade, or let a migration of that program write the record first",
			ErrSchema, old.ID, t.Name, old.Version, lacking)
	}
	if len(kept) == 0 {
		return data, nil
	}
	return t.keepPaths(old, own.Fields, kept, data)
}

// keepPaths moves some fields of a record to its text in this program's version, and then keeps
// them as any write does.
func (t *Table) keepPaths(
	old *format.Record, own jsonvalue.Fields, paths map[string]bool, data []byte,
) ([]byte, error) {
	var known []byte
	v, err := t.Decode(old)
	if err == nil { // Put also replaces a record that cannot be read
		known, _ = jsonvalue.Text(v)
	}
	c := carrier{own: own, paths: paths, isConverted: t.Options.Upgrade != nil}
	carried := c.carry("", ParseJSON(old.Data), ParseJSON(known))
	if c.lost != "" {
		return nil, fmt.Errorf("%w: record %q of table %q has version %d, and in version %d there "+
			"is no certain place for its field %q, which another program needs; declare that field%s",
			ErrSchema, old.ID, t.Name, old.Version, t.Options.Version, c.lost, adviceIfUnnamed())
	}
	if carried == nil {
		return data, nil
	}
	raised := format.Record{ID: old.ID, Version: t.Options.Version, Data: carried}
	return t.KeepUnknown(&raised, data)
}

// adviceIfUnnamed returns what a program without a main package must do before it erases a field.
func adviceIfUnnamed() string {
	if program.Name() != program.Unnamed {
		return ""
	}
	return `; this program was built from files, and so erases no field; to let it erase those ` +
		`that it has removed, build it from its package, as with "go build ./cmd/server", and ` +
		`begin with the release that still has them`
}

// carrier copies the fields at some paths from an old text into the text that the program knows.
type carrier struct {
	own         jsonvalue.Fields
	paths       map[string]bool
	isConverted bool // an Upgrade has made the known text, and may have moved anything

	last string // the path of the last field that held something
	lost string // that of one which has found no place
}

// carry returns the text of known with those fields. It returns nil if known is absent and can stay
// so.
func (c *carrier) carry(path string, old, known JSONNode) []byte {
	outer := c.last
	c.last = ""
	text := known.Text
	fits := true
	switch {
	case old.Is('{'):
		text, fits = c.carryMembers(path, old, known)
	case old.Is('['):
		text, fits = c.carryElements(path, old, known)
	}
	if !fits && c.last != "" {
		c.lost = c.last
	}
	c.last = cmp.Or(c.last, outer)
	return text
}

// carryMembers is carry for an object, whose members it matches by name. fits is false if known has
// no place for them.
func (c *carrier) carryMembers(path string, old, known JSONNode) (_ []byte, fits bool) {
	inKnown := known.ByName()
	var parts []JSONNode
	if known.Is('{') {
		parts = slices.Clone(known.Parts)
	}
	for _, part := range old.Parts {
		at := c.own.Member(path, part.Name)
		if c.paths[at] {
			if !part.IsZero() {
				c.last = at
			}
			parts = append(parts, part)
			continue
		}
		i, found := inKnown[part.Name]
		if !found {
			i, found = inKnown[known.spelling(part.Name)]
		}
		if found {
			parts[i].Text = c.carry(at, part, known.Parts[i])
			continue
		}
		part.Text = c.carry(at, part, JSONNode{})
		if part.Text != nil {
			parts = append(parts, part)
		}
	}
	if known.Is('{') || (known.Absent() && c.last != "") {
		return JoinJSON('{', parts, '}'), true
	}
	return known.Text, false
}

// carryElements is carry for a list, whose elements it matches by position. After an Upgrade, it
// does so only for elements that have stayed as they were.
func (c *carrier) carryElements(path string, old, known JSONNode) (_ []byte, fits bool) {
	at := c.own.Element(path)
	fits = known.Is('[') && len(known.Parts) == len(old.Parts)
	if fits && c.isConverted {
		fits = slices.EqualFunc(old.Parts, known.Parts, agree)
	}
	if !fits {
		for _, part := range old.Parts {
			c.carry(at, part, JSONNode{})
		}
		return known.Text, false
	}
	parts := slices.Clone(known.Parts)
	for i, part := range old.Parts {
		parts[i].Text = c.carry(at, part, known.Parts[i])
	}
	return JoinJSON('[', parts, ']'), true
}

// agree reports whether two values are the same in all fields that both have.
func agree(a, b JSONNode) bool {
	if a.Is('[') && b.Is('[') {
		return slices.EqualFunc(a.Parts, b.Parts, agree)
	}
	if !a.Is('{') || !b.Is('{') {
		return bytes.Equal(a.Text, b.Text)
	}
	inB := b.ByName()
	for _, part := range a.Parts {
		i, found := inB[part.Name]
		if found && !agree(part, b.Parts[i]) {
			return false
		}
	}
	return true
}
