package kvtable

import (
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/tableformat"
)

// This file connects the package with the stored format, which package tableformat has.

// Limits of a table. Whatever is above them is refused with kv.ErrTooLarge.
const (
	MaxRecordSize = tableformat.MaxRecordSize // 1 MiB: an encoded value with its index keys
	MaxKeySize    = 4 << 10                   // bytes of Key.String, for an ID or an index key
	MaxIndexKeys  = tableformat.MaxIndexKeys  // 256: of one record, in all indexes together
	MaxLimit      = 10_000                    // records in a page
)

type (
	schema      = tableformat.Schema
	storedIndex = tableformat.Index
	listing     = tableformat.Listing
)

// record is a tableformat.Record whose ID is a Key.
type record struct {
	id      Key
	version int
	indexed tableformat.Listings
	data    []byte
	expires time.Time
}

// in returns what the record has in an index, or nil. The record may be nil.
func (r *record) in(number int) *listing {
	if r == nil {
		return nil
	}
	return r.indexed.In(number)
}

func (r *record) stored() *tableformat.Record {
	if r == nil {
		return nil
	}
	return &tableformat.Record{ID: r.id.text, Version: r.version, Indexed: r.indexed, Data: r.data,
		Expires: r.expires}
}

// parse returns the record in an entry of the store, or nil if that holds nothing.
func (t *Table[T]) parse(it kv.Item) (*record, error) {
	r, err := t.keys.Decode(it)
	if err != nil {
		return nil, fmt.Errorf("%w: %q holds no record in a format that this release knows, or "+
			"Options.Partitioned is wrong", ErrSchema, it.Key)
	} else if r == nil {
		return nil, nil
	}
	return &record{Key{r.ID}, r.Version, r.Indexed, r.Data, r.Expires}, nil
}

// write replaces a record. old may be nil. If it fails, it has written nothing.
func (t *Table[T]) write(tx *kv.Tx, s schema, old, next *record) error {
	if next.indexed.Marked() {
		clear(doorOf(tx).Notes())
	}
	err := tableformat.Change{Layout: t.keys, Schema: s, Old: old.stored(), Next: next.stored()}.
		Write(tx)
	if e, ok := errors.AsType[*tableformat.TakenError](err); ok {
		err = &TakenError{Table: t.name, Index: e.Index,
			Duplicates: []Duplicate{{Key{e.Key}, []Key{{e.Holder}, next.id}}}}
		if x := t.index(e.Index); x != nil && !x.unique {
			return fmt.Errorf("%w; another program has made the index unique, and DropUnique "+
				"undoes that", err)
		}
	} else if errors.Is(err, tableformat.ErrExpires) || errors.Is(err, tableformat.ErrFormat) {
		return fmt.Errorf("%w: record %q of table %q: %w", ErrSchema, next.id, t.name, err)
	}
	return err
}
