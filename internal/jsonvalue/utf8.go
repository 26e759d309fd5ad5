package jsonvalue

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"time"
	"unicode/utf8"
)

// This file finds text that is not UTF-8 inside types that encode or decode themselves.

// JSON has the character U+FFFD in place of each byte that is not UTF-8, and does not show whether
// the encoder has put it there. A type that encodes itself may write it escaped.
var replacement, escapedReplacement = []byte("\ufffd"), []byte(`\ufffd`)

var errNotUTF8 = errors.New("a text that is not UTF-8 would come back changed; use []byte")

// replacesText reports whether v has a text that is not UTF-8, which data has with replacements,
// and which back lacks.
func replacesText(types *Types, v, back reflect.Value, data []byte) bool {
	if !bytes.Contains(data, replacement) {
		return false
	}
	kept := invalidTexts(types, back)
	for text := range invalidTexts(types, v) {
		quoted, _ := json.Marshal(text) // a string always has JSON
		if !kept[text] && bytes.Contains(data, quoted[1:len(quoted)-1]) {
			return true
		}
	}
	return false
}

// invalidTexts returns the strings and bytes that are not UTF-8, from those parts of v that encode
// or decode themselves.
func invalidTexts(types *Types, v reflect.Value) map[string]bool {
	s := textSearch{types: types, found: map[string]bool{}, seen: map[reference]bool{}}
	s.visit(v, false)
	return s.found
}

type textSearch struct {
	types *Types
	found map[string]bool
	seen  map[reference]bool // unexported fields may lead in a circle
}

type reference struct {
	typ     reflect.Type
	address uintptr
	length  int
	opaque  bool
}

// visit searches a value. opaque says that it is part of one that encodes itself, and so may store
// any of its fields.
func (s textSearch) visit(v reflect.Value, opaque bool) {
	if !v.IsValid() || v.Type() == reflect.TypeFor[time.Time]() {
		return
	}
	t := s.types.of(v.Type())
	if opaque = opaque || t.encodes || t.decodes; !s.isNew(v, opaque) {
		return
	}
	switch v.Kind() {
	case reflect.String:
		s.note(v.String(), opaque)
	case reflect.Pointer, reflect.Interface:
		s.visit(v.Elem(), opaque)
	case reflect.Slice, reflect.Array, reflect.Map:
		if v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8 {
			s.note(string(v.Bytes()), opaque)
			return
		}
		for key, value := range v.Seq2() {
			s.visit(key, opaque)
			s.visit(value, opaque)
		}
	case reflect.Struct:
		if !opaque {
			for _, f := range t.fields {
				s.visit(v.Field(f.Index[0]), false)
			}
			return
		}
		for _, field := range v.Fields() {
			s.visit(field, true)
		}
	}
}

func (s textSearch) note(text string, opaque bool) {
	if opaque && !utf8.ValidString(text) {
		s.found[text] = true
	}
}

func (s textSearch) isNew(v reflect.Value, opaque bool) bool {
	r := reference{typ: v.Type(), opaque: opaque}
	switch v.Kind() {
	case reflect.Slice:
		r.address, r.length = v.Pointer(), v.Len()
	case reflect.Pointer, reflect.Map:
		r.address = v.Pointer()
	default:
		return true
	}
	seen := s.seen[r]
	s.seen[r] = true
	return !seen
}
