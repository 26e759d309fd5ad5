package kvtable

import (
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv"
)

// outlive is how much later than its record an index entry expires. They may be in different
// groups, whose clocks differ.
const outlive = time.Minute

// Insert adds a record. It fails with ErrExists if there is one with the same ID, and with ErrTaken
// if another one has its key in a unique index.
func (t *Table[T]) Insert(tx *kv.Tx, v T) error { return t.put(tx, v, false) }

// Put adds a record, or replaces the one with the same ID. It fails with ErrTaken if another one
// has its key in a unique index.
//
// Fields at the top of the old record that T does not have are kept. If the record has such fields
// further down, or a higher version, Put fails with ErrSchema.
func (t *Table[T]) Put(tx *kv.Tx, v T) error { return t.put(tx, v, true) }

func (t *Table[T]) put(tx *kv.Tx, v T, replace bool) error {
	id := t.id(v)
	if id.IsZero() {
		return fmt.Errorf("%w: a record of table %q has the zero Key as its ID",
			kv.ErrInvalid, t.name)
	} else if len(id.text) > MaxKeySize {
		return t.tooLarge(id, "bytes in its ID", MaxKeySize)
	}
	data, err := t.encode(v)
	if err != nil {
		return err
	}
	old, s, err := t.readToWrite(tx, id)
	if err != nil {
		return err
	} else if old != nil && !replace {
		return fmt.Errorf("%w: %s in table %q", ErrExists, id.quoted(), t.name)
	}
	for _, x := range t.indexes {
		if x.unique && s.named(x.name).Number == 0 {
			return x.notBuilt()
		}
	}
	next := &record{id: id, version: t.options.Version}
	if next.data, err = t.keepUnknown(old, data); err != nil {
		return err
	}
	if t.options.Expires != nil {
		next.expires = t.options.Expires(v).Truncate(time.Millisecond) // the store would round up
	} else if old != nil {
		next.expires = old.expires
	}
	c := change[T]{table: t, tx: tx, old: old, next: next}
	if err := c.plan(s, v, false); err != nil {
		return err
	}
	return c.write()
}

// Delete deletes the record with an ID. It is no error if there is none. A program may delete what
// it could not write: the record names its index keys itself.
func (t *Table[T]) Delete(tx *kv.Tx, id Key) error {
	if len(id.text) > MaxKeySize {
		return nil
	}
	old, s, err := t.readToWrite(tx, id)
	if err == nil && old != nil {
		t.remove(tx, s, old)
	}
	return err
}

func (t *Table[T]) readToWrite(tx *kv.Tx, id Key) (*record, schema, error) {
	it, s, err := t.withSchema(tx, t.keys.record(id))
	if err != nil {
		return nil, s, err
	}
	old, err := t.keys.parse(it)
	return old, s, err
}

func (t *Table[T]) remove(tx *kv.Tx, s schema, old *record) {
	c := change[T]{table: t, tx: tx, old: old}
	for _, x := range s.Indexes {
		if had := old.in(x.Number); had != nil && x.kept() {
			if c.dropKeys(x, had, nil); had.marked {
				c.deletes = append(c.deletes, t.keys.mark(x.Name, old.id))
			}
		}
	}
	for _, key := range append(c.deletes, t.keys.record(old.id)) {
		tx.Delete(key)
	}
}

// change collects the writes that replace a record, so that nothing is written if a check fails.
type change[T any] struct {
	table     *Table[T]
	tx        *kv.Tx
	old, next *record // old may be nil
	about     string  // the index whose upkeep this is; empty for a write, and for all indexes
	sets      []kv.Item
	deletes   [][]byte
}

