package jsonvalue

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"
	"time"
)

// This file makes up the values from which tables take the fingerprints of functions. Those are
// stored, so the values must never change. Each field's value depends only on its JSON path, so that
// a new field, another order or another Go name leaves the others as they are.

// Variants is the number of values that MadeUp has for a type.
const Variants = 10

// madeUpDepth is how many structs, lists and maps may lie within each other.
const madeUpDepth = 6

// MadeUp returns a pointer to a value of a type. Variant 0 is the zero value, but for its numbers.
//
// A function may loop from one field to another in steps of a third. So all numbers are small and
// positive, and the times of one value lie within a few days. Those of two lie five years apart.
func MadeUp(t reflect.Type, variant int) any {
	p := reflect.New(t)
	maker{variant: variant}.fill(p.Elem(), "")
	return p.Interface()
}

// MakeUpAt gives made-up values to those fields of what p points to that have one of some paths, and
// are zero. It does not look into maps.
func MakeUpAt(p any, paths []string, variant int) {
	maker{variant: variant}.fillAt(reflect.ValueOf(p).Elem(), "", paths)
}

func (m maker) fillAt(v reflect.Value, path string, paths []string) {
	switch kind := v.Kind(); {
	case slices.Contains(paths, path) && v.IsZero():
		m.fill(v, path)
	case kind == reflect.Pointer && !v.IsNil():
		m.fillAt(v.Elem(), path, paths)
	case kind == reflect.Slice, kind == reflect.Array:
		for i := range v.Len() {
			m.fillAt(v.Index(i), path+inList, paths)
		}
	case kind == reflect.Struct:
		for _, f := range fieldsOf(v.Type()) {
			at := path
			if f.name != "" {
				at = child(path, f.name)
			}
			m.fillAt(v.Field(f.Index[0]), at, paths)
		}
	}
}

type maker struct {
	variant int
	outer   []reflect.Type // the types around the value
	depth   int
}

func (m maker) fill(v reflect.Value, path string) {
	t := v.Type()
	if m.depth > madeUpDepth || slices.Contains(m.outer, t) {
		return
	}
	m.outer = append(m.outer, t)
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %s", m.variant, path))
	seed := binary.BigEndian.Uint32(sum[:])
	switch kind := t.Kind(); {
	case kind == reflect.Struct && t != reflect.TypeFor[time.Time]():
		m.fillFields(v, path)
	case !v.CanSet():
	case m.variant == 0:
		setOne(v)
	case kind == reflect.Struct:
		day := time.Date(2015+5*m.variant, time.Month(m.variant), 27, 0, 0, 0, 0, time.UTC)
		v.Set(reflect.ValueOf(day.Add(time.Duration(seed%(3*24*60*60*1000)) * time.Millisecond)))
	case t == reflect.TypeFor[time.Duration]():
		v.SetInt(int64(time.Duration(1+seed%3000) * time.Minute))
	case v.CanInt(), v.CanUint():
		v.Set(reflect.ValueOf(m.number(seed, t.Bits())).Convert(t))
	case v.CanFloat(): // they lie close together, because coordinates are walked in small steps
		v.SetFloat(float64(m.variant*m.variant) + float64(1+2*(seed%64))/64)
	case kind == reflect.Bool:
		v.SetBool(seed%2 == 0)
	case kind == reflect.String:
		v.SetString(m.text(seed))
	case kind == reflect.Pointer:
		v.Set(reflect.New(t.Elem()))
		m.fill(v.Elem(), path)
	case kind == reflect.Slice, kind == reflect.Array, kind == reflect.Map:
		m.fillElements(v, path)
	}
}

// setOne sets a number to one, and a duration to a day. It leaves any other value.
func setOne(v reflect.Value) {
	if v.Type() == reflect.TypeFor[time.Duration]() {
		v.SetInt(int64(24 * time.Hour))
	} else if v.CanInt() || v.CanUint() || v.CanFloat() {
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	}
}

// number returns small ones, as in enumerations, and larger ones, as in amounts.
func (m maker) number(seed uint32, bits int) uint32 {
	limit := []uint32{4, 20, 200}[m.variant%3]
	if bits == 8 {
		limit = min(limit, 100)
	}
	return 1 + seed%limit
}

// text has capitals, spaces and separators, which a function may fold, trim or split at.
func (m maker) text(seed uint32) string {
	forms := []string{"Ab%x", "Ann.%x+Tag@Example.COM", " Émile %x/Two-3_4:5,6|7 "}
	return fmt.Sprintf(forms[(m.variant-1)/3], seed)
}

func (m maker) fillFields(v reflect.Value, path string) {
	for _, f := range fieldsOf(v.Type()) {
		inner, at := m, path
		if f.name != "" {
			inner.depth++
			at = child(path, f.name)
		}
		inner.fill(v.Field(f.Index[0]), at)
	}
}

func (m maker) fillElements(v reflect.Value, path string) {
	m.depth++
	t, count := v.Type(), 1+m.variant%2
	switch t.Kind() {
	case reflect.Map:
		key, element := reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
		m.fill(key, path+"{key}")
		m.fill(element, path+inMap)
		v.Set(reflect.MakeMap(t))
		v.SetMapIndex(key, element) // of two, a function might take either
		return
	case reflect.Slice:
		v.Set(reflect.MakeSlice(t, count, count))
	}
	for i := range min(count, v.Len()) {
		m.fill(v.Index(i), fmt.Sprintf("%s[%d]", path, i))
	}
}
