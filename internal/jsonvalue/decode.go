package jsonvalue

import (
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"reflect"
	"slices"
	"strings"
)

// Decoding takes most of the time of a page of records, so the usual text goes to a reader for the
// form of its type. encoding/json is built on json/v2, but reads the data twice, so that it can
// report errors as it always has. So the second choice is json/v2 itself, for the types for which
// its options make it read the same.

// likeV1 leaves out only the way in which encoding/json reports errors, which takes a second pass.
var likeV1 = jsonv2.JoinOptions(json.DefaultOptionsV1(),
	json.ReportErrorsWithLegacySemantics(false))

// Unmarshal replaces what p points to by what encoding/json decodes from data, or returns its error.
func (all *Types) Unmarshal(data []byte, p any) error {
	v := reflect.ValueOf(p).Elem()
	t := all.of(v.Type())
	v.SetZero()
	if t.form != nil {
		if t.form.read(data, v) {
			return nil
		}
		v.SetZero()
	}
	if t.quick {
		if jsonv2.Unmarshal(data, p, likeV1) == nil {
			return nil
		}
		v.SetZero()
	}
	return json.Unmarshal(data, p)
}

// readsAlike reports whether json/v2 treats a plain type as encoding/json does. It knows more
// options of tags and one more method, and does not know json.Number.
func readsAlike(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return true
	} else {
		seen[t] = true
		if has[jsonv2.UnmarshalerFrom](t) {
			return false
		}
	}
	switch t.Kind() {
	case reflect.Map:
		return readsAlike(t.Key(), seen) && readsAlike(t.Elem(), seen)
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return readsAlike(t.Elem(), seen)
	case reflect.Struct:
		return !slices.ContainsFunc(fieldsOf(t), func(f field) bool {
			options := strings.Split(f.Tag.Get("json"), ",")[1:]
			return !readsAlike(f.Type, seen) || slices.ContainsFunc(options,
				func(o string) bool { return o != "omitempty" && o != "omitzero" })
		})
	}
	return t != reflect.TypeFor[json.Number]()
}
