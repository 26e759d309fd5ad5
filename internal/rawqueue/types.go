package rawqueue

import (
	"bytes"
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
func (q Queue) NoteType(tx *kv.Tx, t jsonvalue.Type) error {
	all, err := q.Types(tx)
	if err != nil {
		return err
	}
	before := all.encode()
	all.start(t)
	if stored := all.encode(); !bytes.Equal(stored, before) {
		tx.Set(q.Key(types), stored, reserve...) // or a full store could not drain its old jobs
	}
	return nil
}

func (all Types) encode() []byte {
	stored, _ := json.Marshal(all) // it has only numbers, bools and texts
	return stored
}

func (all *Types) start(t jsonvalue.Type) {
	// If v0.7 has written last, no type is marked as current.
	if !slices.ContainsFunc(all.Types, func(t jsonvalue.Type) bool { return t.Current }) {
		var marked jsonvalue.History
		marked.Adopt(all.History)
		all.History = marked
	}
	// A type with both fields or neither shows that the change is made in two steps after all.
	all.Renamed = slices.DeleteFunc(all.Renamed, func(pair [2]string) bool {
		return t.Fields.Knows(pair[0]) == t.Fields.Knows(pair[1])
	})
	for _, d := range all.Doubts(t) {
		for _, dropped := range d.Dropped {
			for _, added := range d.Added {
				if pair := [2]string{dropped, added}; !slices.Contains(all.Renamed, pair) {
					all.Renamed = append(all.Renamed, pair)
				}
			}
		}
	}
	all.Renamed = all.Renamed[max(0, len(all.Renamed)-maxRenamed):]
	all.Start(t, nil) // no job was looked at, so the next deployment may build on a doubted type
}

// Dropped reports whether a type has dropped a field on purpose: a consumer had started with the
// field before any started with this type. A type that has only added fields to an earlier one is
// as old as that one, so a hotfix on top of a rollback drops nothing.
func (all Types) Dropped(t jsonvalue.Type, path string) bool {
	place := slices.IndexFunc(all.Types, func(known jsonvalue.Type) bool {
		return known.Hash == t.Hash
	})
	if place < 0 {
		return false
	}
	origin := place
	isAncestor := map[int]bool{place: true}
	for i := place; i >= 0; i-- {
		if !isAncestor[i] {
			continue
		}
		origin = i
		for _, before := range all.Types[i].Follows {
			isAncestor[before] = true
		}
	}
	return jsonvalue.History{Types: all.Types[:origin]}.Knows(path)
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
