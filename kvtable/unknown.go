package kvtable

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/jsonvalue"
)

// This file keeps a program from erasing the parts of a JSON record that it does not know. It
// compares three texts: the old record, the known one, which is the old record after this program
// has decoded and encoded it, and the next one. What only the old record has is unknown.
//
// A record of a higher version is decoded in one pass, which also finds unknown fields. Only if it
// has one, and lacks another, is the history asked. The read fails unless that shows the two to be
// unrelated: the new field came without an Upgrade, or after the old one had gone.

// keepUnknown adds to data the fields of the old record that T does not have, at any depth. It
// fails if such a field holds something, and has no certain place in data. For a record of a lower
// version, see keepFields.
func (t *table) keepUnknown(old *record, data []byte) ([]byte, error) {
	switch {
	case old.Version > t.options.Version:
		return nil, fmt.Errorf("%w: record %q of table %q has version %d, and this program %d",
			ErrSchema, old.ID, t.name, old.Version, t.options.Version)
	case t.options.Codec != nil || t.jsonTypes.KnowsAll(t.valueType, old.Data):
		return data, nil
	}
	if v, err := t.decodeData(old.Data); err == nil {
		known, _ := jsonvalue.Text(v)
		if bytes.Equal(known, old.Data) {
			return data, nil
		}
		m := merger{next: data}
		merged := m.merge(parseJSON(old.Data), parseJSON(known), parseJSON(data))
		if !m.lost && t.decodeAlike(merged, data) {
			return merged, nil
		}
	}
	return nil, fmt.Errorf("%w: this program would erase a part of record %q of table %q "+
		"that it does not know; if that is meant, raise Options.Version",
		ErrSchema, old.ID, t.name)
}

// decodeAlike reports whether this program reads the same value from both texts. It does not if the
// unknown fields have brought back something that it has removed, such as an entry of a map.
func (t *table) decodeAlike(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	x, errX := t.decodeData(a)
	y, errY := t.decodeData(b)
	return errX == nil && errY == nil && reflect.DeepEqual(x, y)
}

type merger struct {
	next []byte // the whole next record
	lost bool   // something unknown has found no place
}

// merge returns the text of next, with what old has and known lacks. It returns nil if next is
// absent and can stay so.
func (m *merger) merge(old, known, next jsonNode) []byte {
	switch {
	case bytes.Equal(old.text, known.text):
	case old.is('{') && (known.is('{') || known.absent()):
		return m.mergeObject(old, known, next)
	case old.is('[') && known.is('['):
		return m.mergeList(old, known, next)
	case old.isLargeInteger() && !known.absent():
		// The program has read the number into a float64, which has rounded it.
		if bytes.Equal(known.text, next.text) {
			return old.text
		}
		m.lost = m.lost || next.absent() && bytes.Contains(m.next, known.text)
	case old.is('{') || old.is('[') || known.is('n'):
		m.lost = m.lost || !old.isZero()
	}
	return next.text
}

func (m *merger) mergeObject(old, known, next jsonNode) []byte {
	inOld := old.byName()
	inKnown := known.byName()
	inNext := next.byName()
	parts := slices.Clone(next.parts)
	for _, part := range old.parts {
		name := part.name
		if _, found := inKnown[name]; !found {
			name = known.spelling(next.spelling(name))
			if _, twice := inOld[name]; twice && name != part.name {
				m.lost = true // the program takes two fields for one
			}
		}
		var knownPart jsonNode
		i, isKnown := inKnown[name]
		if isKnown {
			knownPart = known.parts[i]
		}
		isUnread := !part.is('{') && !part.isZero() && (!isKnown || knownPart.isZero())
		if name != part.name && isUnread {
			m.lost = true // the program reads the field only in its own spelling
		}
		if i, found := inNext[name]; found {
			parts[i].text = m.merge(part, knownPart, next.parts[i])
			continue
		} else if isKnown {
			part.text = m.merge(part, knownPart, jsonNode{})
		}
		if part.text != nil && (next.is('{') || !parseJSON(part.text).isZero()) {
			parts = append(parts, part)
		}
	}
	if next.is('{') || next.absent() && len(parts) > 0 {
		return joinJSON('{', parts, '}')
	}
	m.lost = m.lost || len(parts) > len(next.parts)
	return next.text
}

