package table

import (
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
)

// MaxReferrers is how many references a table may have to it. A step has room for them all.
const MaxReferrers = 120

// Reference is an index whose keys are the IDs of a table. Records of that table are the parents,
// and those of the index's table their children.
type Reference struct {
	*Index
	To       *Table
	Cascades bool // a deletion of a parent deletes its children too
	// Detach takes the ID of a parent out of a child's value. It may be nil.
	Detach func(v any, gone Key)
}

// MustTakeReference panics unless a further reference may point to the table.
func (t *Table) MustTakeReference() {
	if t.Options.Expires != nil {
		panic(fmt.Sprintf("kvtable: table %q has Options.Expires, and so nothing can refer to it",
			t.Name))
	}
	if len(t.Referrers) == MaxReferrers {
		panic(fmt.Sprintf("kvtable: table %q has over %d references to it, so its records could "+
			"not be deleted", t.Name, MaxReferrers))
	}
}

// AddReference makes the index that of a reference.
func (x *Index) AddReference(ref *Reference) {
	ref.Index = x
	x.Table.References = append(x.Table.References, ref)
	ref.To.Referrers = append(ref.To.Referrers, ref)
}

// ParentsOf returns the IDs to which a record refers. The record may be nil.
func (ref *Reference) ParentsOf(s format.Schema, rec *format.Record) []string {
	if rec == nil {
		return nil
	}
	stored := s.Named(ref.Name)
	if stored.Kept() && rec.In(stored.Number) != nil {
		return ref.PresentKeys(rec, stored.Number)
	}
	// The build has not reached the record.
	v, err := ref.Table.Decode(rec)
	if err != nil {
		return nil
	}
	return ref.KeysOf(v)
}

// ReadExisting returns those records with some IDs that exist.
func (t *Table) ReadExisting(r kv.Reader, ids []Key) ([]*format.Record, error) {
	records, err := t.ReadMany(r, slices.DeleteFunc(slices.Clone(ids), Key.IsTooLong))
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(records, func(rec *format.Record) bool { return rec == nil }), nil
}

// ReadSlim is ReadExisting for any number of records, of which the caller needs only the keys.
func (t *Table) ReadSlim(r kv.Reader, ids []Key) (all []*format.Record, _ error) {
	for some := range slices.Chunk(ids, ReadAtOnce) {
		records, err := t.ReadExisting(r, some)
		if err != nil {
			return nil, err
		}
		if len(records) == 0 {
			continue
		}
		s, err := t.ReadSchema(r, t.Keys.Record(records[0].ID))
		if err != nil {
			return nil, err
		}
		for _, rec := range records {
			all = append(all, t.Slim(s, rec))
		}
	}
	return all, nil
}

// Slim returns a copy of a record that has the value only if PresentKeys or ParentsOf may need
// that. Thousands of whole records could take gigabytes.
func (t *Table) Slim(s format.Schema, rec *format.Record) *format.Record {
	isUnlisted := func(ref *Reference) bool {
		stored := s.Named(ref.Name)
		return !stored.Kept() || rec.In(stored.Number) == nil
	}
	slim := *rec
	if !rec.Indexed.Marked() && !slices.ContainsFunc(t.References, isUnlisted) {
		slim.Data = nil
	}
	return &slim
}

// CheckParents reads the records to which a value refers anew. So of this transaction and one that
// deletes such a record, one runs again. A record that is a parent itself may not expire sooner.
func (t *Table) CheckParents(tx *kv.Tx, s format.Schema, old *format.Record, d Draft) error {
	if s.Referrers != nil && old != nil && IsLater(old.Expires, d.expires) {
		if err := t.CheckChildless(tx, s, d.ID); err != nil {
			return err
		}
	}
	for _, ref := range t.References {
		keys := d.Keys[ref.Position]
		if len(keys) == 0 {
			continue
		}
		had := ref.ParentsOf(s, old)
		if len(keys) > 1 {
			if err := ref.fetchParents(tx, keys, had); err != nil {
				return err
			}
		}
		for _, key := range keys {
			isItself := key == d.ID.Text && ref.To.Name == t.Name
			if isItself || slices.Contains(had, key) {
				continue
			}
			if err := ref.checkParent(tx, d.ID, Key{key}); err != nil {
				return err
			}
		}
	}
	return nil
}

// CheckChildless refuses an expiry for a record that others refer to. A release from before the
// reference may still have Options.Expires. If its write just kept the record, nothing would give
// that an expiry once the children or the reference are gone.
func (t *Table) CheckChildless(tx *kv.Tx, s format.Schema, id Key) error {
	links, err := t.LinksIn(tx, s, id.Text)
	if err != nil {
		return err
	}
	for _, l := range links {
		for h, err := range l.Walk(tx, l.ChildrenOf([]Key{id}), 1) {
			if err != nil {
				return err
			}
			isItself := l.Child.Name == t.Name && h.ID == id.Text
			if isItself {
				continue
			}
			return fmt.Errorf("%w: record %.200s of %s cannot get an expiry, because a record of "+
				"%s refers to it by %q; roll back, or remove Options.Expires and raise "+
				"Options.ExpiresVersion again, which is safe; only if such records may outlive it, "+
				"end the reference with DropReference",
				ErrSchema, id.Quoted(), t.Title(), l.Child.Title(), l.Name)
		}
	}
	return nil
}

// fetchParents reads the new ones among several parents together. The transaction keeps them.
func (ref *Reference) fetchParents(tx *kv.Tx, keys, had []string) error {
	var ids []Key
	for _, key := range keys {
		if !slices.Contains(had, key) {
			ids = append(ids, Key{key})
		}
	}
	_, err := ref.To.ReadExisting(tx, ids)
	return err
}

// checkParent fails unless the parent with an ID exists, and never expires.
func (ref *Reference) checkParent(tx *kv.Tx, child, id Key) error {
	var space format.Record
	parent, err := ref.To.Read(tx, id, &space)
	if err != nil {
		return err
	}
	if err := NoteKey(ref.To, id, parent != nil); err != nil {
		return err
	}
	switch {
	case parent == nil:
		return fmt.Errorf("%w: %s has no record %.200s, to which record %.200s of %s refers by %q",
			ErrDangling, ref.To.Title(), id.Quoted(), child.Quoted(), ref.Table.Title(), ref.Name)
	case !parent.Expires.IsZero():
		return fmt.Errorf("%w: record %.200s of %s has an expiry, so nothing can refer to it; to "+
			"remove all expiries, raise Options.ExpiresVersion in a program without "+
			"Expires; to remove this one, delete the record and insert it again",
			ErrSchema, id.Quoted(), ref.To.Title())
	}
	return nil
}
