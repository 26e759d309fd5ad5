package table

import (
	"errors"
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
)

// This file connects the package with the stored format, which package format has.

// MaxKeySize is how many bytes the text of an ID or an index key may have.
const MaxKeySize = 4 << 10

// MaxLimit is how many records a page may have.
const MaxLimit = 10_000

// Parse returns the record in an entry of the store, or nil if that holds nothing.
func (t *Table) Parse(it kv.Item) (*format.Record, error) {
	r, err := t.Keys.Decode(it)
	if err != nil {
		return nil, NoRecordError(it.Key)
	}
	return r, nil
}

// ParseAs is Parse for an entry that was read by its ID. It puts the record into space.
func (t *Table) ParseAs(id Key, it kv.Item, space *format.Record) (*format.Record, error) {
	if !it.Exists() {
		return nil, nil
	}
	*space = format.Record{ID: id.Text, Expires: it.ExpiresAt, Entry: it.Version}
	if err := t.Keys.DecodeInto(space, it.Value); err != nil {
		return nil, NoRecordError(it.Key)
	}
	return space, nil
}

// NoRecordError returns the ErrSchema for a key of the store whose value cannot be parsed.
func NoRecordError(key []byte) error {
	return fmt.Errorf("%w: %q holds no record in a format that this release knows, or "+
		"Options.Partitioned is wrong", ErrSchema, key)
}

// Write replaces a record. old may be nil. If it fails, it has written nothing.
func (t *Table) Write(tx *kv.Tx, s format.Schema, old, next *format.Record) error {
	if old == nil {
		if err := t.checkInsert(tx, Key{next.ID}); err != nil {
			return err
		}
	}
	return t.apply(tx, format.Change{Layout: t.Keys, Schema: s, Old: old, Next: next})
}

// Maintain is Write for a change of only the index keys, the markers or the expiry of a record,
// which no user has asked for. Watches of the table leave it out.
func (t *Table) Maintain(tx *kv.Tx, s format.Schema, old, next *format.Record) error {
	c := format.Change{Layout: t.Keys, Schema: s, Old: old, Next: next, IsMaintenance: true}
	return t.apply(tx, c)
}

func (t *Table) apply(tx *kv.Tx, c format.Change) error {
	t.Search.MakeRoom(c.Schema, c.Next)
	t.forgetMarks(tx, c.Schema, c.Next)
	if err := c.Write(tx); err != nil {
		return t.explainWriteError(c.Next.ID, err)
	}
	return t.FlagMigrations(tx, c.Schema, c.Old, c.Next)
}

// explainWriteError turns an error of package format about a record into the one that users get.
func (t *Table) explainWriteError(id string, err error) error {
	if e, ok := errors.AsType[*format.TakenError](err); ok {
		duplicate := Duplicate{Key: Key{e.Key}, IDs: []Key{{e.Holder}, {id}}}
		taken := &TakenError{Table: t.Name, Index: e.Index, Duplicates: []Duplicate{duplicate}}
		x := t.IndexNamed(e.Index)
		if x != nil && !x.Unique {
			return fmt.Errorf("%w; another program has made the index unique, and DropUnique "+
				"undoes that", taken)
		}
		return taken
	}
	if errors.Is(err, format.ErrExpires) || errors.Is(err, format.ErrFormat) {
		return fmt.Errorf("%w: record %q of table %q: %w", ErrSchema, id, t.Name, err)
	}
	return err
}
