package kvtable

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/tableformat"
)

// Options configure a table. The zero value stores JSON that never expires.
type Options[T any] struct {
	// Codec encodes the values in place of encoding/json. It must itself keep the fields that this
	// program does not know, as protocol buffers do, or Version must rise with each new field.
	Codec Codec[T]
	// Version is the version of the records that this program writes. Raise it when a field goes,
	// or changes its meaning. New fields of a JSON record need no version. A program refuses to
	// overwrite records of a higher version. It reads them as if they were of its own, unless one
	// lacks a field that T always writes, and has one into which an Upgrade may have converted it.
	Version int
	// Upgrade makes a value of a record with a lower version, each time that one is read. It must
	// keep the record's ID and index keys. Without it, the record is decoded as it is, which
	// Prepare allows unless a field is renamed or has another type. Rewrite stores all records in
	// the present version. Keep Upgrade as long as you keep backups of older records: kvctl brings
	// them back only into a program that has it.
	Upgrade func(version int, data []byte) (T, error)
	// Expires returns when a record is to vanish, or the zero time for never. Without it, Put keeps
	// the expiry that a record has. If the function changes, raise Version: an old program would
	// give a record its old expiry again.
	Expires func(T) time.Time
	// Partitioned places each ID and each index key by its first part, such as the tenant. All that
	// has the same first part lies in one group, in every partitioned table. So a transaction on it
	// commits in that group, and a query with a Prefix asks no other. The price is that a partition
	// cannot outgrow a group.
	//
	// Writes fail with ErrBuilding until Prepare has been called once. A table cannot change this
	// option later: Prepare and writes then fail with ErrSchema.
	Partitioned bool
	// MixedKeys says that the IDs, or the keys of an index, differ on purpose in the number or the
	// types of their parts. Without it, a key that finds nothing is kv.ErrInvalid if it differs so
	// from all keys that the process has seen, and from those that the function gives to the zero
	// value and to two made-up values.
	MixedKeys bool
}

// Codec converts values to bytes and back. It must be safe for concurrent use.
type Codec[T any] interface {
	Encode(T) ([]byte, error)
	Decode([]byte) (T, error)
}

// Table describes records of type T. It holds no data and belongs to no node, so it suits a
// package-level variable. Once its indexes are declared, it is safe for concurrent use.
type Table[T any] struct {
	name    string
	id      func(T) Key
	options Options[T]
	indexes []*Index[T]

	keys       tableformat.Layout
	seen       seenTypes // of the IDs
	jsonTypes  jsonvalue.Types
	lastSchema atomic.Pointer[parsedSchema]
	lastTypes  atomic.Pointer[tableformat.Types]
	sweeping   sync.Map    // the nodes on which marks are worked off
	unbuilt    atomic.Bool // PrepareInBackground has given up
}

// Index finds the records of a table by another key than their ID.
type Index[T any] struct {
	table  *Table[T]
	name   string
	place  int // among the indexes of the table
	keys   func(T) []Key
	unique bool
	sum    bool // it belongs to a Sum, and its keys are followed by amounts
	multi  bool // that Sum is a MultiSum
	seen   seenTypes
}

func mustBeName(name string) {
	if !tableformat.IsName(name) {
		panic(fmt.Sprintf(`kvtable: the name %q is not 1 to 100 letters, digits, or "_.-"`, name))
	}
}

// New declares a table. id returns the ID of a record. Like the functions of indexes, it must
// depend on nothing but the value.
//
// A name has 1 to 100 ASCII letters, digits and the signs "_.-". New panics for any other name, and
// for more than one Options.
func New[T any](name string, id func(T) Key, opts ...Options[T]) *Table[T] {
	mustBeName(name)
	if id == nil || len(opts) > 1 {
		panic("kvtable: New takes a function for the ID, and at most one Options")
	}
	t := &Table[T]{name: name, id: id}
	if len(opts) == 1 {
		t.options = opts[0]
	}
	t.keys = tableformat.Layout{Prefix: tableformat.Root + name + "/",
		Partitioned: t.options.Partitioned}
	t.seen.shapes.declare(reflect.TypeFor[T](), func(v any) []Key { return []Key{id(v.(T))} },
		t.options.MixedKeys)
	return t
}

// Index declares an index. A record for which key returns the zero Key is not in it. Declare all
// indexes before the table is used. Index panics if the name is invalid, or in use in this table.
func (t *Table[T]) Index(name string, key func(T) Key) *Index[T] {
	return t.Multi(name, func(v T) []Key { return []Key{key(v)} })
}

// Unique declares an index in which no two records have the same key.
func (t *Table[T]) Unique(name string, key func(T) Key) *Index[T] {
	x := t.Index(name, key)
	x.unique = true
	return x
}

