package table

import (
	"bytes"
	"fmt"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
)

// This file says when a record expires. It gets its expiry when it is written, together with the
// rank of the writer. After that, only the pass of a higher rank shortens the expiry, and a check
// may lengthen it.

// ExpiryGrace is how long a record stays at least when that pass shortens its expiry, so that a
// rollback can undo a slip. It also covers what a time zone changes about an expiry.
const ExpiryGrace = 24 * time.Hour

// IsLater reports whether expiry a is later than b. The zero time means never.
func IsLater(a, b time.Time) bool { return !b.IsZero() && (a.IsZero() || a.After(b)) }

// ExpiryOf returns when a value expires, which is never in a table without Options.Expires. It
// rounds down to a millisecond, because the store would round up.
func (t *Table) ExpiryOf(v any) time.Time {
	if t.Options.Expires == nil {
		return time.Time{}
	}
	return t.Options.Expires(v).Truncate(time.Millisecond)
}

// ExpiryOfStored is ExpiryOf for a stored value. The result says nothing if the function panics, or
// counts from a time that was never set, and so lies shortly after the year 1 or 1970.
func (t *Table) ExpiryOfStored(v any) (at time.Time, ok bool) {
	defer func() { _ = recover() }()
	at = t.ExpiryOf(v)
	return at, at.IsZero() || at.Year() >= 1990
}

// ExpiryOfRecord is ExpiryOfStored for a record that has yet to be decoded.
func (t *Table) ExpiryOfRecord(rec *format.Record) (at time.Time, ok bool) {
	defer func() { _ = recover() }()
	v, err := t.Decode(rec)
	if err != nil {
		return time.Time{}, false
	}
	return t.ExpiryOfStored(v)
}

// WithGrace returns the expiry that a migration gives a record in place of the one that it has. It
// shortens that to no less than ExpiryGrace.
func WithGrace(tx *kv.Tx, has, want time.Time) time.Time {
	earliest := tx.Now().Add(ExpiryGrace).Truncate(time.Millisecond)
	if IsLater(earliest, has) {
		earliest = has
	}
	if IsLater(earliest, want) {
		return earliest
	}
	return want
}

// expiryToStore returns the expiry of a value that is written. Later builds judge that by what the
// value decodes to, whose times have lost the rules of their zones. So the later of both counts.
func (t *Table) expiryToStore(v, decoded any, isExact bool) (time.Time, error) {
	at := t.ExpiryOf(v)
	if isExact {
		return at, nil
	}
	other := t.ExpiryOf(decoded)
	if other.Sub(at).Abs() > ExpiryGrace && t.ExpiryOf(v).Sub(at).Abs() < time.Second {
		return at, fmt.Errorf("%w: the expiry of a record of table %q changes when it is encoded; "+
			"does Options.Expires read a field that is not stored?", kv.ErrInvalid, t.Name)
	}
	if other.After(at) {
		return other, nil
	}
	return at, nil
}

// Rank returns the rank of the declaration.
func (t *Table) Rank() int {
	return format.RankOf(t.Options.ExpiresVersion, t.Options.Expires != nil)
}

// KeepsExpiry reports whether a write leaves a record its expiry, which is later than the one that
// the new value would get. It does so if the write changes nothing that Options.Expires reads. So
// no backfill applies a new function. old may be nil.
func (t *Table) KeepsExpiry(old *format.Record, want time.Time) bool {
	if old == nil || !IsLater(old.Expires, want) {
		return false
	}
	before, _ := t.ExpiryOfRecord(old)
	return before.Equal(want)
}

// setExpiry decides on the expiry and the rank of a record that replaces old, which may be nil.
// next has the expiry of its value. Without Options.Expires, a record that changes loses its
// expiry, because that may be too early now.
func (t *Table) setExpiry(tx *kv.Tx, ranks format.Ranks, old, next *format.Record) error {
	if ranks.OnlyReads(t.Rank()) {
		return t.onlyReadsError(ranks)
	}
	keeps := t.KeepsExpiry(old, next.Expires)
	if t.Options.Expires == nil && old != nil && !old.Expires.IsZero() {
		keeps = bytes.Equal(old.Data, next.Data)
		// The schema has no ranks before the first Prepare of this release. Only a start can tell
		// then whether this program is a tool.
		if !keeps && ranks.IsZero() && !t.IsWriter.Load() {
			return t.onlyReadsError(ranks)
		}
	}
	if keeps {
		next.Expires = old.Expires
		next.Rank, next.HasRank = old.Rank, old.HasRank
		return nil
	}
	next.Expires = withGraceInMigration(tx, old, next.Expires)
	next.Rank = t.Rank()
	next.HasRank = next.Rank > 0 || !ranks.IsZero()
	return nil
}

func (t *Table) onlyReadsError(ranks format.Ranks) error {
	return fmt.Errorf("%w: table %q has had Options.Expires, and this program lacks it, so it can "+
		"only read and delete the records; declare the table with the Expires and the "+
		"ExpiresVersion of the service, which is safe; only if no record should expire any more, "+
		"set Options.ExpiresVersion to %d in all programs", ErrSchema, t.Name, NextVersion(ranks))
}

// NextVersion returns the lowest Options.ExpiresVersion that reaches all records of a table.
func NextVersion(ranks format.Ranks) int { return format.VersionOf(ranks.Highest()) + 1 }

// MayRemoveExpiry reports whether a check may take the expiry from a record for whose value v the
// declaration says "never". It may undo what a higher version has done. At its own rank, the value
// must encode to the stored bytes: a token that only lacks a new field must still expire.
func (t *Table) MayRemoveExpiry(ranks format.Ranks, rec *format.Record, v any) bool {
	rank := ranks.Of(rec)
	if rank != t.Rank() {
		return format.VersionOf(rank) > format.VersionOf(t.Rank())
	}
	var data []byte
	var err error
	if t.Options.Codec != nil {
		data, err = t.Options.Codec.Encode(v)
	} else {
		data, _, err = t.jsonTypes.Marshal(v)
	}
	return err == nil && bytes.Equal(data, rec.Data)
}

// LongerExpiry returns the later expiry that a check gives a record, if there is one. A record that
// cannot be decoded, or on which a function panics, gets none. isPassCertain says that no other
// rank runs. A record of a lower rank may then lose its expiry, as the pass would have it.
func (t *Table) LongerExpiry(
	ranks format.Ranks, rec *format.Record, isPassCertain bool,
) (_ time.Time, ok bool) {
	defer func() { _ = recover() }()
	if rec.Expires.IsZero() {
		return time.Time{}, false
	}
	v, err := t.Decode(rec)
	if err != nil {
		return time.Time{}, false
	}
	want, isKnown := t.ExpiryOfStored(v)
	if !isKnown || !IsLater(want, rec.Expires) {
		return time.Time{}, false
	}
	isDue := isPassCertain && ranks.Of(rec) < t.Rank() && rec.Version <= t.Options.Version
	return want, !want.IsZero() || isDue || t.MayRemoveExpiry(ranks, rec, v)
}
