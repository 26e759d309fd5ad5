package table

import (
	"fmt"
	"hash/crc32"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table/format"
)

// Update reads a record into v, which change then edits.
func (t *Table) Update(tx *kv.Tx, id Key, v any, change func() error) error {
	sum, expires, err := t.readToUpdate(tx, id, v)
	if err != nil {
		return err
	}
	if err := change(); err != nil {
		return err
	}
	if now := t.ID(v); now != id {
		return fmt.Errorf("%w: Update would change the ID %s in table %q to %s",
			kv.ErrInvalid, id.Quoted(), t.Name, now.Quoted())
	}
	// The write begins again only now, because change may make writes of its own.
	if err := hook.BeginWrite(tx); err != nil {
		return err
	}
	defer hook.EndWrite(tx)
	return t.store(tx, v, func(old *format.Record, _ Key) error {
		hasExpired := old == nil && expires
		isUnchanged := old != nil && crc32.ChecksumIEEE(old.Data) == sum
		if hasExpired || isUnchanged {
			return nil
		}
		return fmt.Errorf("%w: record %s of table %q was written while Update was changing it, by "+
			"that function or by another goroutine with the same transaction",
			kv.ErrInvalid, id.Quoted(), t.Name)
	})
}

// readToUpdate reads a record into v. It returns a checksum of the record, because a Codec may
// leave its bytes in v, where they could be edited. It counts as a write, so that two goroutines in
// Update never touch the transaction's notes at once.
func (t *Table) readToUpdate(tx *kv.Tx, id Key, v any) (sum uint32, expires bool, _ error) {
	if err := hook.BeginWrite(tx); err != nil {
		return 0, false, err
	}
	defer hook.EndWrite(tx)
	var space format.Record
	read, err := t.readWithSchema(tx, id, &space)
	if err != nil {
		return 0, false, err
	}
	sum = crc32.ChecksumIEEE(space.Data)
	expires = !space.Expires.IsZero()
	return sum, expires, t.decodeFound(tx, id, read, v)
}

// Put writes a value. Without replace, it fails with ErrExists if a record has the value's ID.
func (t *Table) Put(tx *kv.Tx, v any, replace bool) error {
	if err := hook.BeginWrite(tx); err != nil {
		return err
	}
	defer hook.EndWrite(tx)
	if replace {
		return t.store(tx, v, nil)
	}
	return t.store(tx, v, func(old *format.Record, id Key) error {
		if old != nil {
			return fmt.Errorf("%w: %s in table %q", ErrExists, id.Quoted(), t.Name)
		}
		return nil
	})
}

// store writes a value, for a caller that has called hook.BeginWrite. check may be nil. It gets the
// record that has the value's ID now, or nil, and may refuse to replace that.
func (t *Table) store(tx *kv.Tx, v any, check func(old *format.Record, id Key) error) error {
	d, err := t.Encode(v)
	if err != nil {
		return t.refuse(tx, d.ID, err)
	}
	if err := t.storeDraft(tx, d, check); err != nil {
		return t.refuse(tx, d.ID, err)
	}
	return t.noteNumber(tx, d.ID, true)
}

// refuse tells the table's sequences that a record was not written, and returns the cause. That
// takes precedence over an error of the sequences.
func (t *Table) refuse(tx *kv.Tx, id Key, cause error) error {
	_ = t.noteNumber(tx, id, false)
	return cause
}

// storeDraft is store for a value that is encoded.
func (t *Table) storeDraft(tx *kv.Tx, d Draft, check func(old *format.Record, id Key) error) error {
	var space format.Record
	old, s, err := t.ReadToWrite(tx, d.ID, &space)
	if err != nil {
		return err
	}
	if check != nil {
		if err := check(old, d.ID); err != nil {
			return err
		}
	}
	if t.isIdleInDryRun(tx, old, d) {
		return nil
	}
	next, err := t.Successor(tx, s, old, d)
	if err != nil {
		return err
	}
	if err := t.CheckParents(tx, s, old, d); err != nil {
		return err
	}
	return t.Write(tx, s, old, &next)
}

// Successor returns the record that replaces old, which may be nil.
func (t *Table) Successor(
	tx *kv.Tx, s format.Schema, old *format.Record, d Draft,
) (next format.Record, err error) {
	if err := t.HasUniqueIndexes(s); err != nil {
		return next, err
	}
	if err := t.Search.checkLength(old, d); err != nil {
		return next, err
	}
	if err := t.checkFlaws(tx, old, d); err != nil {
		return next, err
	}
	next = format.Record{ID: d.ID.Text, Version: t.Options.Version, Expires: d.expires}
	next.Data, err = t.keepFields(tx, old, d.Data)
	if err != nil {
		return next, err
	}
	if err := t.setExpiry(tx, s.Ranks, old, &next); err != nil {
		return next, err
	}
	next.Markers, err = t.nextMarkers(tx, s, old, &next)
	if err != nil {
		return next, err
	}
	c := change{table: t, old: old, id: d.ID}
	next.Indexed, err = c.listings(s, func(x *Index) []string { return d.Keys[x.Position] })
	return next, err
}

// ReadToWrite returns the record with an ID, or nil, and the schema beside it. It fails if MayWrite
// does.
func (t *Table) ReadToWrite(
	tx *kv.Tx, id Key, space *format.Record,
) (*format.Record, format.Schema, error) {
	it, s, err := t.WithSchema(tx, t.Keys.Record(id.Text))
	if err != nil {
		return nil, s, err
	}
	if err := t.MayWrite(s); err != nil {
		return nil, s, err
	}
	old, err := t.ParseAs(id, it, space)
	return old, s, err
}

