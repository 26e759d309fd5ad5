package jsonvalue

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"reflect"
	"strconv"
	"time"

	"github.com/go-json-experiment/json/jsontext"
)

// This file reads a text that is as encoding/json writes it for a form: without spaces, with the
// fields in their order and spelling, and with nothing that the type would drop. Fields may be
// missing. Nearly all stored texts are so, and they need no search for names.

// decodes reports whether it has replaced v by the value of a text. The form may be nil.
func (f *form) decodes(data []byte, v reflect.Value) bool {
	v.SetZero()
	return f.matches(data, v)
}

// matches reports whether a text has the form, which may be nil. If v is valid, it must be zero, and
// gets what the text holds.
func (f *form) matches(data []byte, v reflect.Value) bool {
	r := formReader{rest: data}
	return f != nil && r.read(f, v) && len(r.rest) == 0
}

// formReader has methods that report whether they have found what they expect. They only check if
// their Value is not valid.
type formReader struct {
	rest   []byte
	filled int // rises with each value that is neither zero nor empty
}

func (r *formReader) read(f *form, v reflect.Value) bool {
	switch f.kind {
	case formBool:
		return r.skip("false") || r.readTrue(v)
	case formInt:
		return r.readInt(f, v)
	case formUint:
		return r.readUint(f, v)
	case formFloat:
		return r.readFloat(f, v)
	case formString:
		return r.readString(v)
	case formTime:
		return r.readTime(v)
	case formStruct:
		return r.readStruct(f, v)
	case formArray:
		return r.readArray(f, v)
	case formBytes:
		return r.skip("null") || r.readBytes(v)
	case formPointer:
		return r.skip("null") || r.readTarget(f, v)
	case formSlice:
		return r.skip("null") || r.readSlice(f, v)
	}
	return r.skip("null") || r.readMap(f, v)
}

func (r *formReader) skip(text string) bool {
	if len(r.rest) < len(text) || string(r.rest[:len(text)]) != text {
		return false
	}
	r.rest = r.rest[len(text):]
	return true
}

func (r *formReader) take(size int) []byte {
	text := r.rest[:size]
	r.rest = r.rest[size:]
	return text
}

func (r *formReader) count(filled bool) {
	if filled {
		r.filled++
	}
}

func (r *formReader) readTrue(v reflect.Value) bool {
	r.filled++
	if v.IsValid() {
		v.SetBool(true)
	}
	return r.skip("true")
}

// digits reads a whole number without a sign.
func (r *formReader) digits() (n uint64, ok bool) {
	size := 0
	for ; size < len(r.rest) && r.rest[size]-'0' <= 9; size++ {
		n = 10*n + uint64(r.rest[size]-'0')
	}
	text := r.take(size)
	r.count(n != 0)
	const largest = "18446744073709551615"
	return n, size == 1 || size > 1 && text[0] != '0' &&
		(size < len(largest) || size == len(largest) && string(text) <= largest)
}

func (r *formReader) readInt(f *form, v reflect.Value) bool {
	negative := r.skip("-")
	amount, ok := r.digits()
	n := int64(amount)
	if negative {
		n = -n
		amount-- // the range has one more negative number, and -0 falls out of it
	}
	if v.IsValid() {
		v.SetInt(n)
	}
	return ok && amount>>(f.size-1) == 0
}

func (r *formReader) readUint(f *form, v reflect.Value) bool {
	n, ok := r.digits()
	if v.IsValid() {
		v.SetUint(n)
	}
	return ok && n>>f.size == 0
}

func (r *formReader) readFloat(f *form, v reflect.Value) bool {
	text := r.take(max(0, bytes.IndexAny(r.rest, ",]}")))
	x, err := strconv.ParseFloat(string(text), f.size)
	r.count(x != 0)
	if v.IsValid() {
		v.SetFloat(x)
	}
	mayBeRounded := len(text) > ExactDigits && !bytes.ContainsAny(text, ".eE")
	return err == nil && !mayBeRounded && json.Valid(text)
}

// text reads a string. What it returns may be a part of the JSON.
func (r *formReader) text() (_ []byte, ok bool) {
	if len(r.rest) == 0 || r.rest[0] != '"' {
		return nil, false
	}
	inner := r.rest[1:]
	end := bytes.IndexByte(inner, '"')
	if end >= 0 && standsForItself(inner[:end]) {
		r.take(end + len(`""`))
		return inner[:end], true
	}
	for end = 0; end < len(inner) && inner[end] != '"'; end++ {
		if inner[end] == '\\' {
			end++
		}
	}
	if end >= len(inner) {
		return nil, false
	}
	text, err := jsontext.AppendUnquote(nil, r.take(end+len(`""`)))
	return text, err == nil
}

