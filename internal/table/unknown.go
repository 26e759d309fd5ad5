package table

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/table/format"
)

// This file keeps a program from erasing the parts of a JSON record that it does not know. It
// compares three texts: the old record, the known one, which is the old record after this program
// has decoded and encoded it, and the next one. What only the old record has is unknown.
//
// A record of a higher version is decoded in one pass, which also finds unknown fields. Only if it
// has one, and lacks another, is the history asked. The read fails unless that shows the two to be
// unrelated: the new field came without an Upgrade, or after the old one had gone.

// KeepUnknown adds to data the fields of the old record that T does not have, at any depth. It
// fails if such a field holds something, and has no certain place in data. For a record of a lower
// version, see keepFields.
func (t *Table) KeepUnknown(old *format.Record, data []byte) ([]byte, error) {
	switch {
	case old.Version > t.Options.Version:
		return nil, fmt.Errorf("%w: record %q of table %q has version %d, and this program %d",
			ErrSchema, old.ID, t.Name, old.Version, t.Options.Version)
	case t.Options.Codec != nil || t.jsonTypes.KnowsAll(t.ValueType, old.Data):
		return data, nil
	}
	v, err := t.DecodeData(old.Data)
	if err != nil {
		return nil, t.wouldEraseError(old)
	}
	known, _ := jsonvalue.Text(v)
	if bytes.Equal(known, old.Data) {
		return data, nil
	}
	m := merger{next: data}
	merged := m.merge(ParseJSON(old.Data), ParseJSON(known), ParseJSON(data))
	if m.lost || !t.decodeAlike(merged, data) {
		return nil, t.wouldEraseError(old)
	}
	return merged, nil
}

func (t *Table) wouldEraseError(old *format.Record) error {
	return fmt.Errorf("%w: this program would erase a part of record %q of table %q "+
		"that it does not know; if that is meant, raise Options.Version%s",
		ErrSchema, old.ID, t.Name, adviceIfUnnamed())
}

// decodeAlike reports whether this program reads the same value from both texts. It does not if the
// unknown fields have brought back something that it has removed, such as an entry of a map.
func (t *Table) decodeAlike(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	x, errX := t.DecodeData(a)
	y, errY := t.DecodeData(b)
	return errX == nil && errY == nil && reflect.DeepEqual(x, y)
}

// merger copies what is unknown in an old record into the next one.
type merger struct {
	next []byte // the whole next record
	lost bool   // something unknown has found no place
}

// merge returns the text of next, with what old has and known lacks. It returns nil if next is
// absent and can stay so.
func (m *merger) merge(old, known, next JSONNode) []byte {
	switch {
	case bytes.Equal(old.Text, known.Text):
	case old.Is('{') && (known.Is('{') || known.Absent()):
		return m.mergeObject(old, known, next)
	case old.Is('[') && known.Is('['):
		return m.mergeList(old, known, next)
	case old.isLargeInteger() && !known.Absent():
		// The program has read the number into a float64, which has rounded it.
		if bytes.Equal(known.Text, next.Text) {
			return old.Text
		}
		if next.Absent() && bytes.Contains(m.next, known.Text) {
			m.lost = true
		}
	case old.Is('{') || old.Is('[') || known.Is('n'):
		if !old.IsZero() {
			m.lost = true
		}
	}
	return next.Text
}

// mergeObject is merge for an object, whose fields it matches by name.
func (m *merger) mergeObject(old, known, next JSONNode) []byte {
	inOld := old.ByName()
	inKnown := known.ByName()
	inNext := next.ByName()
	parts := slices.Clone(next.Parts)
	for _, part := range old.Parts {
		name := part.Name
		if _, found := inKnown[name]; !found {
			name = known.spelling(next.spelling(name))
			_, twice := inOld[name]
			if twice && name != part.Name {
				m.lost = true // the program takes two fields for one
			}
		}
		var knownPart JSONNode
		i, isKnown := inKnown[name]
		if isKnown {
			knownPart = known.Parts[i]
		}
		isUnread := !part.Is('{') && !part.IsZero() && (!isKnown || knownPart.IsZero())
		if name != part.Name && isUnread {
			m.lost = true // the program reads the field only in its own spelling
		}
		if i, found := inNext[name]; found {
			parts[i].Text = m.merge(part, knownPart, next.Parts[i])
			continue
		}
		if isKnown {
			part.Text = m.merge(part, knownPart, JSONNode{})
		}
		if part.Text != nil && (next.Is('{') || !ParseJSON(part.Text).IsZero()) {
			parts = append(parts, part)
		}
	}
	if next.Is('{') || (next.Absent() && len(parts) > 0) {
		return JoinJSON('{', parts, '}')
	}
	if len(parts) > len(next.Parts) {
		m.lost = true
	}
	return next.Text
}