// MayWrite refuses a partitioned table without a schema, because only that keeps writers of the
// other layout out.
func (t *Table) MayWrite(s format.Schema) error {
	if t.Keys.Partitioned && s.Format == 0 {
		return fmt.Errorf("%w: the partitioned table %q waits for Prepare", ErrBuilding, t.Name)
	}
	return nil
}

// HasUniqueIndexes refuses a program that relies on a unique index which Prepare has never made.
func (t *Table) HasUniqueIndexes(s format.Schema) error {
	for _, x := range t.Indexes {
		if x.Unique && s.Named(x.Name).Number == 0 {
			return x.NotBuiltError()
		}
	}
	return nil
}

// LacksUniqueError returns the ErrSchema of a program that does not declare a stored unique index.
func LacksUniqueError(table, index string) error {
	return fmt.Errorf("%w: it lacks the unique index %q of table %q, and so can write no record; "+
		"declare the index, which is safe; or, only if duplicates may be stored, call DropIndex "+
		"first", ErrSchema, index, table)
}

// change works out what a record lists for each index after it is written.
type change struct {
	table *Table
	id    Key
	old   *format.Record // may be nil
	// upkeep says that the value stays, and so an index that this program lacks needs no mark.
	upkeep bool
	about  string // the index whose upkeep this is; empty for a write, and for all indexes
}

// listings returns the index keys of the next record. keysIn returns those of its value.
func (c change) listings(
	s format.Schema, keysIn func(*Index) []string,
) (all format.Listings, _ error) {
	t := c.table
	all = make(format.Listings, 0, len(s.Indexes))
	count := 0 // of the keys for which MaxIndexKeys holds
	for _, x := range s.Indexes {
		if !x.Kept() {
			continue
		}
		had := c.old.In(x.Number)
		known := t.DeclaredIndex(x)
		isAboutOther := c.about != "" && c.about != x.Name
		switch {
		case isAboutOther && x.Unique && !x.Claimed && had != nil:
			// That index may still have duplicates, which must not hold up this one.
			all = append(all, *had)
		case isAboutOther && IsUpToDate(had, x):
			all = append(all, *had)
		case known != nil:
			keys := keysIn(known)
			if had != nil && !had.Marked && c.old.Version > t.Options.Version {
				keys = had.Keys // this program may misread the value
			}
			if err := known.CheckLimits(c.id, keys); err != nil {
				return nil, err
			}
			count += known.CountTowardsLimit(keys)
			if count > format.MaxIndexKeys {
				return nil, t.TooLargeError(c.id, "index keys", format.MaxIndexKeys)
			}
			known.Seen.Shapes.Note(keys...)
			all = append(all, format.Listing{Number: x.Number, Keys: keys, Claimed: x.Unique})
		case c.upkeep:
			if had != nil {
				all = append(all, *had)
			}
		case x.Unique:
			return nil, LacksUniqueError(t.Name, x.Name)
		default:
			// The old entries stay, so that a query which has just read the marks finds the record.
			// In a sum, the old amount stays counted.
			now := format.Listing{Number: x.Number, Marked: true}
			if had != nil {
				now.Keys = had.Keys
			}
			all = append(all, now)
		}
	}
	return all, nil
}

// CountTowardsLimit returns how many of a record's keys in the index count towards MaxIndexKeys.
func (x *Index) CountTowardsLimit(keys []string) int {
	if x.IsSearch() {
		return 0
	}
	return len(keys)
}

// CheckLimits refuses a record that has too long a key in the index, or an amount that a sum cannot
// take.
func (x *Index) CheckLimits(id Key, keys []string) error {
	for _, key := range keys {
		if x.Sum {
			var valid bool
			key, _, valid = format.ParseCounted(key)
			if !valid {
				return fmt.Errorf("%w: record %q has the amount math.MinInt64 in %s, which could "+
					"not be subtracted again", kv.ErrInvalid, id, x.Title())
			}
		}
		if len(key) > MaxKeySize {
			return x.Table.TooLargeError(id, "bytes in an index key", MaxKeySize)
		}
	}
	return nil
}

// IsUpToDate reports whether a build has nothing to add to a listing, which may be nil.
func IsUpToDate(in *format.Listing, x format.Index) bool {
	return in != nil && !in.Marked && in.Claimed == x.Unique
}

// Reindex brings the entries of a record up to date, in all indexes that this program knows. The
// value stays as it is. about names the index that needs it, or is empty for all. In the others it
// then computes only the keys that are missing or marked.
func (t *Table) Reindex(tx *kv.Tx, s format.Schema, old *format.Record, about string) error {
	v, err := t.Decode(old)
	if err != nil {
		return err
	}
	if old.Version <= t.Options.Version {
		// kvctl takes back a change that stays marked.
		if err := t.CheckID(old, v); err != nil {
			return err
		}
	}
	next := *old
	c := change{table: t, id: Key{old.ID}, old: old, upkeep: true, about: about}
	next.Indexed, err = c.listings(s, func(x *Index) []string { return x.KeysOf(v) })
	if err != nil {
		return err
	}
	return NamingRecords(t.Maintain(tx, s, old, &next))
}
