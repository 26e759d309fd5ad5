package rawqueue

import (
	"encoding/json"
	"errors"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue"
)

// Types is what a queue remembers of the Go types with which its consumers have started. A consumer
// needs it only for a job that has a field which its own type lacks.
type Types struct {
	jsonvalue.History
	// Renamed has the paths of a field that one deployment has dropped, and of one that it has added.
	Renamed [][2]string `json:"renamed,omitempty"`
}

// maxRenamed limits Types.Renamed. The oldest pairs go.
const maxRenamed = 256

// Types reads the types of the queue. What cannot be decoded counts as none.
func (q Queue) Types(r kv.Reader) (all Types, _ error) {
	stored, err := r.Get(q.Key(types))
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return all, err
	}
	if json.Unmarshal(stored, &all) != nil {
		return Types{}, nil
	}
	return all, nil
}

// NoteType records that a consumer starts with a type. It refuses none: a field may well be renamed
// while no job has it.
func (q Queue) NoteType(tx *kv.Tx, host string, t jsonvalue.Type) error {
	all, err := q.Types(tx)
	if err != nil || !all.start(host, t) {
		return err
	}
	stored, err := json.Marshal(all)
	tx.Set(q.Key(types), stored)
	return err
}

func (all *Types) start(host string, t jsonvalue.Type) (changed bool) {
	// A type with both fields or neither shows that the change is made in two steps after all.
	all.Renamed = slices.DeleteFunc(all.Renamed, func(pair [2]string) bool {
		bridges := t.Fields.Knows(pair[0]) == t.Fields.Knows(pair[1])
		changed = changed || bridges
		return bridges
	})
	d, clashes := all.Clash(host, t)
	for _, dropped := range d.Dropped {
		for _, added := range d.Added {
			all.Renamed = append(all.Renamed, [2]string{dropped, added})
		}
	}
	all.Renamed = all.Renamed[max(0, len(all.Renamed)-maxRenamed):]
	before := slices.Clone(all.Starts)
	changed = all.Start(host, t) || changed
	if clashes { // the next deployment may build on the type before this one
		all.Starts = append(before, all.Starts...)
	}
	return changed
}

// FieldsOf returns the fields of the type with a TypeID, or nil.
func (all Types) FieldsOf(id string) jsonvalue.Fields {
	for _, t := range all.Types {
		if TypeID(t) == id {
			return t.Fields
		}
	}
	return nil
}

// TypeID stands for a type in the IDs of its consumers. It is short, because the key of each running
// job contains it.
func TypeID(t jsonvalue.Type) string { return t.Hash[:min(len(t.Hash), 8)] }
