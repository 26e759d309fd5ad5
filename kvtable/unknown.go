package kvtable

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// This file keeps a program from erasing the parts of a JSON record that it does not know.

// keepUnknown adds to data the fields of the old record that T does not have. It fails if
// overwriting that record would erase anything else that this program does not know.
func (t *Table[T]) keepUnknown(old *record, data []byte) ([]byte, error) {
	switch {
	case old == nil || old.version < t.options.Version:
		return data, nil
	case old.version > t.options.Version:
		return nil, fmt.Errorf("%w: record %q of table %q has version %d, and this program %d",
			ErrSchema, old.id, t.name, old.version, t.options.Version)
	case t.options.Codec != nil:
		return data, nil
	}
	v, err := t.decodeData(old.data)
	known, _ := json.Marshal(v)
	if err == nil && bytes.Equal(known, old.data) {
		return data, nil
	}
	var fields map[string]json.RawMessage
	rest := old.data
	if json.Unmarshal(old.data, &fields) == nil && fields != nil && data[0] == '{' {
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			if quoted, _ := json.Marshal(name); !fits[T](fmt.Appendf(nil, "{%s:null}", quoted)) &&
				!fits[T](fmt.Appendf(nil, "{%s:%s}", quoted, fields[name])) {
				data = withField(data, quoted, fields[name])
				delete(fields, name)
			}
		}
		rest, _ = json.Marshal(fields)
	}
	if err != nil || !fits[T](rest) || vanishes(parseJSON(rest), parseJSON(known)) {
		return nil, fmt.Errorf("%w: this program would erase a part of record %q of table %q "+
			"that it does not know; if that is meant, raise Options.Version",
			ErrSchema, old.id, t.name)
	}
	return data, nil
}

func withField(object, name, value []byte) []byte {
	if len(object) == len("{}") {
		return fmt.Appendf(nil, "{%s:%s}", name, value)
	}
	return fmt.Appendf(object[:len(object)-1], ",%s:%s}", name, value)
}

// fits reports whether T has a place for everything in a JSON text. It cannot look into a type that
// decodes itself, and overlooks arrays that are too short.
func fits[T any](data []byte) bool {
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	return d.Decode(new(T)) == nil
}

func parseJSON(data []byte) (v any) {
	_ = json.Unmarshal(data, &v)
	return v
}

// vanishes reports whether a value has something other than zeros, for which there is no place
// after it was decoded and encoded again.
func vanishes(before, after any) bool {
	switch before := before.(type) {
	case map[string]any:
		object, _ := after.(map[string]any)
		for name, v := range before {
			if vanishes(v, counterpart(name, before, object)) {
				return true
			}
		}
		return false
	case []any:
		list, _ := after.([]any)
		list = append(list, make([]any, max(0, len(before)-len(list)))...)
		for i, v := range before {
			if vanishes(v, list[i]) {
				return true
			}
		}
		return false
	}
	return after == nil && before != nil && before != "" && before != 0.0 && before != false
}

// counterpart returns what has become of a field. Decoding ignores the case of its name.
func counterpart(name string, before, after map[string]any) any {
	if v, found := after[name]; found {
		return v
	}
	for other, v := range after {
		if _, had := before[other]; !had && strings.EqualFold(name, other) {
			return v
		}
	}
	return nil
}
