package jsonvalue

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"
	"unicode/utf8"
)

// This file compares a value with what was decoded from its JSON.

var (
	errChanged = errors.New("it would not come back from JSON; " +
		"do two fields have one name, or does an embedded type encode the whole struct?")
	errOddZone = errors.New("JSON would drop the seconds of its zone's offset; store it in UTC")
	errNothing = errors.New("nothing of it would be stored, because it has no exported field")
)

// maxDepth is the limit of encoding/json. It also ends a cycle through fields that JSON leaves out.
const maxDepth = 10000

type comparison struct {
	types *Types
	depth int
	// inField is set below the top of the value.
	inField bool
	// inInterface is set for what an interface holds, which nobody expects back in its own type.
	inInterface bool
	// undecoded says that back is the value itself, whose type is plain. Only its unexported fields
	// can then get lost.
	undecoded bool
}

// compare returns an error if back lacks something of v. Both have the same type.
func (c comparison) compare(v, back reflect.Value) error {
	c.depth++
	if c.depth > 2*maxDepth { // a pointer and its target are one level of JSON
		return errChanged
	}
	t := c.types.of(v.Type())
	if t.decodes || t.encodes && c.inInterface {
		return c.compareOpaque(t, v, back)
	}
	switch v.Kind() {
	case reflect.Struct:
		if !t.encodes && c.storesNothing(v) {
			return errNothing
		} else if t.encodes && len(t.fields) == 0 && !v.IsZero() {
			return errChanged
		}
		return c.compareFields(t, v, back)
	case reflect.Pointer, reflect.Interface:
		return c.compareTargets(v, back)
	case reflect.Slice, reflect.Array, reflect.Map:
		return c.compareElements(v, back)
	case reflect.String:
		if v.Len() == 0 { // an empty json.Number comes back as 0
			return nil
		} else if !utf8.ValidString(v.String()) {
			return errNotUTF8
		}
	case reflect.Func, reflect.Chan:
		return nil
	}
	if !v.Equal(back) {
		return errChanged
	}
	return nil
}

// storesNothing reports whether a struct holds something, and has no field to store. Within a
// larger value, a struct may say with tags that this is meant, and a lock holds nothing of worth.
func (c comparison) storesNothing(v reflect.Value) bool {
	if v.IsZero() || c.hasStoredField(v.Type()) || v.Type().PkgPath() == "sync" {
		return false
	}
	for f, value := range v.Fields() {
		if !value.IsZero() && (!c.inField || !isTaggedOut(f)) {
			return true
		}
	}
	return false
}

// hasStoredField does not look behind an embedded pointer, which could lead in a circle.
func (c comparison) hasStoredField(t reflect.Type) bool {
	return slices.ContainsFunc(c.types.of(t).fields, func(f field) bool {
		return f.name != "" || f.Type.Kind() == reflect.Pointer || c.hasStoredField(f.Type)
	})
}

func (c comparison) compareFields(t *typeInfo, v, back reflect.Value) error {
	c.inField = true
	for _, f := range t.fields {
		compare := c.compare
		if f.name == "" {
			compare = c.compareEmbedded
		}
		if err := compare(v.Field(f.Index[0]), back.Field(f.Index[0])); err != nil {
			return inField(f, err)
		}
	}
	for _, f := range t.unexported {
		if holdsData(v.Field(f.Index[0])) && (c.undecoded || back.Field(f.Index[0]).IsZero()) {
			return inField(f, errUnexported)
		}
	}
	return nil
}

// compareEmbedded compares a struct whose fields count as those of the struct around it.
func (c comparison) compareEmbedded(v, back reflect.Value) error {
	if v.Kind() == reflect.Pointer {
		if v.IsNil() {
			return nil
		} else if back.IsNil() {
			back = reflect.New(v.Type().Elem())
		}
		v, back = v.Elem(), back.Elem()
	}
	t := c.types.of(v.Type())
	c.depth++
	if t.encodes || c.depth > 2*maxDepth {
		return c.compare(v, back)
	}
	return c.compareFields(t, v, back)
}

// fieldError names the innermost field that would not come back.
type fieldError struct{ error }

func inField(f field, err error) error {
	if _, named := err.(fieldError); named {
		return err
	}
	return fieldError{fmt.Errorf("field %s: %w", f.Name, err)}
}

