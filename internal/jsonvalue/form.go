package jsonvalue

import (
	"math"
	"reflect"
	"slices"
	"time"
	"unicode/utf8"
)

// This file finds the form of a type, and tells which of its values come back exactly.

// form says how encoding/json writes a type that is made of bools, numbers, strings, times, structs,
// pointers, lists, and maps with string keys. Only a quick type has one, and none that contains
// itself. Whatever goes by a form may give up, and leaves the case to the libraries.
type form struct {
	kind   formKind
	size   int         // the bits of a number, or the length of an array
	elem   *form       // of a pointer, a list or a map
	fields []formField // of a struct and those that it embeds, in their order in JSON
	hidden [][]int     // the index of each field that is not stored
}

type formKind uint8

const (
	formBool formKind = iota
	formInt
	formUint
	formFloat
	formString
	formBytes
	formTime
	formStruct
	formPointer
	formSlice
	formArray
	formMap
)

type formField struct {
	*form
	index   []int
	label   string // such as `"Name":`
	omitted bool   // if it is empty or zero
}

// forms has the forms of the types that were met. It has nil for one that is still being described.
type forms map[reflect.Type]*form

// of returns the form of a quick type, or nil.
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
	case kind == reflect.Bool:
		return &form{kind: formBool}
	case zero.CanInt():
		return &form{kind: formInt, size: t.Bits()}
	case zero.CanUint():
		return &form{kind: formUint, size: t.Bits()}
	case zero.CanFloat():
		return &form{kind: formFloat, size: t.Bits()}
	case kind == reflect.String:
		return &form{kind: formString}
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return &form{kind: formBytes}
	case kind == reflect.Slice:
		return all.around(t, form{kind: formSlice})
	case kind == reflect.Array && t.Len() > 0:
		return all.around(t, form{kind: formArray, size: t.Len()})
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
		if inner == nil || f.hasOption("omitzero") && hasOwnZero(f.Type) {
			return false
		}
		canBeEmpty := f.Type.Kind() != reflect.Struct && f.Type.Kind() != reflect.Array
		to.fields = append(to.fields, formField{inner, index, `"` + f.name + `":`,
			f.hasOption("omitzero") || f.hasOption("omitempty") && canBeEmpty})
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
	case formSlice, formArray:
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
		if field.kind <= formUint {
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
