package jsonvalue

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"
)

// This file has the exact kinds, which tell apart Go types whose JSON looks alike. An exact kind is
// a family, which a colon and a detail may follow: "integer:u32", "string:time.Time", and "list:3"
// for an array.

// spelledAs ends the kind of a field with the option case:strict, and its name follows.
const spelledAs = ":name="

const (
	kindBytes Kind = "bytes" // a string in base64
	kindOwn   Kind = "json"  // a type with JSON methods, and without fields to list
	kindCodec Kind = "codec"
)

// ExactFieldsOf is FieldsOf with exact kinds. It also lists the fields of a struct that has JSON
// methods, because those mostly only add defaults.
func ExactFieldsOf(t reflect.Type) Fields { return describe(t, true).fields }

// CodecFields describes values that a codec with some name encodes in place of JSON.
func CodecFields(name string) Fields { return Fields{"": kindCodec.with(name)} }

func exactKindOf(t reflect.Type) Kind {
	switch kind := kindOf(t); {
	case t == reflect.TypeFor[json.RawMessage](), t.Kind() == reflect.Interface:
		return kindAny
	case t == reflect.TypeFor[time.Time]():
		return kindString.with(t.String())
	case kind == kindAny && len(fieldsOf(t)) > 0:
		return kindStruct.with(t.String())
	case kind == kindAny:
		return kindOwn.with(t.String())
	case has[encoding.TextUnmarshaler](t):
		return kindString.with(t.String())
	case kind == kindString && t.Kind() == reflect.Slice:
		return kindBytes
	case kind == kindInteger && reflect.Zero(t).CanUint():
		return kind.with(fmt.Sprint("u", t.Bits()))
	case kind == kindInteger, kind == kindFloat:
		return kind.with(strconv.Itoa(t.Bits()))
	case t.Kind() == reflect.Array:
		return kind.with(strconv.Itoa(t.Len()))
	case kind == kindMap && (t.Key().Kind() != reflect.String || decodes(t.Key())):
		return kind.with(t.Key().String())
	default:
		return kind
	}
}

func (k Kind) with(detail string) Kind { return k + ":" + Kind(detail) }

func (k Kind) family() Kind {
	family, _, _ := strings.Cut(string(k), ":")
	return Kind(family)
}

// detail returns what follows the family, with its colon.
func (k Kind) detail() Kind { return k[len(k.family()):] }

func (k Kind) hasFields() bool { return k.family() == kindStruct }

func (k Kind) isArray() bool { return k.family() == kindList && k.unspelled() != kindList }

// spelling returns the only name under which the field is read, or "" if its case does not matter.
func (k Kind) spelling() string {
	_, name, _ := strings.Cut(string(k), spelledAs)
	return name
}

func (k Kind) unspelled() Kind {
	kind, _, _ := strings.Cut(string(k), spelledAs)
	return Kind(kind)
}

// widens reports whether an exact kind reads every value of an older one as it was meant.
func (k Kind) widens(old Kind) bool {
	if k.spelling() != "" && k.spelling() != old.spelling() {
		return false
	}
	k, old = k.unspelled(), old.unspelled()
	size, unsigned := k.size()
	oldSize, wasUnsigned := old.size()
	switch family := k.family(); {
	case k == old:
		return true
	case k == kindAny:
		return old.family() != kindCodec
	case k == kindString, k == kindMap, k == kindList:
		return old.family() == family
	case family == kindFloat && old.family() == kindInteger:
		return size >= 2*oldSize // its mantissa has more than half of its bits
	case k.isArray():
		return old.isArray() && size > oldSize
	case family != old.family() || (family != kindInteger && family != kindFloat):
		return false
	}
	return size > oldSize && (wasUnsigned || !unsigned)
}

// size returns the bits of a number, or the length of an array.
func (k Kind) size() (size int, unsigned bool) {
	detail := strings.TrimPrefix(string(k.unspelled().detail()), ":")
	digits, unsigned := strings.CutPrefix(detail, "u")
	size, _ = strconv.Atoi(digits) // other kinds have none
	return size, unsigned
}

// swaps reports whether one of two exact kinds is bytes and the other text. Each may decode the
// other's JSON without an error, and then holds something else.
func (k Kind) swaps(old Kind) bool {
	return (k.family() == kindBytes && old.family() == kindString) ||
		(old.family() == kindBytes && k.family() == kindString)
}
