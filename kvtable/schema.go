package kvtable

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table/format"
)

// parsedSchema spares most calls the decoding.
type parsedSchema struct {
	raw []byte
	schema
}

// parseSchema returns a schema that the caller must not change.
func (t *table) parseSchema(it kv.Item) (schema, error) {
	if !it.Exists() {
		return schema{}, nil
	}
	if last := t.lastSchema.Load(); last != nil && bytes.Equal(last.raw, it.Value) {
		return last.schema, nil
	}
	s, err := format.DecodeSchema(it.Value)
	if err != nil || s.Format == 0 {
		return s, fmt.Errorf("%w: %q holds no schema in a format that this release knows",
			ErrSchema, it.Key)
	} else if t.keys.Fits(s) != nil {
		return s, t.otherLayout()
	}
	t.lastSchema.Store(&parsedSchema{it.Value, s})
	return s, nil
}

func (t *table) otherLayout() error {
	return fmt.Errorf("%w: table %q was stored with Options.Partitioned %t, which cannot change; "+
		"move the records to a table with another name", ErrSchema, t.name, !t.keys.Partitioned)
}

// readSchema reads the copy of the schema beside a key, once in each run of a transaction. A run
// that changes the schema must end then, or clear its notes.
func (t *table) readSchema(r kv.Reader, beside []byte) (schema, error) {
	notes, shard := doorOf(r).Notes(), cluster.KeySlot(beside).Shard()
	if s, noted := t.notedSchema(notes, shard); noted {
		return s, nil
	}
	it, err := lookUp(r, t.keys.SchemaIn(shard))
	if err != nil {
		return schema{}, err
	}
	return t.noteSchema(notes, shard, it)
}

// schemaNote is a schema that a run has read, and in which shards. In any other shard it must read
// the copy all the same, so that it conflicts there with a change.
type schemaNote struct {
	parsedSchema
	shards [(cluster.NumShards + 63) / 64]uint64 // a bit for each
}

func (t *table) notedSchema(notes *hook.Notes, shard cluster.Shard) (_ schema, noted bool) {
	note, _ := notes.Get(t).(*schemaNote)
	if note != nil && note.shards[shard/64]>>(shard%64)&1 != 0 {
		return note.schema, true
	}
	return schema{}, false
}

// noteSchema is parseSchema for a copy that the run need not read again.
func (t *table) noteSchema(notes *hook.Notes, shard cluster.Shard, it kv.Item) (schema, error) {
	s, err := t.parseSchema(it)
	if err != nil || notes == nil {
		return s, err
	}
	note, _ := notes.Get(t).(*schemaNote)
	if note == nil || !bytes.Equal(note.raw, it.Value) { // a raw write may have changed one copy
		note = &schemaNote{parsedSchema: parsedSchema{it.Value, s}}
		notes.Set(t, note)
	}
	note.shards[shard/64] |= 1 << (shard % 64)
	return s, nil
}

// currentSchema reads the copy of the schema in the partition of a prefix.
func (t *table) currentSchema(ctx context.Context, n *kv.Node, in coreKey) (s schema, err error) {
	err = persist(ctx, func() error {
		s, err = t.readSchema(n.Reader(ctx, kv.Linearizable()), t.keys.Record(in.text))
		return err
	})
	return s, err
}

// withSchema reads a key, and the copy of the schema beside it, in one request.
func (t *table) withSchema(r kv.Reader, key []byte) (kv.Item, schema, error) {
	notes, shard := doorOf(r).Notes(), cluster.KeySlot(key).Shard()
	if s, noted := t.notedSchema(notes, shard); noted {
		it, err := lookUp(r, key)
		return it, s, err
	}
	items, err := r.GetMany([][]byte{key, t.keys.SchemaIn(shard)})
	if err != nil {
		return kv.Item{}, schema{}, err
	}
	s, err := t.noteSchema(notes, shard, items[1])
	return items[0], s, err
}

// storedIndex returns the present state of an index.
func (t *table) storedIndex(r kv.Reader, name string) (storedIndex, error) {
	s, err := t.readSchema(r, t.keys.Built(name))
	return s.Named(name), err
}

// advance replaces an index in the schema, unless another process has changed it since it was read.
// If to has the number 0, it gets a new one.
func (t *table) advance(ctx context.Context, n *kv.Node, from, to storedIndex) error {
	return transact(ctx, n, func(tx *kv.Tx) error {
		s, err := t.readSchema(tx, t.keys.Built(from.Name))
		if err != nil || s.Named(from.Name) != from {
			return err
		}
		t.keys.Replace(tx, s, from, to)
		return nil
	})
}

// mendSchema replaces copies of the schema that a raw write has removed or changed. The copy that
// most shards have counts. A partitioned table without any gets its first schema.
func (t *table) mendSchema(ctx context.Context, n *kv.Node, always bool) error {
	return transact(ctx, n, func(tx *kv.Tx) error {
		copies, err := tx.GetMany(t.keys.Schemas())
		votes := map[string]int{}
		var best kv.Item
		for _, it := range copies {
			if it.Exists() {
				votes[string(it.Value)]++
				if votes[string(it.Value)] > votes[string(best.Value)] {
					best = it
				}
			}
		}
		if err == nil && !best.Exists() && t.keys.Partitioned {
			if err = t.keys.Create(tx); errors.Is(err, format.ErrLayout) {
				return t.otherLayout()
			}
		}
		if err != nil || !best.Exists() {
			return err
		}
		s, err := t.parseSchema(best)
		if err != nil || !always && votes[string(best.Value)] == len(copies) {
			return err
		}
		t.keys.WriteSchema(tx, s)
		return nil
	})
}
