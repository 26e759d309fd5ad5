package kvtable

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// schema lists the indexes that writers must keep. Each shard has a copy, and all copies change in
// one transaction. A write reads the copy in its record's shard, so it needs no further group.
type schema struct {
	Format  int           `json:"format"`
	Last    int           `json:"last"` // the highest number that an index has had
	Indexes []storedIndex `json:"indexes"`
}

// storedIndex is an index in the schema. It gains its flags in the order of the fields.
type storedIndex struct {
	Name string `json:"name"`
	// Number tells the index from an earlier one with its name, whose keys records may still have.
	Number  int  `json:"number"`
	Built   bool `json:"built,omitempty"`   // every record has its entries, or a mark
	Unique  bool `json:"unique,omitempty"`  // writers claim their keys
	Claimed bool `json:"claimed,omitempty"` // every record has its claims
	Dropped bool `json:"dropped,omitempty"` // writers ignore it
}

const schemaFormat = 1

// named returns the index with a name. Its number is 0 if there is none.
func (s schema) named(name string) storedIndex {
	for _, x := range s.Indexes {
		if x.Name == name {
			return x
		}
	}
	return storedIndex{Name: name}
}

func (x storedIndex) kept() bool { return x.Number != 0 && !x.Dropped }

// parsedSchema spares most calls the decoding.
type parsedSchema struct {
	raw []byte
	schema
}

func (t *Table[T]) schemaBeside(key []byte) []byte {
	return t.schemas[cluster.KeySlot(key).Shard()]
}

// parseSchema returns a schema that the caller must not change.
func (t *Table[T]) parseSchema(it kv.Item) (schema, error) {
	if !it.Exists() {
		return schema{Format: schemaFormat}, nil
	}
	if last := t.lastSchema.Load(); last != nil && bytes.Equal(last.raw, it.Value) {
		return last.schema, nil
	}
	var s schema
	if json.Unmarshal(it.Value, &s) != nil || s.Format != schemaFormat {
		return s, fmt.Errorf("%w: %q holds no schema in a format that this release knows",
			ErrSchema, it.Key)
	}
	t.lastSchema.Store(&parsedSchema{it.Value, s})
	return s, nil
}

// withSchema reads a key, and the copy of the schema beside it, in one request.
func (t *Table[T]) withSchema(r kv.Reader, key []byte) (kv.Item, schema, error) {
	items, err := r.GetMany([][]byte{key, t.schemaBeside(key)})
	if err != nil {
		return kv.Item{}, schema{}, err
	}
	s, err := t.parseSchema(items[1])
	return items[0], s, err
}

// storedIndex returns the present state of an index.
func (t *Table[T]) storedIndex(r kv.Reader, name string) (storedIndex, error) {
	_, s, err := t.withSchema(r, t.keys.built(name))
	return s.named(name), err
}

// advance replaces an index in the schema, unless another process has changed it since it was read.
// If to has the number 0, it gets a new one.
func (t *Table[T]) advance(ctx context.Context, n *kv.Node, from, to storedIndex) error {
	return transact(ctx, n, func(tx *kv.Tx) error {
		_, s, err := t.withSchema(tx, t.keys.built(from.Name))
		if err != nil || s.named(from.Name) != from {
			return err
		}
		next := to
		if next.Number == 0 {
			s.Last++
			next.Number = s.Last
		}
		s.Indexes = append(slices.DeleteFunc(slices.Clone(s.Indexes),
			func(x storedIndex) bool { return x == from }), next)
		tx.Delete(t.keys.progress(from))
		return t.writeSchema(tx, s)
	})
}

func (t *Table[T]) writeSchema(tx *kv.Tx, s schema) error {
	raw, err := json.Marshal(s)
	for _, key := range t.schemas {
		tx.Set(key, raw)
	}
	for _, x := range s.Indexes {
		if x.Built && !x.Dropped {
			tx.Set(t.keys.built(x.Name), fmt.Append(nil, x.Number))
		} else {
			tx.Delete(t.keys.built(x.Name))
		}
	}
	return err
}

// mendSchema replaces copies of the schema that a raw write has removed or changed. The copy that
// most shards have counts.
func (t *Table[T]) mendSchema(ctx context.Context, n *kv.Node, always bool) error {
	return transact(ctx, n, func(tx *kv.Tx) error {
		copies, err := tx.GetMany(t.schemas)
		votes := map[string]int{}
		var best kv.Item
		for _, it := range copies {
			if it.Exists() {
				if votes[string(it.Value)]++; votes[string(it.Value)] > votes[string(best.Value)] {
					best = it
				}
			}
		}
		if err != nil || !best.Exists() || !always && votes[string(best.Value)] == len(copies) {
			return err
		}
		s, err := t.parseSchema(best)
		if err != nil {
			return err
		}
		return t.writeSchema(tx, s)
	})
}
