package kvtable

import (
	"fmt"
	"iter"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/tableformat"
)

// This file finds all that a deletion takes with it, within one transaction.

const (
	// The children of parentsPerScan records take one scan of a transaction. The marks of their
	// index count as one more record.
	parentsPerScan = 4
	// stepParents is how many records that makes, once a step has found its own.
	stepParents = 62 * parentsPerScan
	// maxReferrers is how many references a table may have to it. A step has room for them all.
	maxReferrers = 120
)

// cascade has the records that go together, by tables. The table where it began is the first.
type cascade []*cascadePart

type cascadePart struct {
	table   *table
	schema  schema
	records []*record
	has     map[string]bool // their IDs, except in the first part
}

// collector gathers a cascade.
type collector struct {
	tx     *kv.Tx
	found  cascade
	writes int // that the transaction has left
}

// cascadeOf returns some records, and all that refer to them with Cascade, directly or through
// others. It fails if any other record refers to one of these. It writes nothing.
func (t *table) cascadeOf(tx *kv.Tx, s schema, records []*record) (cascade, error) {
	c := collector{tx: tx, found: cascade{{table: t, schema: s, records: records}}}
	if len(t.referrers) == 0 || len(records) == 0 {
		return c.found, nil
	}
	c.writes = tx.Room().Writes
	for _, rec := range records {
		writes, _ := rec.CostOfDeletion(s)
		c.writes -= writes
	}
	// In this order, a table has all its records before their children are sought.
	tables := t.withDependents(nil)
	slices.Reverse(tables)
	for _, on := range []OnDelete{Cascade, Restrict} {
		for _, parents := range tables {
			for _, ref := range parents.referrers {
				if ref.on != on || c.found.of(parents) == nil {
					continue
				} else if err := c.follow(ref); err != nil {
					return nil, err
				}
			}
		}
	}
	return c.found, nil
}

// of returns the part of a table, or nil.
func (c cascade) of(t *table) *cascadePart {
	for _, part := range c {
		if part.table == t {
			return part
		}
	}
	return nil
}

// follow adds the children of a reference, or refuses those that the cascade lacks.
func (c *collector) follow(ref *reference) error {
	for h, err := range c.children(ref) {
		if err != nil {
			return err
		}
		if part := c.found.of(ref.table); part != nil && part.has[h.ID] {
			continue
		} else if ref.on == Restrict {
			parent, _ := tableformat.ParsePlace(h.place)
			return ref.refusal(Key{parent})
		} else if err := c.add(ref.table, h.record); err != nil {
			return err
		}
	}
	return nil
}

func (c *collector) children(ref *reference) iter.Seq2[hit, error] {
	parents := c.found.of(ref.to).records
	if len(parents) > parentsPerScan*c.tx.Room().Scans {
		return func(yield func(hit, error) bool) { yield(hit{}, c.tooLarge()) }
	}
	want := 0
	if ref.on == Restrict && c.found.of(ref.table) == nil { // the first one decides
		want = 1
	}
	return ref.walk(c.tx, ref.childrenOf(idsOfRecords(parents)), want)
}

func idsOfRecords(records []*record) []Key {
	ids := make([]Key, len(records))
	for i, rec := range records {
		ids[i].text = rec.ID
	}
	return ids
}

func (c *collector) add(t *table, rec *record) error {
	part := c.found.of(t)
	if part == nil {
		s, err := t.readSchema(c.tx, t.keys.Record(rec.ID))
		if err != nil {
			return err
		}
		part = &cascadePart{table: t, schema: s, has: map[string]bool{}}
		c.found = append(c.found, part)
	}
	writes, _ := rec.CostOfDeletion(part.schema)
	if c.writes -= writes; c.writes < 0 {
		return c.tooLarge()
	}
	part.has[rec.ID] = true
	part.records = append(part.records, &record{ID: rec.ID, Indexed: rec.Indexed}) // no value
	return nil
}

func (c *collector) tooLarge() error {
	first := c.found[0]
	return fmt.Errorf("%w: the deletion of record %.200s of %s has more references to follow than "+
		"this transaction has room for; DeleteAll works in steps", kv.ErrTooLarge,
		Key{first.records[0].ID}.quoted(), first.table.title())
}

func (c cascade) delete(tx *kv.Tx) {
	for _, part := range c {
		part.table.keys.DeleteMany(tx, part.schema, part.records)
	}
}

// deleteWithCascade takes a copy, so that the record of any other deletion stays on the stack.
func (t *table) deleteWithCascade(tx *kv.Tx, s schema, rec record) error {
	c, err := t.cascadeOf(tx, s, []*record{&rec})
	if err == nil {
		c.delete(tx)
	}
	return err
}