// standsForItself reports whether a text is ASCII without escapes and control characters.
func standsForItself(text []byte) bool {
	const eachByte = 0x0101010101010101
	var odd uint64 // the highest bit of a byte is set by one that is below a space, or not ASCII
	rest := text
	for ; len(rest) >= 8; rest = rest[8:] {
		word := binary.LittleEndian.Uint64(rest)
		odd |= word | (word - ' '*eachByte)
	}
	for _, c := range rest {
		odd |= uint64(c | (c - ' '))
	}
	return odd&(0x80*eachByte) == 0 && bytes.IndexByte(text, '\\') < 0
}

func (r *formReader) readString(v reflect.Value) bool {
	text, ok := r.text()
	r.count(len(text) > 0)
	if v.IsValid() {
		v.SetString(string(text))
	}
	return ok
}

func (r *formReader) readBytes(v reflect.Value) bool {
	text, ok := r.text()
	data, err := base64.StdEncoding.AppendDecode([]byte{}, text)
	r.count(len(data) > 0)
	if v.IsValid() {
		v.SetBytes(data)
	}
	return ok && err == nil
}

func (r *formReader) readTime(v reflect.Value) bool {
	var t time.Time
	before := r.rest
	if _, ok := r.text(); !ok || t.UnmarshalJSON(before[:len(before)-len(r.rest)]) != nil {
		return false
	}
	r.count(!t.IsZero())
	if v.IsValid() {
		*v.Addr().Interface().(*time.Time) = t
	}
	_, offset := t.Zone()
	return max(offset, -offset) < 24*60*60 // no other can be written
}

func (r *formReader) readStruct(f *form, v reflect.Value) bool {
	before := byte('{')
	for i := range f.fields {
		field, rest := &f.fields[i], r.rest
		end := 1 + len(field.label)
		if len(rest) < end || rest[0] != before || string(rest[1:end]) != field.label {
			continue
		}
		r.rest, before = rest[end:], ','
		var value reflect.Value
		if v.IsValid() {
			value = v.FieldByIndex(field.index)
		}
		filled := r.filled
		// Another program has written a zero that this one would omit, and may tell it from none.
		if !r.read(field.form, value) || field.omitted && r.filled == filled {
			return false
		}
	}
	return (before == ',' || r.skip("{")) && r.skip("}")
}

func (r *formReader) readTarget(f *form, v reflect.Value) bool {
	r.filled++
	if v.IsValid() {
		v.Set(reflect.New(v.Type().Elem()))
		v = v.Elem()
	}
	return r.read(f.elem, v)
}

func (r *formReader) readArray(f *form, v reflect.Value) bool {
	before := "["
	for i := range f.size {
		var elem reflect.Value
		if v.IsValid() {
			elem = v.Index(i)
		}
		if !r.skip(before) || !r.read(f.elem, elem) {
			return false
		}
		before = ","
	}
	return r.skip("]")
}

func (r *formReader) readSlice(f *form, v reflect.Value) bool {
	if r.skip("[]") {
		if v.IsValid() {
			v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		}
		return true
	}
	r.filled++
	for i, before := 0, "["; r.skip(before); i, before = i+1, "," {
		var elem reflect.Value
		if v.IsValid() {
			v.Grow(1)
			v.SetLen(i + 1)
			elem = v.Index(i)
		}
		if !r.read(f.elem, elem) {
			return false
		} else if r.skip("]") {
			return true
		}
	}
	return false
}

// readMap expects sorted keys, so none comes twice.
func (r *formReader) readMap(f *form, v reflect.Value) bool {
	var key, elem reflect.Value
	if v.IsValid() {
		v.Set(reflect.MakeMap(v.Type()))
		key, elem = reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
	}
	if r.skip("{}") {
		return true
	}
	r.filled++
	var last []byte
	for before := "{"; r.skip(before); before = "," {
		name, ok := r.text()
		if !ok || before == "," && bytes.Compare(last, name) >= 0 || !r.skip(":") ||
			!r.read(f.elem, elem) {
			return false
		}
		last = name
		if v.IsValid() {
			key.SetString(string(name))
			v.SetMapIndex(key, elem)
			elem.SetZero()
		}
		if r.skip("}") {
			return true
		}
	}
	return false
}
