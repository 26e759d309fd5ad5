package rawtable

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv"
)

const (
	maxRecord = 1 << 20     // kvtable.MaxRecordSize
	outlive   = time.Minute // how much later than its record an index entry expires
)

// ErrTaken means that a record cannot be written beside another one.
var ErrTaken = errors.New("another record has its key in the unique index")

// Place is the place of one record, in one run of a transaction. A method that fails has written
// nothing.
type Place struct {
	Item kv.Item // what its key holds
	Old  Record  // zero if that is nothing

	tx     *kv.Tx
	table  Table
	id     string
	schema Schema
}

// Open reads the place of a record. The error matches ErrFormat if the key or its value is not that
// of a record.
func Open(tx *kv.Tx, key []byte) (*Place, error) {
	p := &Place{tx: tx}
	if p.table, p.id = Locate(key); p.id == "" {
		return nil, ErrFormat
	}
	items, err := tx.GetMany([][]byte{key, p.table.SchemaKey()})
	if err != nil {
		return nil, err
	}
	if p.schema, err = DecodeSchema(items[1].Value); err != nil {
		return nil, err
	}
	if p.Item = items[0]; p.Item.Exists() {
		p.Old, err = Decode(p.Item.Value)
	}
	return p, err
}

// Indexes returns the names of the table's indexes by their numbers.
func (p *Place) Indexes() map[int]string { return p.schema.Names() }

// Put writes a record whose indexes have these names. It trusts the record's keys in the indexes of
// the same name, and marks the record for all others. It returns what it has written.
func (p *Place) Put(r Record, names map[int]string, expires time.Time) (Record, error) {
	next := Record{Data: r.Data, version: r.version}
	for _, x := range p.schema {
		// With a mark the old entries stay, for a query that has just read the marks.
		now := p.Old.in(x.Number)
		now.number, now.marked = x.Number, true
		for _, had := range r.indexed {
			if names[had.number] == x.Name && !had.marked {
				now = indexed{number: x.Number, keys: had.keys, claimed: x.Unique}
			}
		}
		if err := p.mayClaim(x, now); err != nil {
			return next, err
		}
		next.indexed = append(next.indexed, now)
	}
	value := next.encode()
	if len(value) > maxRecord {
		return next, fmt.Errorf("%w: a record has at most %d bytes", kv.ErrTooLarge, maxRecord)
	}
	p.dropKeys(next)
	later := kv.ExpireAt(time.Time{})
	if !expires.IsZero() {
		later = kv.ExpireAt(expires.Add(outlive))
	}
	for _, x := range p.schema {
		now := next.in(x.Number)
		if now.marked {
			p.tx.Set(p.mark(x), nil)
		}
		for _, key := range now.keys {
			if p.tx.Set(p.entry(x, key), nil, later); now.claimed && !now.marked {
				p.tx.Set(p.claim(x, key), []byte(p.id), later)
			}
		}
	}
	p.tx.Set(p.Item.Key, value, kv.ExpireAt(expires))
	return next, nil
}

// Delete deletes the record with its entries, claims and marks.
func (p *Place) Delete() {
	p.dropKeys(Record{})
	for _, x := range p.schema {
		if p.Old.in(x.Number).marked {
			p.tx.Delete(p.mark(x))
		}
	}
	p.tx.Delete(p.Item.Key)
}

// dropKeys deletes the entries and claims of the old record that the next one does not keep.
func (p *Place) dropKeys(next Record) {
	for _, x := range p.schema {
		had := p.Old.in(x.Number)
		for _, key := range had.keys {
			if slices.Contains(next.in(x.Number).keys, key) {
				continue
			}
			if p.tx.Delete(p.entry(x, key)); had.claimed {
				p.tx.Delete(p.claim(x, key))
			}
		}
	}
}

// mayClaim checks that no other record has the keys. A claim may outlive its record, so the record
// decides.
func (p *Place) mayClaim(x index, now indexed) error {
	if now.marked || !now.claimed {
		return nil
	}
	for _, key := range now.keys {
		var value []byte
		holder, err := p.tx.Get(p.claim(x, key))
		if err == nil && string(holder) != p.id {
			value, err = p.tx.Get(append([]byte(p.table+"r/"), holder...))
		}
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		if other, _ := Decode(value); slices.Contains(other.in(x.Number).keys, key) {
			return fmt.Errorf("%w %q", ErrTaken, x.Name)
		}
	}
	return nil
}

func (p *Place) entry(x index, key string) []byte { return p.key("i/", x, key+" "+p.id) }
func (p *Place) claim(x index, key string) []byte { return p.key("u/", x, key) }
func (p *Place) mark(x index) []byte              { return p.key("m/", x, p.id) }

func (p *Place) key(kind string, x index, rest string) []byte {
	return []byte(string(p.table) + kind + x.Name + "/" + rest)
}

// MayBeDuplicate reports whether a record is marked for a unique index, and so has claimed no key.
func (p *Place) MayBeDuplicate(r Record) bool {
	return slices.ContainsFunc(p.schema, func(x index) bool {
		return x.Unique && r.in(x.Number).marked
	})
}
