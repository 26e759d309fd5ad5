package kvctl

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/rawtable"
)

// confirmLostFields asks before a new value erases fields of a record. It does not refuse, because
// the operator may mean to remove an optional field, or an entry of a map.
func (s *setJob) confirmLostFields(ctx context.Context, c *console, e admin.Entry) error {
	if _, err := s.warnings(e.Key); err != nil {
		return err
	}
	var lost, added []string
	err := new(origin).read(ctx, c, admin.Query{Key: e.Key}, func(p admin.Page) error {
		for _, old := range p.List { // the write reports all other faults
			var before, after any
			if r, err := rawtable.Decode(e.Key, old.Value); err == nil &&
				json.Unmarshal(r.Data, &before) == nil && json.Unmarshal(e.Value, &after) == nil {
				lost, added = lostFields("", before, after), lostFields("", after, before)
			}
		}
		return nil
	})
	if err != nil || len(lost) == 0 {
		return err
	}
	text := []string{"The new value lacks fields that the record has, and so erases them: " +
		someFields(lost) + "."}
	if len(added) > 0 {
		text = append(text, "Are these new ones misspelt? "+someFields(added)+".")
	}
	return c.confirm(ctx, text...)
}

func someFields(paths []string) string {
	const most = 10
	if len(paths) > most {
		paths = append(paths[:most:most], fmt.Sprintf("and %d more", len(paths)-most))
	}
	return strings.Join(paths, ", ")
}

// lostFields returns the paths of the fields that one JSON value has, and the next one lacks. A
// null counts as meant.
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
