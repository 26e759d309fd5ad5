package kvtable

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue"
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

func (t *table) readAcceptedTypes(tx *kv.Tx) (*acceptedTypes, error) {
	it, err := lookUp(tx, t.keys.Accepted())
	if err != nil {
		return nil, err
	}
	last := t.lastAccepted.Load()
	if last != nil && bytes.Equal(last.stored, it.Value) {
		return last, nil
	}
	accepted, err := format.DecodeAccepted(it.Value)
	if err != nil {
		return nil, fmt.Errorf("%w: %w; delete the key %q", ErrSchema, err, t.keys.Accepted())
	}
	types := &acceptedTypes{accepted.History, bytes.Clone(it.Value), t.exactType()}
	t.lastAccepted.Store(types)
	return types, nil
}

// keepFields adds to data what it must keep of the record that it replaces. old may be nil.
func (t *table) keepFields(tx *kv.Tx, old *record, data []byte) ([]byte, error) {
	if old == nil {
		return data, nil
	}
	if old.Version >= t.options.Version {
		return t.keepUnknown(old, data)
	}
	if t.options.Codec != nil {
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
			"converts it to a type with the fields %q, which this one lacks; declare that type and "+
			"its Options.Upgrade, or let a migration of that program write the record first",
			ErrSchema, old.ID, t.name, old.Version, lacking)
	}
	if len(kept) == 0 {
		return data, nil
	}
	return t.keepPaths(old, own.Fields, kept, data)
}

// keepPaths moves some fields of a record to its text in this program's version, and then keeps
// them as any write does.
func (t *table) keepPaths(
	old *record, own jsonvalue.Fields, paths map[string]bool, data []byte,
) ([]byte, error) {
	var known []byte
	v, err := t.decode(old)
	if err == nil { // Put also replaces a record that cannot be read
		known, _ = jsonvalue.Text(v)
	}
	c := carrier{own: own, paths: paths, isConverted: t.options.Upgrade != nil}
	carried := c.carry("", parseJSON(old.Data), parseJSON(known))
	if c.lost != "" {
		return nil, fmt.Errorf("%w: record %q of table %q has version %d, and in version %d there "+
			"is no certain place for its field %q, which another program needs; declare that field",
			ErrSchema, old.ID, t.name, old.Version, t.options.Version, c.lost)
	}
	if carried == nil {
		return data, nil
	}
	return t.keepUnknown(&record{ID: old.ID, Version: t.options.Version, Data: carried}, data)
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
func (c *carrier) carry(path string, old, known jsonNode) []byte {
	outer := c.last
	c.last = ""
	text, fits := known.text, true
	switch {
	case old.is('{'):
		text, fits = c.carryMembers(path, old, known)
	case old.is('['):
		text, fits = c.carryElements(path, old, known)
	}
	if !fits && c.last != "" {
		c.lost = c.last
	}
	c.last = cmp.Or(c.last, outer)
	return text
}

func (c *carrier) carryMembers(path string, old, known jsonNode) (_ []byte, fits bool) {
	inKnown := known.byName()
	var parts []jsonNode
	if known.is('{') {
		parts = slices.Clone(known.parts)
	}
	for _, part := range old.parts {
		at := c.own.Member(path, part.name)
		if c.paths[at] {
			if !part.isZero() {
				c.last = at
			}
			parts = append(parts, part)
			continue
		}
		i, found := inKnown[part.name]
		if !found {
			i, found = inKnown[known.spelling(part.name)]
		}
		if found {
			parts[i].text = c.carry(at, part, known.parts[i])
			continue
		}
		part.text = c.carry(at, part, jsonNode{})
		if part.text != nil {
			parts = append(parts, part)
		}
	}
	if known.is('{') || (known.absent() && c.last != "") {
		return joinJSON('{', parts, '}'), true
	}
	return known.text, false
}

// carryElements goes by position. After an Upgrade, it does so only for elements that have stayed as
// they were.
func (c *carrier) carryElements(path string, old, known jsonNode) (_ []byte, fits bool) {
	at := c.own.Element(path)
	fits = known.is('[') && len(known.parts) == len(old.parts)
	for i := 0; fits && c.isConverted && i < len(old.parts); i++ {
		fits = agree(old.parts[i], known.parts[i])
	}
	if !fits {
		for _, part := range old.parts {
			c.carry(at, part, jsonNode{})
		}
		return known.text, false
	}
	parts := slices.Clone(known.parts)
	for i, part := range old.parts {
		parts[i].text = c.carry(at, part, known.parts[i])
	}
	return joinJSON('[', parts, ']'), true
}

// agree reports whether two values are the same in all fields that both have.
func agree(a, b jsonNode) bool {
	if a.is('[') && b.is('[') {
		return slices.EqualFunc(a.parts, b.parts, agree)
	}
	if !a.is('{') || !b.is('{') {
		return bytes.Equal(a.text, b.text)
	}
	inB := b.byName()
	for _, part := range a.parts {
		if i, found := inB[part.name]; found && !agree(part, b.parts[i]) {
			return false
		}
	}
	return true
}
