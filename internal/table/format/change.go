package format

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv"
)

// Limits of a record.
const (
	MaxRecordSize = 1 << 20 // bytes of what Encode returns, without the rank and the markers
	MaxIndexKeys  = 256     // in all indexes together, except those of searches
	MaxWords      = 2000    // keys in the index of a search
)

// LongText is a key that a record lists in a search if it does not list its words. No value has
// this text as its key.
const LongText = "!+#"

// MaxKeys is how many keys a record may list in all. The schema does not say which index is a
// search. There is room for three, as a search gets a new name with a new function, and one
// transaction can still delete the record.
const MaxKeys = MaxIndexKeys + 3*MaxWords

// What belongs to a record expires after it, because it may be in a group with another clock.
const (
	// EntriesOutlive is short, because a query looks up the record of every entry that it passes.
	// It covers what the hosts' ideas of the cluster's time differ by.
	EntriesOutlive = time.Second
	// ClaimsOutlive holds for claims and marks. A unique index must survive worse clocks too.
	ClaimsOutlive = time.Minute
)

// ErrExpires refuses a record with an expiry.
var ErrExpires = errors.New("a record that expires cannot be in a table with a sum")

// TakenError refuses a record, because another one has its key in a unique index.
type TakenError struct{ Index, Key, Holder string }

func (e *TakenError) Error() string {
	return fmt.Sprintf("another record has its key in the unique index %q", e.Index)
}

// Change replaces a record, and keeps the entries, claims, marks, counters and keys of markers as
// the record lists them.
type Change struct {
	Layout
	Schema    Schema  // as the transaction has read it
	Old, Next *Record // Old may be nil
	// Anew also writes the entries and claims that the old record says it has.
	Anew bool
	// Reserved is for a change that belongs to a deletion, which a full store must still take.
	Reserved bool
	// IsMaintenance is for a change of only the index keys, the markers or the expiry, which no
	// user has asked for. The watch of a table leaves it out.
	IsMaintenance bool
}

// Write adds the change to a transaction. If it fails, it has written nothing. Its own errors are
// *TakenError, ErrExpires and kv.ErrTooLarge. It sets Created and IsMaintenance in the next record.
func (c Change) Write(tx *kv.Tx) error {
	c.setProvenance()
	value := c.Encode(c.Next)
	if err := c.check(tx, value); err != nil {
		return err
	}
	var flagged []int
	for _, x := range c.Schema.Indexes {
		if !x.Kept() {
			continue
		}
		had, now := c.Old.In(x.Number), c.Next.In(x.Number)
		if x.Sum {
			c.recount(tx, x.Name, had, now)
		} else {
			c.dropKeys(tx.Delete, x, c.Next.ID, had, now)
			c.setKeys(tx, x)
		}
		// A mark that is no longer needed is left to the sweep.
		if now != nil && now.Marked {
			tx.Set(c.Mark(x.Name, c.Next.ID), nil, c.options(ClaimsOutlive)...)
			if !c.Schema.MayHaveMarks(x) {
				flagged = append(flagged, x.Number)
			}
		}
	}
	c.writeMarkers(tx)
	tx.Set(c.Record(c.Next.ID), value, c.options(0)...)
	if err := c.admitRank(tx); err != nil {
		return err
	}
	if flagged == nil {
		return nil
	}
	return c.EditSchema(tx, func(s *Schema) {
		s.Marked = slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.Marked, flagged))))
	})
}

// Check returns the error that Write would, and writes nothing.
func (c Change) Check(tx *kv.Tx) error { return c.check(tx, c.Encode(c.Next)) }

// options returns the write options of a key that expires some time after the record.
func (c Change) options(later time.Duration) (opts []kv.WriteOption) {
	if !c.Next.Expires.IsZero() {
		opts = append(opts, kv.ExpireAt(c.Next.Expires.Add(later)))
	}
	if c.Reserved {
		opts = append(opts, kv.Reserved())
	}
	return opts
}

func (c Change) check(tx *kv.Tx, value []byte) error {
	switch keys := c.Next.Indexed.Count(); {
	case keys > MaxKeys:
		return c.tooLarge("index keys", MaxKeys)
	case len(value)-c.Next.stateSize() > MaxRecordSize:
		return c.tooLarge("bytes", MaxRecordSize)
	case !c.Next.Expires.IsZero() && c.Schema.HasSum():
		return ErrExpires
	}
	for _, x := range c.Schema.Indexes {
		now := c.Next.In(x.Number)
		claims := x.Kept() && now != nil && now.Claimed && !now.Marked
		if !claims {
			continue
		}
		for _, key := range c.keysToSet(x) {
			if err := c.mayClaim(tx, x, key); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c Change) tooLarge(what string, limit int) error {
	return fmt.Errorf("%w: record %.100q of table %q has more than %d %s",
		kv.ErrTooLarge, c.Next.ID, c.Name(), limit, what)
}

// mayClaim checks that no other record has a key. A claim may outlive its record, so the record
// decides.
func (c Change) mayClaim(tx *kv.Tx, x Index, key string) error {
	holder, err := tx.Get(c.Claim(x.Name, key))
	if errors.Is(err, kv.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	if string(holder) == c.Next.ID {
		return nil
	}
	it, err := tx.Lookup(c.Record(string(holder)))
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	other, err := c.Decode(it)
	if err != nil {
		return fmt.Errorf("%q has a key of the unique index %q, but %w", it.Key, x.Name, err)
	}
	if other.In(x.Number).Has(key) {
		return &TakenError{x.Name, key, other.ID}
	}
	return nil
}

// keysToSet returns the keys of the next record whose entries are not yet as they should be.
func (c Change) keysToSet(x Index) []string {
	had, now := c.Old.In(x.Number), c.Next.In(x.Number)
	switch {
	case now == nil:
		return nil
	case c.Anew || had == nil, !c.Old.Expires.Equal(c.Next.Expires),
		!now.Marked && (had.Marked || had.Claimed != now.Claimed):
		return now.Keys
	case slices.Equal(had.Keys, now.Keys):
		return nil
	}
	before := had.set()
	if !slices.ContainsFunc(now.Keys, before.has) {
		return now.Keys
	}
	return slices.DeleteFunc(slices.Clone(now.Keys), before.has)
}

// setKeys writes the entries and claims that the next record lacks in an index.
func (c Change) setKeys(tx *kv.Tx, x Index) {
	id := c.Next.ID
	now := c.Next.In(x.Number)
	for _, key := range c.keysToSet(x) {
		tx.Set(c.Entry(x.Name, key, id), nil, c.options(EntriesOutlive)...)
		if now.Claimed && !now.Marked {
			tx.Set(c.Claim(x.Name, key), []byte(id), c.options(ClaimsOutlive)...)
		}
	}
}

// dropKeys deletes the entries and claims that a record has had, and does not keep.
func (l Layout) dropKeys(drop func(key []byte), x Index, id string, had, now *Listing) {
	if had == nil {
		return
	}
	after := now.set()
	for _, key := range had.Keys {
		kept := after.has(key)
		if !kept {
			drop(l.Entry(x.Name, key, id))
		}
		if had.Claimed && !(kept && now.Claimed) {
			drop(l.Claim(x.Name, key))
		}
	}
}
