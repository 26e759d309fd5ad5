package jsonvalue

import (
	"math"
	"reflect"
	"slices"
	"time"
	"unicode/utf8"
	"uuid"
)

// This file finds the form of a type, and tells which of its values come back exactly.

// form says how encoding/json writes a type that is made of bools, numbers, strings, times, UUIDs,
// structs, pointers, lists, and maps with string keys. Only a plain type has one, and none that
// contains itself or has the option string.
type form struct {
	kind    formKind
	elem    *form       // of a pointer, a list or a map
	fields  []formField // of a struct and those that it embeds
	hidden  [][]int     // the index of each field that is not stored
	mayDrop bool        // it has a float or a field that may be omitted, at any depth
}

type formKind uint8

const (
	formExact formKind = iota // a bool, an integer, or bytes
	formFloat
	formString
	formTime
	formUUID
	formStruct
	formPointer
	formList
	formMap
)

type formField struct {
	*form
	index   []int
	label   []byte // its name in quotes
	omitted bool   // if it is empty or zero
}

// omits reports whether a value of the field may be left out. A float may be -0, and a time zero in
// a zone.
func (f *formField) omits(v reflect.Value) bool {
	if !f.omitted {
		return false
	}
	switch f.kind {
	case formFloat:
		return v.Float() == 0
	case formTime:
		t, _ := reflect.TypeAssert[time.Time](v)
		return t.IsZero()
	}
	return v.IsZero() || isEmptyButNotNil(v)
}

// forms has the forms of the types that were met. It has nil for one that is still being described.
type forms map[reflect.Type]*form

// of returns the form of a plain type, or nil.
func (all forms) of(t reflect.Type) *form {
	if _, met := all[t]; !met {
		all[t] = nil
		all[t] = all.describe(t)
	}
	return all[t]
}

func (all forms) describe(t reflect.Type) *form {
	switch kind, zero := t.Kind(), reflect.Zero(t); {
	case t == reflect.TypeFor[time.Time]():
		return &form{kind: formTime}
	case t == reflect.TypeFor[uuid.UUID]():
		return &form{kind: formUUID}
	case kind == reflect.Bool, zero.CanInt(), zero.CanUint(),
		kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return &form{kind: formExact}
	case zero.CanFloat():
		return &form{kind: formFloat, mayDrop: true}
	case kind == reflect.String:
		return &form{kind: formString}
	case kind == reflect.Slice, kind == reflect.Array && t.Len() > 0:
		return all.around(t, form{kind: formList})
	case kind == reflect.Pointer && t.Name() == "":
		return all.around(t, form{kind: formPointer})
	case kind == reflect.Map && t.Key().Kind() == reflect.String:
		return all.around(t, form{kind: formMap})
	case kind == reflect.Struct:
		if f := (&form{kind: formStruct}); all.addFields(f, t, nil) {
			return f
		}
	}
	return nil
}

func (all forms) around(t reflect.Type, f form) *form {
	f.elem = all.of(t.Elem())
	if f.elem == nil {
		return nil
	}
	f.mayDrop = f.elem.mayDrop
	return &f
}

// addFields adds the fields of the struct at an index, and reports whether all have a form.
func (all forms) addFields(to *form, t reflect.Type, at []int) bool {
	stored := fieldsOf(t)
	for i := range t.NumField() {
		index := append(slices.Clip(at), i)
		if len(stored) == 0 || stored[0].Index[0] != i {
			to.hidden = append(to.hidden, index)
			continue
		}
		f := stored[0]
		stored = stored[1:]
		if f.name == "" {
			if !all.addFields(to, f.Type, index) {
				return false
			}
			continue
		}
		inner := all.of(f.Type)
		if inner == nil || f.hasOption("string") || (f.hasOption("omitzero") && hasOwnZero(f.Type)) {
			return false
		}
		canBeEmpty := f.Type.Kind() != reflect.Struct && f.Type.Kind() != reflect.Array
		omitted := f.hasOption("omitzero") || f.hasOption("omitempty") && canBeEmpty
		to.fields = append(to.fields, formField{inner, index, []byte(`"` + f.name + `"`), omitted})
		to.mayDrop = to.mayDrop || omitted || inner.mayDrop
	}
	return true
}

// hasOwnZero reports whether a type may have omitzero leave out more than its zero value.
func hasOwnZero(t reflect.Type) bool {
	return t != reflect.TypeFor[time.Time]() && has[interface{ IsZero() bool }](withoutPointer(t))
}

// keeps reports whether no function can tell a value from what its JSON decodes to.
func (f *form) keeps(v reflect.Value) bool {
	switch f.kind {
	case formFloat:
		return v.Float() != 0 || !math.Signbit(v.Float()) // -0 may be omitted
	case formString:
		return utf8.ValidString(v.String())
	case formTime:
		t, _ := reflect.TypeAssert[time.Time](v)
		return t == t.UTC() // in all of its fields: it has no zone, and no monotonic reading
	case formPointer:
		return v.IsNil() // two may be equal, and one to nil comes back as nil
	case formStruct:
		return f.keepsFields(v)
	case formList:
		for i := range v.Len() {
			if !f.elem.keeps(v.Index(i)) {
				return false
			}
		}
	case formMap:
		for entry := v.MapRange(); entry.Next(); {
			if !utf8.ValidString(entry.Key().String()) || !f.elem.keeps(entry.Value()) {
				return false
			}
		}
	}
	return true
}

func (f *form) keepsFields(v reflect.Value) bool {
	for _, index := range f.hidden {
		if !v.FieldByIndex(index).IsZero() {
			return false
		}
	}
	for i := range f.fields {
		field := &f.fields[i]
		if field.kind == formExact && !field.omitted {
			continue
		}
		value := v.FieldByIndex(field.index)
		if field.omitted && isEmptyButNotNil(value) || !field.keeps(value) {
			return false
		}
	}
	return true
}

func isEmptyButNotNil(v reflect.Value) bool {
	return (v.Kind() == reflect.Slice || v.Kind() == reflect.Map) && v.Len() == 0 && !v.IsNil()
}