// mergeList finds an element again by its known text, wherever it has moved. It does not go by
// position, because an element that has changed cannot be told from another that has replaced it.
func (m *merger) mergeList(old, known, next jsonNode) []byte {
	places, needed := map[string][]int{}, map[string]int{}
	if next.is('[') {
		for i, part := range next.parts {
			places[string(part.text)] = append(places[string(part.text)], i)
		}
	}
	for _, part := range known.parts {
		needed[string(part.text)]++
	}
	parts := slices.Clone(next.parts)
	for i, part := range old.parts {
		if i >= len(known.parts) { // the program's array is too short
			m.lost = m.lost || !part.isZero()
			continue
		}
		text := string(known.parts[i].text)
		if free := places[text]; len(free) >= needed[text] {
			parts[free[0]].text = m.merge(part, known.parts[i], next.parts[free[0]])
			places[text] = free[1:]
			needed[text]--
		} else if m.merge(part, known.parts[i], jsonNode{}) != nil {
			m.lost = true
		}
	}
	if !next.is('[') {
		return next.text
	}
	return joinJSON('[', parts, ']')
}

// jsonNode is a JSON value that keeps its text and the order of its fields. The zero jsonNode
// stands for a value that is absent.
type jsonNode struct {
	name  string // in the object around it
	text  []byte
	parts []jsonNode // of an object or a list
}

// parseJSON returns the zero jsonNode for a text that is not JSON.
func parseJSON(data []byte) jsonNode {
	if !json.Valid(data) {
		return jsonNode{}
	}
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	return nextJSON(d, data)
}

func nextJSON(d *json.Decoder, data []byte) (n jsonNode) {
	start := d.InputOffset()
	if first, _ := d.Token(); first == json.Delim('{') || first == json.Delim('[') {
		for d.More() {
			var name json.Token
			if first == json.Delim('{') {
				name, _ = d.Token()
			}
			part := nextJSON(d, data)
			part.name, _ = name.(string)
			n.parts = append(n.parts, part)
		}
		_, _ = d.Token()
	}
	n.text = bytes.TrimLeft(data[start:d.InputOffset()], ",: \t\r\n")
	return n
}

func joinJSON(opening byte, parts []jsonNode, closing byte) []byte {
	text := []byte{opening}
	for i, part := range parts {
		if i > 0 {
			text = append(text, ',')
		}
		if opening == '{' {
			name, _ := json.Marshal(part.name)
			text = append(append(text, name...), ':')
		}
		text = append(text, part.text...)
	}
	return append(text, closing)
}

func (n jsonNode) absent() bool       { return n.text == nil }
func (n jsonNode) is(first byte) bool { return !n.absent() && n.text[0] == first }

func (n jsonNode) isLargeInteger() bool {
	digits := bytes.TrimPrefix(n.text, []byte("-"))
	return len(digits) > jsonvalue.ExactDigits && len(bytes.TrimLeft(digits, "0123456789")) == 0
}

// isZero reports whether a value holds only what the fields of a struct hold before they are set.
func (n jsonNode) isZero() bool {
	if n.is('{') || n.is('[') {
		return !slices.ContainsFunc(n.parts, func(part jsonNode) bool { return !part.isZero() })
	}
	return slices.Contains(zeroTexts, string(n.text))
}

var zeroTexts = []string{`null`, `false`, `0`, `""`, `"0001-01-01T00:00:00Z"`}

// byName returns the position of each field of an object.
func (n jsonNode) byName() map[string]int {
	if !n.is('{') {
		return nil
	}
	positions := make(map[string]int, len(n.parts))
	for i, part := range n.parts {
		positions[part.name] = i
	}
	return positions
}

// spelling returns a name as the object spells it, because decoding ignores the case of names.
func (n jsonNode) spelling(name string) string {
	found := name
	for _, part := range n.parts {
		if part.name == name {
			return name
		} else if strings.EqualFold(part.name, name) {
			found = part.name
		}
	}
	return found
}
