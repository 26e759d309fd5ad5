package jsonvalue

import (
	"errors"
	"reflect"
	"slices"
)

// This file finds the unexported fields whose data JSON would drop.

var errUnexported = errors.New("it holds data but is not exported, so it would come back empty; " +
	"export it, or give it the tag `kv:\"-\"` if it is not to be stored")

// Loses reports whether an unexported field of the struct t has lost data on its way through JSON.
// v and back are its values before and after.
func Loses(t reflect.Type, f reflect.StructField, v, back reflect.Value) bool {
	return mayLose(t, f) && holdsData(v) && back.IsZero() // a method may have filled it in
}

// mayLose leaves out what nobody expects back: a field with the tag that says so, a lock, and the
// bookkeeping of a generated protocol buffer, which nobody can tag.
func mayLose(t reflect.Type, f reflect.StructField) bool {
	inner := withoutPointer(f.Type)
	if f.IsExported() || f.Anonymous && inner.Kind() == reflect.Struct || f.Name == "_" ||
		isTaggedOut(f) || inner.PkgPath() == "sync" || t.PkgPath() == "sync" {
		return false
	}
	return !slices.Contains([]string{"state", "sizeCache", "unknownFields", "extensionFields"},
		f.Name) || !isGenerated(t)
}

// isTaggedOut reports whether a tag says that a field is not stored.
func isTaggedOut(f reflect.StructField) bool {
	return f.Tag.Get("json") == "-" || (!f.IsExported() && f.Tag.Get("kv") == "-")
}

// isGenerated knows a protocol buffer by the type of its first field.
func isGenerated(t reflect.Type) bool {
	return t.Field(0).Name == "state" && t.Field(0).Type.Name() == "MessageState"
}

func holdsData(v reflect.Value) bool {
	if v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
		return v.Len() > 0
	}
	return !v.IsZero()
}

// unexportedOf returns the fields of a type that may lose data.
func unexportedOf(t reflect.Type) (fields []field) {
	if t.Kind() != reflect.Struct {
		return nil
	}
	for f := range t.Fields() {
		if mayLose(t, f) {
			fields = append(fields, field{StructField: f})
		}
	}
	return fields
}

// hasUnexported reports whether a plain type has such a field at any depth.
func hasUnexported(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] || decodes(t) {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return hasUnexported(t.Elem(), seen)
	}
	return len(unexportedOf(t)) > 0 ||
		slices.ContainsFunc(fieldsOf(t), func(f field) bool { return hasUnexported(f.Type, seen) })
}
