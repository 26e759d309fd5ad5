package table

import (
	"bytes"
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table/format"
)

// parsedSchema is a schema with its stored bytes. It spares most calls the decoding.
type parsedSchema struct {
	raw []byte
	format.Schema
}

// ParseSchema returns a schema that the caller must not change.
func (t *Table) ParseSchema(it kv.Item) (format.Schema, error) {
	if !it.Exists() {
		return format.Schema{}, nil
	}
	last := t.lastSchema.Load()
	if last != nil && bytes.Equal(last.raw, it.Value) {
		return last.Schema, nil
	}
	s, err := format.DecodeSchema(it.Value)
	if err != nil || s.Format == 0 {
		return s, fmt.Errorf("%w: %q holds no schema in a format that this release knows",
			ErrSchema, it.Key)
	}
	if err := t.Keys.Fits(s); err != nil {
		return s, t.OtherLayoutError()
	}
	t.lastSchema.Store(&parsedSchema{it.Value, s})
	return s, nil
}

// OtherLayoutError returns the ErrSchema of a program whose Options.Partitioned is not the table's.
func (t *Table) OtherLayoutError() error {
	if t.IsOfSequence() {
		return fmt.Errorf("%w: the sequence %q was stored with Options.Partitioned %t, which cannot "+
			"change; give it another name, and Load moves its numbers with the records",
			ErrSchema, t.Name, !t.Keys.Partitioned)
	}
	return fmt.Errorf("%w: table %q was stored with Options.Partitioned %t, which cannot change; "+
		"move the records to a table with another name", ErrSchema, t.Name, !t.Keys.Partitioned)
}

// ReadSchema reads the copy of the schema beside a key, once in each run of a transaction. A run
// that changes the schema must end then, or clear its notes.
func (t *Table) ReadSchema(r kv.Reader, beside []byte) (format.Schema, error) {
	notes := DoorOf(r).Notes()
	shard := cluster.KeySlot(beside).Shard()
	if s, noted := t.notedSchema(notes, shard); noted {
		return s, nil
	}
	it, err := LookUp(r, t.Keys.SchemaIn(shard))
	if err != nil {
		return format.Schema{}, err
	}
	return t.noteSchema(notes, shard, it)
}

// schemaNote is a schema that a run has read, and in which shards. In any other shard it must read
// the copy all the same, so that it conflicts there with a change.
type schemaNote struct {
	parsedSchema
	shards [(cluster.NumShards + 63) / 64]uint64 // a bit for each
}

// notedSchema returns the schema if the run has read its copy in a shard.
func (t *Table) notedSchema(notes *hook.Notes, shard cluster.Shard) (_ format.Schema, noted bool) {
	note, _ := notes.Get(t).(*schemaNote)
	if note != nil && note.shards[shard/64]>>(shard%64)&1 != 0 {
		return note.Schema, true
	}
	return format.Schema{}, false
}

// noteSchema is ParseSchema for a copy that the run need not read again.
func (t *Table) noteSchema(
	notes *hook.Notes, shard cluster.Shard, it kv.Item,
) (format.Schema, error) {
	s, err := t.ParseSchema(it)
	if err != nil {
		return s, err
	}
	if notes == nil {
		return s, nil
	}
	note, _ := notes.Get(t).(*schemaNote)
	if note == nil || !bytes.Equal(note.raw, it.Value) { // a raw write may have changed one copy
		note = &schemaNote{parsedSchema: parsedSchema{it.Value, s}}
		notes.Set(t, note)
	}
	note.shards[shard/64] |= 1 << (shard % 64)
	return s, nil
}

// WithSchema reads a key, and the copy of the schema beside it, in one request.
func (t *Table) WithSchema(r kv.Reader, key []byte) (kv.Item, format.Schema, error) {
	notes := DoorOf(r).Notes()
	shard := cluster.KeySlot(key).Shard()
	if s, noted := t.notedSchema(notes, shard); noted {
		it, err := LookUp(r, key)
		return it, s, err
	}
	items, err := r.GetMany([][]byte{key, t.Keys.SchemaIn(shard)})
	if err != nil {
		return kv.Item{}, format.Schema{}, err
	}
	s, err := t.noteSchema(notes, shard, items[1])
	return items[0], s, err
}

// ReadStoredIndex returns the present state of an index.
func (t *Table) ReadStoredIndex(r kv.Reader, name string) (format.Index, error) {
	s, err := t.ReadSchema(r, t.Keys.Built(name))
	return s.Named(name), err
}
