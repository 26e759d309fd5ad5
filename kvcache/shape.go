package kvcache

import (
	"encoding"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"io"
	"reflect"

	"github.com/hessonite/kv/internal/jsonvalue"
)

// shapeOf returns a hash of the fields and kinds of a type, which is never zero. Entries store it,
// so a change of this function makes every cache load anew.
func shapeOf(t reflect.Type) uint64 {
	h := fnv.New64a()
	describe(h, t, map[reflect.Type]int{})
	return h.Sum64() | 1
}

// describe writes the shape of a type. seen numbers the types that were written before.
func describe(w io.Writer, t reflect.Type, seen map[reflect.Type]int) {
	if number, ok := seen[t]; ok {
		fmt.Fprint(w, "#", number, ";")
		return
	}
	seen[t] = len(seen)
	if encodesItself(t) {
		fmt.Fprint(w, t)
		return
	}
	fmt.Fprint(w, t.Kind(), "(")
	switch t.Kind() {
	case reflect.Struct:
		for f := range t.Fields() {
			if isLeftOut(f) {
				continue
			}
			fmt.Fprintf(w, "%s %q ", f.Name, f.Tag.Get("json"))
			if isCarried(f) {
				describe(w, f.Type, seen)
			}
		}
	case reflect.Map:
		describe(w, t.Key(), seen)
		describe(w, t.Elem(), seen)
	case reflect.Array:
		fmt.Fprint(w, t.Len())
		describe(w, t.Elem(), seen)
	case reflect.Pointer, reflect.Slice:
		describe(w, t.Elem(), seen)
	}
	fmt.Fprint(w, ")")
}

func isLeftOut(f reflect.StructField) bool { return f.Tag.Get("json") == "-" }

// isCarried reports whether encoding/json looks into a field.
func isCarried(f reflect.StructField) bool { return f.IsExported() || f.Anonymous }

// encodesItself reports whether a type has a method that encodes all of it. One that a struct may
// have from an embedded field does not count: it drops the other fields.
func encodesItself(t reflect.Type) bool {
	if t.Kind() == reflect.Struct {
		for f := range t.Fields() {
			if f.Anonymous && (hasEncoder(f.Type) || hasEncoder(reflect.PointerTo(f.Type))) {
				return false
			}
		}
	}
	return hasEncoder(reflect.PointerTo(t))
}

func hasEncoder(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[json.Marshaler]()) ||
		t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

// lostIn finds a part of a value that has not come back from JSON, and returns the path to it. It
// takes nil and empty for the same, and trusts a type that encodes itself, such as time.Time.
func lostIn(v, back reflect.Value) (path string, lost bool) {
	if !v.IsValid() || !back.IsValid() {
		return "", v.IsValid() != back.IsValid()
	}
	if v.Type() != back.Type() || encodesItself(v.Type()) {
		return "", v.Type() != back.Type()
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return lostIn(v.Elem(), back.Elem())
	case reflect.Struct:
		return lostInFields(v, back)
	case reflect.Slice, reflect.Array, reflect.Map:
		if v.Len() != back.Len() {
			return "", true
		}
		path, lost = lostInElements(v, back)
		return "[]" + path, lost
	case reflect.Func:
		return "", !v.IsNil()
	}
	return "", !v.Equal(back)
}

func lostInFields(v, back reflect.Value) (path string, lost bool) {
	for i := range v.NumField() {
		f := v.Type().Field(i)
		switch {
		case isLeftOut(f):
		case isCarried(f):
			path, lost = lostIn(v.Field(i), back.Field(i))
		default:
			path, lost = "", jsonvalue.Loses(v.Type(), f, v.Field(i), back.Field(i))
		}
		if lost {
			return "." + f.Name + path, true
		}
	}
	return "", false
}

func lostInElements(v, back reflect.Value) (path string, lost bool) {
	switch t := v.Type(); {
	case t.Kind() == reflect.Map && !encodesItself(t.Key()): // such keys need not compare equal
		for it := v.MapRange(); !lost && it.Next(); {
			path, lost = lostIn(it.Value(), back.MapIndex(it.Key()))
		}
	case t.Kind() == reflect.Array, t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		for i := 0; !lost && i < v.Len(); i++ {
			path, lost = lostIn(v.Index(i), back.Index(i))
		}
	}
	return path, lost
}
