package kvtable

import (
	"context"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/tableformat"
)

// This file has the checks with which Prepare finds a declaration that does not fit the records.

// The sample has sampleSize records from each end of the table, and as many from each of
// sampleSpots places in between.
const sampleSize, sampleSpots = 30, 8

func (t *Table[T]) checkSample(ctx context.Context, n *kv.Node) error {
	r, base := n.Reader(ctx), t.keys.Records()
	s, err := t.readSchema(r, t.keys.AnySchema())
	if err != nil {
		return err
	}
	for _, x := range t.indexes {
		if stored := s.Named(x.name); stored.Kept() && !x.isKindOf(stored) {
			return x.otherKind()
		}
	}
	seen := map[Key]bool{}
	for _, reverse := range []bool{false, true} {
		for h, err := range t.walk(r, span{reverse: reverse}, sampleSize) {
			if err == nil {
				seen[h.id], err = true, t.checkRecord(s, h.record)
			}
			if err != nil {
				return err
			}
		}
	}
	if len(seen) < 2*sampleSize {
		return nil // the ends have met
	}
	// A scan that is not sorted goes slot by slot, which has nothing to do with the order of IDs.
	// The copies of the schema lend it a hash tag in each shard to begin at.
	copies := t.keys.Schemas()
	for shard := 0; shard < len(copies); shard += len(copies) / sampleSpots {
		begin := kv.After(append([]byte(base), copies[shard]...))
		for it, err := range n.Scan(ctx, []byte(base), begin, kv.Limit(sampleSize)) {
			// The ends have shown that the format fits, so one stray key need not stop the process.
			if rec, _ := t.parse(it); err == nil && rec != nil {
				err = t.checkRecord(s, rec)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (x *Index[T]) otherKind() error {
	return fmt.Errorf("%w: %s has the name of a stored index or sum of another kind; give it a "+
		"new name", ErrSchema, x.title())
}

func (t *Table[T]) checkRecord(s schema, rec *record) error {
	if !rec.expires.IsZero() && t.hasSum() {
		return fmt.Errorf("%w: record %q of table %q: %w",
			ErrSchema, rec.id, t.name, tableformat.ErrExpires)
	}
	// A process must be able to start beside a record that it does not understand.
	if v, err := t.decode(rec); err == nil && rec.version <= t.options.Version {
		return t.checkKeys(s, rec, v)
	}
	return nil
}

func (t *Table[T]) checkKeys(s schema, rec *record, v T) error {
	if id := t.id(v); id != rec.id {
		return fmt.Errorf("%w: record %q of table %q would have the ID %q; IDs cannot change",
			ErrSchema, rec.id, t.name, id)
	}
	for _, x := range t.indexes {
		stored := s.Named(x.name)
		in := rec.in(stored.Number)
		if stored.Kept() && in != nil && !in.Marked && !slices.Equal(in.Keys, x.keysOf(v)) {
			return fmt.Errorf("%w: record %q has %q in %s, and would get %q; give a changed index "+
				"or sum a new name, or call Check after a raw write to the record",
				ErrSchema, rec.id, in.Keys, x.title(), x.keysOf(v))
		}
	}
	return nil
}
