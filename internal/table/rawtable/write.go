package rawtable

import (
	"bytes"
	"errors"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
)

// Place is the place of one record, in one run of a transaction. A method that fails has written
// nothing of the record.
type Place struct {
	Item kv.Item        // what its key holds
	Old  *format.Record // nil if that is nothing

	key    []byte
	tx     *kv.Tx
	table  format.Layout
	schema format.Schema
}

// Open reads the place of a record.
func Open(tx *kv.Tx, key []byte) (*Place, error) {
	table, id := format.Locate(key)
	if id == "" {
		return nil, format.ErrFormat
	}
	items, err := tx.GetMany([][]byte{key, table.SchemaBeside(key)})
	if err != nil {
		return nil, err
	}
	p := &Place{Item: items[0], key: key, tx: tx, table: table}
	p.schema, err = format.DecodeSchema(items[1].Value)
	if err != nil {
		return nil, err
	}
	if err := table.Fits(p.schema); err != nil {
		return nil, err
	}
	p.Old, err = table.Decode(p.Item)
	return p, err
}

// Refused reports whether an error means that one record does not fit its table. The transaction
// can go on without that record.
func Refused(err error) bool {
	_, taken := errors.AsType[*format.TakenError](err)
	return taken || errors.Is(err, format.ErrFormat) || errors.Is(err, errFenced) ||
		errors.Is(err, format.ErrLayout) || errors.Is(err, format.ErrExpires)
}

// Indexes returns the names of the table's indexes by their numbers.
func (p *Place) Indexes() map[int]string { return namesIn(p.schema) }

// Put writes a record whose indexes have these names. It trusts the record's keys in the indexes of
// the same name, and marks the record for all others. It returns what it has written.
func (p *Place) Put(r format.Record, names map[int]string) (*format.Record, error) {
	markers, err := p.admitMarkers(r.Markers)
	if err != nil {
		return nil, err
	}
	r.Markers = nil
	if storesMarkers(p.tx) {
		r.Markers = markers
	}
	given := r.Indexed
	r.Indexed = nil
	for _, x := range p.schema.Indexes {
		if !x.Kept() {
			continue
		}
		// With a mark the old entries stay, for a query that has just read the marks.
		now := format.Listing{Number: x.Number}
		if had := p.Old.In(x.Number); had != nil {
			now = *had
		}
		now.Marked = true
		for _, in := range given {
			if names[in.Number] == x.Label() && !in.Marked && in.Fits(x) {
				now = format.Listing{Number: x.Number, Keys: in.Keys, Claimed: x.Unique}
			}
		}
		r.Indexed = append(r.Indexed, now)
	}
	if p.table.Partitioned && p.schema.Format == 0 { // no program has prepared the table yet
		if err := p.table.Create(p.tx); err != nil {
			return nil, err
		}
	}
	change := format.Change{Layout: p.table, Schema: p.schema, Old: p.Old, Next: &r,
		Anew: true}
	if err := change.Write(p.tx); err != nil {
		return &r, err
	}
	return &r, p.flagMigrations(markers)
}

// RankImported gives an imported record that has no rank that of the first Options.Expires. So each
// raised ExpiresVersion reaches it, and nothing else shortens or removes its expiry. In a table
// that has never had expiries, a record without one needs no rank.
func (p *Place) RankImported(r *format.Record) {
	needsRank := !r.Expires.IsZero() || !p.schema.Ranks.IsZero()
	if needsRank && !r.HasRank {
		r.Rank, r.HasRank = format.RankOf(0, true), true
	}
}

// Delete deletes the record with its entries, claims and marks, and takes it out of the sums. It
// obeys no reference: see Protectors.
func (p *Place) Delete() {
	if p.Old != nil {
		p.table.Delete(p.tx, p.schema, p.Old)
	}
}

// Is reports whether a value is this very record.
func (p *Place) Is(r *format.Record, value []byte) bool {
	return bytes.Equal(p.table.Encode(r), value)
}

// MayBeDuplicate reports whether a record is marked for a unique index, and so has claimed no key.
func (p *Place) MayBeDuplicate(r *format.Record) bool {
	return slices.ContainsFunc(p.schema.Indexes, func(x format.Index) bool {
		in := r.In(x.Number)
		return x.Unique && in != nil && in.Marked
	})
}
