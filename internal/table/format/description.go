package format

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/jsonvalue"
)

// This file has the descriptions of a table's types, from which `kvctl sql` takes its columns.

// Descriptions has the columns of each current type, by the hash of its exact fields.
type Descriptions map[string][]jsonvalue.Column

// Describe stores the columns of a type that has started, and drops those of retired types.
func (a *Accepted) Describe(t jsonvalue.Type, goType reflect.Type) {
	if a.Descriptions == nil {
		a.Descriptions = Descriptions{}
	}
	if !t.Fields.IsOfCodec() {
		a.Descriptions[t.Exact] = jsonvalue.ColumnsOf(goType)
	}
	maps.DeleteFunc(a.Descriptions, func(exact string, _ []jsonvalue.Column) bool {
		return !slices.ContainsFunc(a.Types, func(t jsonvalue.Type) bool {
			return t.Current && t.Exact == exact
		})
	})
}

// Description is what a reader without the Go type knows of a table's records.
type Description struct {
	Columns []jsonvalue.Column
	Version int
	// Upgrades says that a program converts the records of lower versions.
	Upgrades bool
	Codec    bool
	// Guessed says that some columns come from jsonvalue.Fields, because their type has no stored
	// description.
	Guessed bool
}

// Description combines the current types of the highest version, so that a tool which declares only
// some fields hides none. Where they disagree about a field, the newest type counts.
func (a Accepted) Description() Description {
	d := Description{Version: a.Version()}
	for _, t := range slices.Backward(a.Types) {
		if !t.Current || t.Version != d.Version {
			continue
		}
		d.Upgrades = d.Upgrades || t.Upgrades
		d.Codec = d.Codec || t.Fields.IsOfCodec()
		columns, described := a.Descriptions[t.Exact]
		if !described {
			columns = t.Fields.Columns()
		}
		newer := d.Columns
		for _, c := range columns {
			isKnown := slices.ContainsFunc(newer, func(known jsonvalue.Column) bool {
				return strings.EqualFold(known.Name, c.Name)
			})
			if !isKnown {
				d.Columns = append(d.Columns, c)
				d.Guessed = d.Guessed || !described
			}
		}
	}
	return d
}
