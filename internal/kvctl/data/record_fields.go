package data

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/table/format"
)

// confirmFields asks before the new value of a record erases or damages fields, or adds some that
// the service may never read. It does not refuse, because the operator may mean to remove an
// optional field or an entry of a map, and kvctl may not know the type.
func confirmFields(
	ctx context.Context, c *console.Console, accepted []admin.Entry, old *format.Record,
	value []byte,
) error {
	lost, added := compareFields(old.Data, value)
	if len(accepted) > 0 && knowsAdded(accepted[0].Value, old, value) {
		added = nil
	}
	text := append(describeFields(lost, added), describeDamage(old.Data, value)...)
	if text == nil {
		return nil
	}
	return c.Confirm(ctx, text...)
}

// knowsAdded reports whether a type that is in use has all fields that a value adds to a record.
func knowsAdded(declarations []byte, old *format.Record, value []byte) bool {
	accepted, _ := format.DecodeAccepted(declarations) // a damaged one has no types
	return slices.ContainsFunc(accepted.Types, func(t jsonvalue.Type) bool {
		had, has := t.Fields.Held(old.Data), t.Fields.Held(value)
		maps.DeleteFunc(has, func(path string, _ bool) bool {
			_, wasThere := had[path]
			return wasThere || t.Fields.Knows(path)
		})
		// A type that decodes itself, or has a codec, lists no fields.
		return t.Current && t.Version == old.Version && len(t.Fields) > 1 && len(has) == 0
	})
}

// compareFields returns the paths that only one of two JSON values has.
func compareFields(old, next []byte) (lost, added []string) {
	var before, after any
	if json.Unmarshal(old, &before) != nil || json.Unmarshal(next, &after) != nil {
		return nil, nil
	}
	return lostFields("", before, after), lostFields("", after, before)
}

// describeFields returns a paragraph about the lost fields, and one about the added ones.
func describeFields(lost, added []string) (text []string) {
	if lost != nil {
		text = append(text, "The new value lacks fields that the record has, and so erases them: "+
			someFields(lost)+".")
	}
	if added != nil {
		text = append(text, "The service ignores a field that its type lacks. Are these new ones "+
			"misspelt? "+someFields(added)+".")
	}
	return text
}

// someFields joins the first paths, and counts the rest.
func someFields(paths []string) string {
	const most = 10
	if len(paths) > most {
		paths = append(paths[:most:most], fmt.Sprintf("and %d more", len(paths)-most))
	}
	return strings.Join(paths, ", ")
}

// lostFields returns the paths of the fields that one JSON value has, and the next one lacks. A
// null is for nulledFields.
func lostFields(path string, before, after any) (lost []string) {
	switch after := after.(type) {
	case map[string]any:
		had, _ := before.(map[string]any)
		for _, name := range slices.Sorted(maps.Keys(had)) {
			inner := strings.TrimPrefix(fmt.Sprintf("%s.%.100s", path, name), ".")
			if value, has := after[name]; has {
				lost = append(lost, lostFields(inner, had[name], value)...)
			} else {
				lost = append(lost, inner)
			}
		}
	case []any:
		had, _ := before.([]any)
		old := sharedFields(had) // if the length has changed, nothing tells which element is which
		for i, value := range after {
			if len(had) == len(after) {
				old = had[i]
			}
			lost = append(lost, lostFields(fmt.Sprintf("%s[%d]", path, i), old, value)...)
		}
	}
	return lost
}

// sharedFields returns an object with the fields that all elements have.
func sharedFields(elements []any) any {
	var shared map[string]any
	for i, element := range elements {
		fields, _ := element.(map[string]any)
		if i == 0 {
			shared = maps.Clone(fields)
		}
		maps.DeleteFunc(shared, func(name string, _ any) bool {
			_, has := fields[name]
			return !has
		})
	}
	return shared
}
