package kvtable

import (
	"fmt"
	"slices"

	"github.com/hessonite/kv"
)

// OnDelete says what the deletion of a record does if others refer to it.
type OnDelete int

const (
	// Restrict refuses the deletion with ErrReferenced, unless that deletes those records too.
	Restrict OnDelete = iota
	// Cascade deletes those records too.
	Cascade
)

// reference is an index whose keys are the IDs of another table. Records of that table are the
// parents, and those of the index's table their children.
type reference struct {
	*index
	to *table
	on OnDelete
}

// Refer declares that each record of from refers to the record of to whose ID id returns. The zero
// Key, and a key with a nil pointer, refer to nothing. It returns an index of from by that key.
//
// A write that sets or changes the key fails with ErrDangling if there is no such record. Delete
// and DeleteAll of to obey on, and fail with ErrBuilding until Prepare of from has built the index.
// A reference holds once all programs declare it. kvctl does not obey it. Check counts the records
// that refer to nothing for such reasons, and they can still be edited.
//
// Refer panics as Table.Index does. It also panics if to has Options.Expires, because records
// expire without a transaction, if tables would refer to each other in a cycle, even of one, and
// beyond 120 references to one table.
func Refer[C, P any](
	from *Table[C], name string, to *Table[P], id func(C) Key, on OnDelete,
) *Index[C] {
	return &Index[C]{from.core.refer(name, to.core, func(v any) Key { return id(*v.(*C)) }, on)}
}

func (t *table) refer(name string, to *table, id func(any) Key, on OnDelete) *index {
	isParent := func(other *table) bool { return other.name == to.name }
	switch {
	case on != Restrict && on != Cascade:
		panic("kvtable: Refer takes Restrict or Cascade")
	case to.options.Expires != nil:
		panic(fmt.Sprintf("kvtable: table %q has Options.Expires, and so nothing can refer to it",
			to.name))
	case len(to.referrers) == maxReferrers:
		panic(fmt.Sprintf("kvtable: table %q has over %d references to it, so its records could "+
			"not be deleted", to.name, maxReferrers))
	case slices.ContainsFunc(t.withDependents(nil), isParent):
		panic(fmt.Sprintf("kvtable: the reference %q from table %q to %q would close a cycle",
			name, t.name, to.name))
	}
	ref := &reference{t.addIndexOfOne(name, id), to, on}
	t.refers = append(t.refers, ref)
	to.referrers = append(to.referrers, ref)
	return ref.index
}

// withDependents appends the table, and all that refer to it directly or through others, as far as
// the list lacks them. Each stands before those that it refers to.
func (t *table) withDependents(list []*table) []*table {
	if slices.Contains(list, t) {
		return list
	}
	for _, ref := range t.referrers {
		list = ref.table.withDependents(list)
	}
	return append(list, t)
}

// parentOf returns the ID to which a record refers, or the zero Key. The record may be nil.
func (ref *reference) parentOf(s schema, rec *record) Key {
	var keys []string
	if stored := s.Named(ref.name); stored.Kept() && rec.In(stored.Number) != nil {
		keys = ref.presentKeys(rec, stored.Number)
	} else if rec != nil { // the build has not reached it
		if v, err := ref.table.decode(rec); err == nil {
			keys = ref.keysOf(v)
		}
	}
	if len(keys) == 0 {
		return Key{}
	}
	return Key{keys[0]}
}

// parentsOf returns the ID to which each record refers, and those of these records that exist.
func (ref *reference) parentsOf(
	r kv.Reader, s schema, children []*record,
) (ids []Key, parents []*record, err error) {
	var distinct []Key
	seen := map[Key]bool{{}: true}
	for _, child := range children {
		id := ref.parentOf(s, child)
		ids = append(ids, id)
		if !seen[id] && !id.isTooLong() {
			seen[id] = true
			distinct = append(distinct, id)
		}
	}
	parents, err = ref.to.readMany(r, distinct)
	return ids, slices.DeleteFunc(parents, isNil), err
}

func isNil(rec *record) bool { return rec == nil }

// checkParents reads the records to which a value refers anew. So of this transaction and one that
// deletes such a record, one runs again.
func (t *table) checkParents(tx *kv.Tx, s schema, old *record, d draft) error {
	for _, ref := range t.refers {
		keys := d.keys[ref.place]
		if len(keys) == 0 || keys[0] == ref.parentOf(s, old).text {
			continue
		}
		var space record
		id := Key{keys[0]}
		parent, err := ref.to.read(tx, id, &space)
		if err == nil {
			err = noteKey(ref.to, id, parent != nil)
		}
		if err != nil {
			return err
		} else if parent == nil {
			return fmt.Errorf("%w: %s has no record %.200s, to which record %.200s of %s refers by %q",
				ErrDangling, ref.to.title(), id.quoted(), d.id.quoted(), t.title(), ref.name)
		}
	}
	return nil
}

// childrenOf returns the span of the index that has the children of some records.
func (ref *reference) childrenOf(parents []Key) span {
	places := make([]string, len(parents))
	for i, id := range parents {
		places[i] = ref.table.keys.Place(id.text, "")
	}
	return span{among: newPrefixSet(places)}
}

// refusal does not name the child, which may be another tenant's.
func (ref *reference) refusal(parent Key) error {
	return fmt.Errorf("%w: %s has a record that refers by %q to record %.200s of %s",
		ErrReferenced, ref.table.title(), ref.name, parent.quoted(), ref.to.title())
}