// plan fills in the index keys of the next record, whose value is v. If upkeep is set, the value
// stays, and so an index that this program lacks needs no mark.
func (c *change[T]) plan(s schema, v T, upkeep bool) error {
	t, id := c.table, c.next.id
	for _, x := range s.Indexes {
		had := c.old.in(x.Number)
		switch known := t.index(x.Name); {
		case !x.kept():
		case c.about != "" && c.about != x.Name && x.Unique && !x.Claimed && had != nil:
			// That index may still have duplicates, which must not hold up this one.
			c.next.indexed = append(c.next.indexed, *had)
		case known != nil:
			keys := known.keysOf(v)
			if had != nil && !had.marked && c.old.version > t.options.Version {
				keys = had.keys // this program may misread the value
			}
			if err := c.setKeys(x, had, keys); err != nil {
				return err
			}
		case upkeep:
			if had != nil {
				c.next.indexed = append(c.next.indexed, *had)
			}
		case x.Unique:
			return fmt.Errorf("%w: it lacks the unique index %q of table %q",
				ErrSchema, x.Name, t.name)
		default:
			// The old entries stay, so that a query which has just read the marks finds the record.
			now := indexed{number: x.Number, marked: true}
			if had != nil {
				now.keys = had.keys
			}
			for _, key := range now.keys {
				if !c.old.expires.Equal(c.next.expires) { // or the entry could outlive the mark
					c.sets = append(c.sets, kv.Item{Key: t.keys.entry(x.Name, key, id)})
				}
			}
			c.next.indexed = append(c.next.indexed, now)
			c.sets = append(c.sets, kv.Item{Key: t.keys.mark(x.Name, id)})
		}
	}
	return nil
}

// setKeys gives the next record its keys in an index. It leaves a mark to the sweep.
func (c *change[T]) setKeys(x storedIndex, had *indexed, keys []Key) error {
	t, id := c.table, c.next.id
	now := indexed{number: x.Number, keys: keys, claimed: x.Unique}
	c.next.indexed = append(c.next.indexed, now)
	c.dropKeys(x, had, &now)
	intact := had != nil && !had.marked && had.claimed == now.claimed &&
		c.old.expires.Equal(c.next.expires)
	for _, key := range keys {
		if len(key.text) > MaxKeySize {
			return t.tooLarge(id, "bytes in an index key", MaxKeySize)
		} else if intact && had.has(key) {
			continue
		}
		c.sets = append(c.sets, kv.Item{Key: t.keys.entry(x.Name, key, id)})
		if x.Unique {
			if err := c.claim(x, key); err != nil {
				return err
			}
		}
	}
	return nil
}

// dropKeys deletes the entries and claims that the old record has had, and the next does not keep.
func (c *change[T]) dropKeys(x storedIndex, had, now *indexed) {
	if had == nil {
		return
	}
	for _, key := range had.keys {
		if !now.has(key) {
			c.deletes = append(c.deletes, c.table.keys.entry(x.Name, key, c.old.id))
			if had.claimed {
				c.deletes = append(c.deletes, c.table.keys.claim(x.Name, key))
			}
		}
	}
}

func (c *change[T]) claim(x storedIndex, key Key) error {
	t, id := c.table, c.next.id
	claim := t.keys.claim(x.Name, key)
	holder, err := c.tx.Get(claim)
	if err == nil && string(holder) != id.text {
		// A claim outlives a record that expires, so the record decides.
		var other *record
		if other, err = t.read(c.tx, Key{string(holder)}); other.in(x.Number).has(key) {
			return &TakenError{t.name, x.Name, []Duplicate{{key, []Key{other.id, id}}}}
		}
	}
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	c.sets = append(c.sets, kv.Item{Key: claim, Value: []byte(id.text)})
	return nil
}

func (c *change[T]) write() error {
	t, next := c.table, c.next
	value, keys := next.encode(), 0
	for _, x := range next.indexed {
		keys += len(x.keys)
	}
	if keys > MaxIndexKeys {
		return t.tooLarge(next.id, "index keys", MaxIndexKeys)
	} else if len(value) > MaxRecordSize {
		return t.tooLarge(next.id, "bytes", MaxRecordSize)
	}
	var own, later []kv.WriteOption
	if !next.expires.IsZero() {
		own = append(own, kv.ExpireAt(next.expires))
		later = append(later, kv.ExpireAt(next.expires.Add(outlive)))
	}
	for _, key := range c.deletes {
		c.tx.Delete(key)
	}
	for _, it := range c.sets {
		c.tx.Set(it.Key, it.Value, later...)
	}
	c.tx.Set(t.keys.record(next.id), value, own...)
	return nil
}