// Multi declares an index in which a record has any number of keys, such as its tags. A query
// yields the record once for each of its keys that matches.
func (t *Table[T]) Multi(name string, keys func(T) []Key) *Index[T] {
	mustBeName(name)
	if t.index(name) != nil {
		panic(fmt.Sprintf("kvtable: table %q has two indexes named %q", t.name, name))
	}
	x := &Index[T]{table: t, name: name, place: len(t.indexes), keys: keys}
	x.seen.shapes.declare(reflect.TypeFor[T](), func(v any) []Key { return keys(v.(T)) },
		t.options.MixedKeys)
	t.indexes = append(t.indexes, x)
	return x
}

// Prefix returns the prefix of all keys that the table has in the store, for Node.Snapshot.
func (t *Table[T]) Prefix() []byte { return []byte(t.keys.Prefix) }

// index returns the declared index with a name, or nil.
func (t *Table[T]) index(name string) *Index[T] {
	for _, x := range t.indexes {
		if x.name == name {
			return x
		}
	}
	return nil
}

// declared returns this program's declaration of a stored index or sum, or nil.
func (t *Table[T]) declared(stored storedIndex) *Index[T] {
	if x := t.index(stored.Name); x != nil && x.isKindOf(stored) {
		return x
	}
	return nil
}

// declaration returns the index as it enters the schema.
func (x *Index[T]) declaration() storedIndex {
	return storedIndex{Name: x.name, Sum: x.sum, Multi: x.multi}
}

// isKindOf reports whether a stored index of this name is of the same kind.
func (x *Index[T]) isKindOf(stored storedIndex) bool {
	return stored.Sum == x.sum && stored.Multi == x.multi
}

// keysOf returns the keys that a value has in the index, sorted, as a record lists them.
func (x *Index[T]) keysOf(v T) (keys []string) {
	for _, key := range x.keys(v) {
		if !key.isNone() {
			keys = append(keys, key.text)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// Get returns the record with an ID, or kv.ErrNotFound. In this and all other calls, a key whose
// parts differ in number or type from those of all keys is kv.ErrInvalid: see Options.MixedKeys.
func (t *Table[T]) Get(r kv.Reader, id Key) (v T, _ error) {
	rec, err := t.read(r, id)
	if err == nil {
		err = noteKey(t, id, rec != nil)
	}
	if err != nil {
		return v, err
	} else if rec == nil {
		return v, kv.ErrNotFound
	}
	return t.decode(rec)
}

// GetMany returns the records with some IDs. An ID that no record has is not in the map.
func (t *Table[T]) GetMany(r kv.Reader, ids ...Key) (map[Key]T, error) {
	ids = slices.DeleteFunc(slices.Clone(ids),
		func(id Key) bool { return len(id.text) > MaxKeySize })
	records, err := t.readMany(r, ids)
	if err != nil {
		return nil, err
	}
	found := make(map[Key]T, len(ids))
	for _, rec := range records {
		if rec != nil {
			if found[rec.id], err = t.decode(rec); err != nil {
				return nil, err
			}
		}
	}
	if err := noteKeys(t, ids, found); err != nil {
		return nil, err
	}
	return found, nil
}

// read returns the record with an ID, or nil.
func (t *Table[T]) read(r kv.Reader, id Key) (*record, error) {
	if len(id.text) > MaxKeySize {
		return nil, nil
	}
	it, err := lookUp(r, t.keys.Record(id.text))
	if err != nil {
		return nil, err
	}
	return t.parse(it)
}

// lookUp returns the zero Item for a key that holds nothing.
func lookUp(r kv.Reader, key []byte) (kv.Item, error) {
	it, err := r.Lookup(key)
	if errors.Is(err, kv.ErrNotFound) {
		return kv.Item{}, nil
	}
	return it, err
}

// readAtOnce is how many of the largest records fit into the answer to one GetMany.
const readAtOnce = kv.MaxValueSize/MaxRecordSize - 4

// readMany returns the record for each ID, or nil.
func (t *Table[T]) readMany(r kv.Reader, ids []Key) ([]*record, error) {
	records := make([]*record, 0, len(ids))
	for some := range slices.Chunk(ids, readAtOnce) {
		keys := make([][]byte, len(some))
		for i, id := range some {
			keys[i] = t.keys.Record(id.text)
		}
		items, err := r.GetMany(keys)
		if err != nil {
			return nil, err
		}
		for _, it := range items {
			rec, err := t.parse(it)
			if err != nil {
				return nil, err
			}
			records = append(records, rec)
		}
	}
	return records, nil
}