// mergeList is merge for a list. It finds an element again by its known text, wherever it has
// moved. It does not go by position, because an element that has changed cannot be told from
// another that has replaced it.
func (m *merger) mergeList(old, known, next JSONNode) []byte {
	places := map[string][]int{} // the free positions in next, by the text there
	needed := map[string]int{}   // how many elements with a known text have yet to find one
	if next.Is('[') {
		for i, part := range next.Parts {
			places[string(part.Text)] = append(places[string(part.Text)], i)
		}
	}
	for _, part := range known.Parts {
		needed[string(part.Text)]++
	}
	parts := slices.Clone(next.Parts)
	for i, part := range old.Parts {
		if i >= len(known.Parts) { // the program's array is too short
			if !part.IsZero() {
				m.lost = true
			}
			continue
		}
		text := string(known.Parts[i].Text)
		free := places[text]
		if len(free) < needed[text] {
			unplaced := m.merge(part, known.Parts[i], JSONNode{})
			if unplaced != nil {
				m.lost = true
			}
			continue
		}
		parts[free[0]].Text = m.merge(part, known.Parts[i], next.Parts[free[0]])
		places[text] = free[1:]
		needed[text]--
	}
	if !next.Is('[') {
		return next.Text
	}
	return JoinJSON('[', parts, ']')
}

// JSONNode is a JSON value that keeps its text and the order of its fields. The zero JSONNode
// stands for a value that is absent.
type JSONNode struct {
	Name  string // in the object around it
	Text  []byte
	Parts []JSONNode // of an object or a list
}

// ParseJSON returns the zero JSONNode for a text that is not JSON.
func ParseJSON(data []byte) JSONNode {
	if !json.Valid(data) {
		return JSONNode{}
	}
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	return nextJSON(d, data)
}

// nextJSON reads the next value from a decoder of data. data is valid, so no read fails.
func nextJSON(d *json.Decoder, data []byte) (n JSONNode) {
	start := d.InputOffset()
	first, _ := d.Token()
	if first == json.Delim('{') || first == json.Delim('[') {
		for d.More() {
			var name json.Token
			if first == json.Delim('{') {
				name, _ = d.Token()
			}
			part := nextJSON(d, data)
			part.Name, _ = name.(string)
			n.Parts = append(n.Parts, part)
		}
		_, _ = d.Token()
	}
	n.Text = bytes.TrimLeft(data[start:d.InputOffset()], ",: \t\r\n")
	return n
}

// JoinJSON returns the text of an object or a list with these parts.
func JoinJSON(opening byte, parts []JSONNode, closing byte) []byte {
	text := []byte{opening}
	for i, part := range parts {
		if i > 0 {
			text = append(text, ',')
		}
		if opening == '{' {
			name, _ := json.Marshal(part.Name)
			text = append(text, name...)
			text = append(text, ':')
		}
		text = append(text, part.Text...)
	}
	return append(text, closing)
}

// Absent reports whether n stands for no value.
func (n JSONNode) Absent() bool { return n.Text == nil }

// Is reports whether the text begins with a byte, such as '{' for an object or 'n' for null.
func (n JSONNode) Is(first byte) bool { return !n.Absent() && n.Text[0] == first }

// isLargeInteger reports whether n is an integer that a float64 may round.
func (n JSONNode) isLargeInteger() bool {
	digits := bytes.TrimPrefix(n.Text, []byte("-"))
	return len(digits) > jsonvalue.ExactDigits && len(bytes.TrimLeft(digits, "0123456789")) == 0
}

// IsZero reports whether a value holds only what the fields of a struct hold before they are set.
func (n JSONNode) IsZero() bool {
	if n.Is('{') || n.Is('[') {
		return !slices.ContainsFunc(n.Parts, func(part JSONNode) bool { return !part.IsZero() })
	}
	return slices.Contains(zeroTexts, string(n.Text))
}

var zeroTexts = []string{`null`, `false`, `0`, `""`, `"0001-01-01T00:00:00Z"`}

// ByName returns the position of each field of an object.
func (n JSONNode) ByName() map[string]int {
	if !n.Is('{') {
		return nil
	}
	positions := make(map[string]int, len(n.Parts))
	for i, part := range n.Parts {
		positions[part.Name] = i
	}
	return positions
}

// spelling returns a name as the object spells it, because decoding ignores the case of names.
func (n JSONNode) spelling(name string) string {
	found := name
	for _, part := range n.Parts {
		if part.Name == name {
			return name
		}
		if strings.EqualFold(part.Name, name) {
			found = part.Name
		}
	}
	return found
}
