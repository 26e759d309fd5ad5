package jsonvalue

import (
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"
	"reflect"
	"strconv"
	"time"
	"unicode/utf8"
)

// reader decodes a text that has the layout in which Marshal writes a type: no spaces, and only
// known fields, in their order. Nearly all stored texts have it. Since the reader knows which name
// comes next, it takes a third of the time of json/v2.
//
// It never reports an error. Each method returns false for what it does not expect, and then a
// general decoder has to begin again. The value shares no memory with the text.
type reader struct{ rest []byte }

// read takes a zero value that can be set.
func (f *form) read(text []byte, v reflect.Value) bool {
	r := reader{text}
	return r.value(f, v) && len(r.rest) == 0
}

func (r *reader) value(f *form, v reflect.Value) bool {
	if r.skipWord("null") {
		return true
	}
	switch f.kind {
	case formString:
		text, ok := r.text()
		v.SetString(string(text))
		return ok
	case formTime:
		text, ok := r.plainText()
		t, _ := reflect.TypeAssert[*time.Time](v.Addr())
		return ok && t.UnmarshalText(text) == nil
	case formFloat:
		return r.float(v)
	case formPointer:
		v.Set(reflect.New(v.Type().Elem()))
		return r.value(f.elem, v.Elem())
	case formStruct:
		return r.fields(f.fields, v)
	case formList:
		return r.list(f.elem, v)
	case formMap:
		return r.entries(f.elem, v)
	}
	return r.exact(v)
}

func (r *reader) exact(v reflect.Value) bool {
	switch {
	case v.CanInt():
		n, err := strconv.ParseInt(string(r.integer()), 10, 64)
		v.SetInt(n)
		return err == nil && v.Int() == n
	case v.CanUint():
		n, err := strconv.ParseUint(string(r.integer()), 10, 64)
		v.SetUint(n)
		return err == nil && v.Uint() == n
	case v.Kind() == reflect.Bool:
		v.SetBool(r.skipWord("true"))
		return v.Bool() || r.skipWord("false")
	}
	text, ok := r.plainText()
	decoded, err := base64.StdEncoding.AppendDecode([]byte{}, text)
	v.SetBytes(decoded)
	return ok && err == nil
}

// integer returns a sign and digits. Whatever follows a leading zero is left for the caller to
// refuse.
func (r *reader) integer() []byte {
	all := r.rest
	r.skip('-')
	if !r.skip('0') {
		for len(r.rest) > 0 && '0' <= r.rest[0] && r.rest[0] <= '9' {
			r.rest = r.rest[1:]
		}
	}
	return all[:len(all)-len(r.rest)]
}

func (r *reader) float(v reflect.Value) bool {
	rest := bytes.TrimLeft(r.rest, "0123456789.eE+-")
	number := r.rest[:len(r.rest)-len(rest)]
	r.rest = rest
	n, err := strconv.ParseFloat(string(number), v.Type().Bits())
	v.SetFloat(n)
	return err == nil && jsontext.Value(number).IsValid()
}

// plainText takes a string of printable ASCII without an escape. Otherwise it takes nothing.
func (r *reader) plainText() (_ []byte, ok bool) {
	b := r.rest
	if len(b) == 0 || b[0] != '"' {
		return nil, false
	}
	for i := 1; i < len(b) && ' ' <= b[i] && b[i] < utf8.RuneSelf && b[i] != '\\'; i++ {
		if b[i] == '"' {
			r.rest = b[i+1:]
			return b[1:i], true
		}
	}
	return nil, false
}

// text takes any string that is valid Unicode.
func (r *reader) text() (_ []byte, ok bool) {
	if text, ok := r.plainText(); ok {
		return text, true
	}
	for i := 1; i < len(r.rest); i++ {
		switch r.rest[i] {
		case '\\':
			i++
		case '"':
			text, err := jsontext.AppendUnquote(nil, r.rest[:i+1])
			r.rest = r.rest[i+1:]
			return text, err == nil
		}
	}
	return nil, false
}

// fields leaves those at zero that the text lacks.
func (r *reader) fields(all []formField, v reflect.Value) bool {
	return r.each('{', '}', func() bool {
		for len(all) > 0 {
			field := &all[0]
			all = all[1:]
			if rest, isNext := bytes.CutPrefix(r.rest, field.label); isNext {
				r.rest = rest
				return r.skip(':') && r.value(field.form, v.FieldByIndex(field.index))
			}
		}
		return false
	})
}

func (r *reader) list(elem *form, v reflect.Value) bool {
	isSlice, count := v.Kind() == reflect.Slice, 0
	if isSlice {
		v.Set(reflect.MakeSlice(v.Type(), 0, 0))
	}
	return r.each('[', ']', func() bool {
		count++
		if isSlice {
			v.Grow(1)
			v.SetLen(count)
		}
		return count <= v.Len() && r.value(elem, v.Index(count-1))
	})
}

func (r *reader) entries(elem *form, v reflect.Value) bool {
	v.Set(reflect.MakeMap(v.Type()))
	key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
	return r.each('{', '}', func() bool {
		name, ok := r.text()
		value.SetZero()
		if !ok || !r.skip(':') || !r.value(elem, value) {
			return false
		}
		key.SetString(string(name))
		v.SetMapIndex(key, value)
		return true
	})
}

// each takes an object or an array, and calls member for what stands between its commas.
func (r *reader) each(begin, end byte, member func() bool) bool {
	if !r.skip(begin) {
		return false
	} else if r.skip(end) {
		return true
	}
	for member() {
		if !r.skip(',') {
			return r.skip(end)
		}
	}
	return false
}

func (r *reader) skip(c byte) bool {
	if len(r.rest) == 0 || r.rest[0] != c {
		return false
	}
	r.rest = r.rest[1:]
	return true
}

func (r *reader) skipWord(word string) bool {
	if len(r.rest) < len(word) || string(r.rest[:len(word)]) != word {
		return false
	}
	r.rest = r.rest[len(word):]
	return true
}
