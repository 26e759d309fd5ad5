package jsonvalue

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// This file finds the exported fields with the tag json:"-". Most have it to stay out of an API,
// and not out of the store, so their data must not vanish unless kv:"-" says so too.

// isHidden reports whether a field has the tag json:"-", and may hold data that the program expects
// back. On an unexported field that tag means nothing to JSON, so there it is meant for the store.
func isHidden(f reflect.StructField) bool {
	if f.Tag.Get("json") != "-" || f.Tag.Get("kv") == "-" || strings.HasPrefix(f.Name, "XXX_") {
		return false
	}
	inner := withoutPointer(f.Type)
	if inner.Kind() == reflect.Func || inner.Kind() == reflect.Chan {
		return false
	}
	isVisible := f.IsExported() || (f.Anonymous && inner.Kind() == reflect.Struct)
	return isVisible && f.Type.Size() > 0 && inner.PkgPath() != "sync"
}

// hiddenOf returns the hidden fields of a struct itself.
func hiddenOf(t reflect.Type) (fields []reflect.StructField) {
	if t.Kind() != reflect.Struct {
		return nil
	}
	for f := range t.Fields() {
		if isHidden(f) {
			fields = append(fields, f)
		}
	}
	return fields
}

// CheckTags returns an error if a type has a hidden field, at any depth, in a struct of the main
// module. Nobody can tag the structs of other modules, and a type with JSON methods may store such
// a field itself, so there only CheckHidden can tell.
func CheckTags(t reflect.Type) error { return checkTags(t, true, map[reflect.Type]bool{}) }

// checkTags is CheckTags. isOwn says whether the nearest named type around t is of the main module.
func checkTags(t reflect.Type, isOwn bool, seen map[reflect.Type]bool) error {
	if t.Name() != "" {
		if seen[t] || encodes(t) || decodes(t) {
			return nil
		}
		seen[t] = true
		isOwn = isOfMainModule(t.PkgPath())
	}
	if hasElements(t) {
		return checkTags(t.Elem(), isOwn, seen)
	}
	if hidden := hiddenOf(t); isOwn && len(hidden) > 0 {
		return fmt.Errorf("the field %s of %s has the tag `json:\"-\"`, so it would not be stored; %s",
			hidden[0].Name, nameOf(t), ownAdvice)
	}
	for _, f := range fieldsOf(t) {
		if err := checkTags(f.Type, isOwn, seen); err != nil {
			return err
		}
	}
	return nil
}

const (
	ownAdvice = "to store it, remove that tag, and give your API a type without the field; if it " +
		"is not to be stored, add the tag `kv:\"-\"`"
	foreignAdvice = "to store it, copy it to a field of your own; then clear it before the write"
)

func nameOf(t reflect.Type) string {
	if t.Name() == "" {
		return "a struct"
	}
	return t.String()
}

func hasElements(t reflect.Type) bool {
	kind := t.Kind()
	return kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Array ||
		kind == reflect.Map
}

// mayHide reports whether a value of a type can have a hidden field, at any depth.
func mayHide(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	if hasElements(t) {
		return mayHide(t.Elem(), seen)
	}
	return t.Kind() == reflect.Interface || len(hiddenOf(t)) > 0 ||
		slices.ContainsFunc(fieldsOf(t), func(f field) bool { return mayHide(f.Type, seen) })
}

// CheckHidden returns an error if a hidden field has data in v, and none in back, which was decoded
// from the JSON of v. back may be the zero Value if no part of the type has JSON methods.
func (all *Types) CheckHidden(v, back reflect.Value) error {
	w := hiddenWalk{Types: all}
	return w.checkHidden(v, back, 0)
}

// hiddenWalk is one call of CheckHidden.
type hiddenWalk struct {
	*Types
	// seen ends a cycle through fields that a type's own methods leave out.
	seen map[target]bool
}

// target identifies what a pointer, a slice or a map leads to.
type target struct {
	of      reflect.Type
	address uintptr
	length  int
}

// cycleDepth is the depth from which a walk looks for cycles. Most values are flatter.
const cycleDepth = 16

// hasSeen notes a value, and reports whether the walk has been there before.
func (w *hiddenWalk) hasSeen(v reflect.Value) bool {
	r := target{of: v.Type()}
	switch v.Kind() {
	case reflect.Pointer, reflect.Map:
		r.address = v.Pointer()
	case reflect.Slice:
		r.address, r.length = v.Pointer(), v.Len()
	default:
		return false
	}
	if w.seen == nil {
		w.seen = map[target]bool{}
	}
	wasSeen := w.seen[r]
	w.seen[r] = true
	return wasSeen
}

func (w *hiddenWalk) checkHidden(v, back reflect.Value, depth int) error {
	if !v.IsValid() {
		return nil
	}
	t := w.of(v.Type())
	if !t.mayHide || depth > cycleDepth && w.hasSeen(v) {
		return nil
	}
	if back.IsValid() && back.Type() != v.Type() {
		back = reflect.Value{}
	}
	if !back.IsValid() && t.encodes { // as in an interface: only its JSON can come back
		return nil
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if back.IsValid() {
			back = back.Elem()
		}
		return w.checkHidden(v.Elem(), back, depth+1)
	case reflect.Struct:
		return w.checkHiddenFields(t, v, back, depth+1)
	}
	for key, element := range v.Seq2() {
		if err := w.checkHidden(element, elementOf(back, key), depth+1); err != nil {
			return err
		}
	}
	return nil
}

func (w *hiddenWalk) checkHiddenFields(t *typeInfo, v, back reflect.Value, depth int) error {
	for _, f := range t.hidden {
		isBack := back.IsValid() && !back.Field(f.Index[0]).IsZero()
		if isBack || !holdsData(v.Field(f.Index[0])) {
			continue
		}
		advice := ownAdvice
		if pkg := v.Type().PkgPath(); pkg != "" && !isOfMainModule(pkg) {
			advice = foreignAdvice
		}
		return fmt.Errorf("the field %s of %s holds data but has the tag `json:\"-\"`, so it would "+
			"come back empty; %s", f.Name, nameOf(v.Type()), advice)
	}
	for _, f := range t.fields {
		var inner reflect.Value
		if back.IsValid() {
			inner = back.Field(f.Index[0])
		}
		if err := w.checkHidden(v.Field(f.Index[0]), inner, depth); err != nil {
			return err
		}
	}
	return nil
}

// elementOf returns the element of a list or a map, or the zero Value if there is none.
func elementOf(v, key reflect.Value) reflect.Value {
	switch {
	case !v.IsValid():
		return v
	case v.Kind() == reflect.Map:
		return v.MapIndex(key)
	case int(key.Int()) < v.Len():
		return v.Index(int(key.Int()))
	}
	return reflect.Value{}
}