// compareOpaque trusts the methods of a type, unless the value has vanished altogether. But a
// struct may have those methods only from an embedded field, and they know nothing of the others.
func (c comparison) compareOpaque(t *typeInfo, v, back reflect.Value) error {
	if !t.decodes {
		return nil
	} else if vanished(v, back) {
		return errChanged
	} else if v.Type() == reflect.TypeFor[time.Time]() && v.CanInterface() {
		if _, offset := v.Interface().(time.Time).Zone(); offset%60 != 0 {
			return errOddZone
		}
	}
	if slices.ContainsFunc(t.fields, func(f field) bool {
		return f.Anonymous && c.types.of(withoutPointer(f.Type)).decodes
	}) {
		for _, f := range t.fields {
			v, back := v.Field(f.Index[0]), back.Field(f.Index[0])
			if f.Anonymous || back.IsZero() {
				if err := c.compare(v, back); err != nil {
					return inField(f, err)
				}
			}
		}
	}
	return nil
}

func vanished(v, back reflect.Value) bool {
	if !back.IsZero() || v.IsZero() || !v.CanInterface() {
		return false
	} else if z, ok := v.Interface().(interface{ IsZero() bool }); ok && z.IsZero() {
		return false
	}
	return !bytes.Equal(textOf(v), textOf(back))
}

// textOf returns the JSON of a value, or nil if it has none.
func textOf(v reflect.Value) []byte {
	if !v.CanInterface() {
		return nil
	}
	p := reflect.New(v.Type()) // for methods that need a pointer
	p.Elem().Set(v)
	text, _ := json.Marshal(p.Interface())
	return text
}

func (c comparison) compareTargets(v, back reflect.Value) error {
	switch {
	case v.IsNil():
		return nil
	case v.Kind() == reflect.Interface && (!back.IsNil() || c.inInterface && v.NumMethod() > 0):
		return c.checkHeld(v.Elem())
	case !back.IsNil():
		return c.compare(v.Elem(), back.Elem())
	case string(textOf(v)) != "null":
		return errChanged
	}
	return nil
}

func (c comparison) compareElements(v, back reflect.Value) error {
	if v.Len() != back.Len() {
		return errChanged
	} else if v.Kind() == reflect.Map {
		for key, value := range v.Seq2() {
			var err error
			if other := back.MapIndex(key); other.IsValid() {
				err = c.compare(value, other)
			} else if key.Kind() == reflect.String && !utf8.ValidString(key.String()) {
				err = errNotUTF8
			} else { // a key that decodes itself, such as a time, need not be equal to what it was
				err = c.checkHeld(value)
			}
			if err != nil {
				return err
			}
		}
		return nil
	} else if v.Type() == reflect.TypeFor[[]byte]() && bytes.Equal(v.Bytes(), back.Bytes()) {
		return nil
	}
	for i := range v.Len() {
		if err := c.compare(v.Index(i), back.Index(i)); err != nil {
			return err
		}
	}
	return nil
}

// checkHeld checks that the JSON has all of a value that an interface holds. A struct comes back as
// a map, so checkHeld decodes the struct into its own type to compare it.
func (c comparison) checkHeld(v reflect.Value) error {
	if !v.IsValid() || v.Kind() != reflect.Struct && c.types.of(v.Type()).encodes {
		return nil
	} else {
		c.depth++
		if c.depth > 2*maxDepth {
			return errChanged
		}
	}
	c.inInterface = true
	switch v.Kind() {
	case reflect.String:
		if !utf8.ValidString(v.String()) {
			return errNotUTF8
		}
	case reflect.Pointer, reflect.Interface:
		return c.checkHeld(v.Elem())
	case reflect.Slice, reflect.Array, reflect.Map:
		if v.Type().Elem().Kind() == reflect.Uint8 && v.Kind() != reflect.Map {
			return nil
		}
		for key, value := range v.Seq2() {
			if key.Kind() == reflect.String && !utf8.ValidString(key.String()) {
				return errNotUTF8
			} else if err := c.checkHeld(value); err != nil {
				return err
			}
		}
	case reflect.Struct:
		back := reflect.New(v.Type())
		_ = json.Unmarshal(textOf(v), back.Interface()) // the comparison finds what is missing
		return c.compare(v, back.Elem())
	}
	return nil
}
