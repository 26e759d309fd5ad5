package jsonvalue

import (
	"encoding"
	"encoding/json"
	"hash/maphash"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// This file finds out, once for each type, how encoding/json treats it.

type typeInfo struct {
	// plain means that each value comes back, if its texts are UTF-8, its times in UTC, and its
	// unexported fields empty.
	plain bool
	// quick means that Unmarshal may use json/v2.
	quick bool
	// form is nil for a type that has none.
	form  *form
	whole func() *wholeTexts
	// encodes and decodes mean that the type has a method for that, perhaps from an embedded field.
	encodes, decodes bool
	// fields are the fields of a struct that the program expects to be stored.
	fields []field
	// unexported are those of a struct that must not hold data. hides means that a plain type has
	// some, at any depth.
	unexported []field
	hides      bool
	described  func() *description
}

type field struct {
	reflect.StructField
	name string // in JSON; empty for an embedded struct, whose fields take its place
}

// Types keeps what Marshal has found out about types. Each table and queue has one. The zero value
// is ready, and it is safe for concurrent use.
type Types struct {
	known sync.Map // from reflect.Type to *typeInfo
}

func (all *Types) of(t reflect.Type) *typeInfo {
	if info, found := all.known.Load(t); found {
		return info.(*typeInfo)
	}
	info := &typeInfo{plain: isPlain(t, map[reflect.Type]bool{}), encodes: encodes(t),
		decodes: decodes(t), fields: fieldsOf(t), unexported: unexportedOf(t),
		described: sync.OnceValue(func() *description { return describe(t, kindOf) })}
	info.hides = info.plain && hasUnexported(t, map[reflect.Type]bool{})
	info.quick = info.plain && readsAlike(t, map[reflect.Type]bool{})
	if info.quick {
		info.form = forms{}.of(t)
		info.whole = sync.OnceValue(func() *wholeTexts {
			return &wholeTexts{seed: maphash.MakeSeed()}
		})
	}
	all.known.Store(t, info)
	return info
}

func has[Method any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[Method]())
}

func encodes(t reflect.Type) bool {
	return has[json.Marshaler](t) || has[encoding.TextMarshaler](t)
}

func decodes(t reflect.Type) bool {
	return has[json.Unmarshaler](t) || has[encoding.TextUnmarshaler](t)
}

func withoutPointer(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

func fieldsOf(t reflect.Type) (fields []field) {
	if t.Kind() != reflect.Struct {
		return nil
	}
	for f := range t.Fields() {
		tag := f.Tag.Get("json")
		name, _, _ := strings.Cut(tag, ",")
		embedded := f.Anonymous && withoutPointer(f.Type).Kind() == reflect.Struct
		if tag == "-" || !f.IsExported() && !embedded {
			continue
		} else if name == "" && !embedded {
			name = f.Name
		}
		fields = append(fields, field{f, name})
	}
	return fields
}

// isPlain may say no for a type that is harmless. That only costs time.
func isPlain(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] || t == reflect.TypeFor[time.Time]() {
		return true
	} else {
		seen[t] = true
		if encodes(t) || decodes(t) {
			return false
		}
	}
	switch t.Kind() {
	case reflect.Interface:
		return false
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return isPlain(t.Elem(), seen)
	case reflect.Map:
		return !encodes(t.Key()) && isPlain(t.Key(), seen) && isPlain(t.Elem(), seen)
	case reflect.Struct:
		names := map[string]bool{}
		return hasPlainFields(t, names, seen) && (len(names) > 0 || t.Size() == 0)
	}
	return true
}

// usualName matches names that encoding/json is sure to take from a tag.
var usualName = regexp.MustCompile(`^[\pL\d_.$@:/-]+$`)

// hasPlainFields reports whether the fields of a struct are plain, and each has a name of its own.
func hasPlainFields(t reflect.Type, names map[string]bool, seen map[reflect.Type]bool) bool {
	return !slices.ContainsFunc(fieldsOf(t), func(f field) bool {
		if f.name == "" {
			return f.Type.Kind() == reflect.Pointer || encodes(f.Type) ||
				!hasPlainFields(f.Type, names, seen)
		}
		taken := names[f.name]
		names[f.name] = true
		return taken || !f.IsExported() || !usualName.MatchString(f.name) || !isPlain(f.Type, seen)
	})
}
