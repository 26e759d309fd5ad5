package jsonvalue

import (
	"encoding/json/jsontext"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// This file says which members the JSON object of a struct has. It follows encoding/json, as
// TestModelAgreesWithEncodingJSON checks.

// field is a field of a struct that the program expects to be stored.
type field struct {
	reflect.StructField
	name     string // in JSON; empty for an embedded struct, whose fields take its place
	isTagged bool   // the name comes from the tag
	options  []string
	// isRest is set for an embedded map or raw value. It has the members that no field takes.
	isRest bool
}

func (f field) hasOption(option string) bool { return slices.Contains(f.options, option) }

var (
	// tagWord matches what encoding/json reads of an option, or of a name that has quotes in it.
	tagWord = regexp.MustCompile(`^(case:)?[\pL_][\pL\pN_]*`)
	// usualTag matches the tags that have nothing but a simple name and well-known options.
	usualTag = regexp.MustCompile(`^[\pL\d_.$@:/-]*(,(omitempty|omitzero|string))*$`)
)

// fieldsOf returns the fields of a struct itself, without those of the structs that it embeds.
func fieldsOf(t reflect.Type) (fields []field) {
	if t.Kind() != reflect.Struct {
		return nil
	}
	for f := range t.Fields() {
		isStruct := withoutPointer(f.Type).Kind() == reflect.Struct
		isVisible := f.IsExported() || (f.Anonymous && isStruct)
		if isVisible && f.Tag.Get("json") != "-" {
			fields = append(fields, parseField(f))
		}
	}
	return fields
}

func parseField(from reflect.StructField) field {
	words := strings.Split(from.Tag.Get("json"), ",")
	f := field{StructField: from, name: words[0]}
	if strings.ContainsAny(f.name, "\\'\"`") {
		f.name = tagWord.FindString(f.name)
	}
	for _, word := range words[1:] {
		f.options = append(f.options, tagWord.FindString(word))
	}
	if f.name != "" {
		f.isTagged = true
		return f
	}
	inner := f.Type
	if inner.Name() == "" {
		inner = withoutPointer(inner)
	}
	if inner.Kind() == reflect.Struct && (f.Anonymous || f.hasOption("embed")) {
		return f
	}
	f.name = f.Name
	f.isRest = f.hasOption("embed") && holdsMembers(inner)
	return f
}

// holdsMembers reports whether a type can take any members of an object.
func holdsMembers(t reflect.Type) bool {
	if t.Kind() != reflect.Map {
		return t == reflect.TypeFor[jsontext.Value]()
	}
	return t.Key().Kind() == reflect.String && !encodes(t.Key()) && !decodes(t.Key())
}

// member is a field of a struct, or of one that it embeds.
type member struct {
	field
	depth         int
	behindPointer bool
}

// membersOf returns the fields that the JSON of a struct has, the outer ones first.
func membersOf(t reflect.Type) []member {
	type embedded struct {
		typ           reflect.Type
		depth         int
		behindPointer bool
		isRepeated    bool // what it embeds was listed when the type was first met
	}
	var all []member
	met := map[reflect.Type]bool{t: true}
	for queue := []embedded{{typ: t}}; len(queue) > 0; queue = queue[1:] {
		outer := queue[0]
		for _, f := range fieldsOf(outer.typ) {
			if f.name != "" {
				all = append(all, member{f, outer.depth, outer.behindPointer})
				continue
			}
			inner := withoutPointer(f.Type)
			if !outer.isRepeated {
				behindPointer := outer.behindPointer || inner != f.Type
				queue = append(queue, embedded{inner, outer.depth + 1, behindPointer, met[inner]})
			}
			met[inner] = true
		}
	}
	var members []member
	for i, m := range all {
		if !slices.ContainsFunc(all[:i], m.yieldsTo) && !slices.ContainsFunc(all[i+1:], m.yieldsTo) {
			members = append(members, m)
		}
	}
	return members
}

// yieldsTo reports whether another field keeps this one out of the JSON. Of those with one name,
// the outermost wins, and then the one with a tag. Equals keep each other out.
func (m member) yieldsTo(other member) bool {
	if m.isRest != other.isRest || (!m.isRest && m.name != other.name) {
		return false
	}
	if m.depth != other.depth {
		return other.depth < m.depth
	}
	return other.isTagged || !m.isTagged
}
