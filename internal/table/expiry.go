package table

import (
	"bytes"
	"fmt"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
)

// This file says when a record expires. It gets its expiry when it is written. After that, only the
// migration of a raised Options.ExpiresVersion shortens it, and a check may lengthen it.

// ExpiryGrace is how long a record stays at least when that migration shortens its expiry, so that
// a rollback can undo a slip. It also covers what a time zone changes about an expiry.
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

// NextExpiry returns the expiry of a record that replaces old, which may be nil. It keeps a later
// one if the write changes nothing that the function reads. So no backfill applies a new function.
func (t *Table) NextExpiry(old, next *format.Record) (time.Time, error) {
	if t.Options.Expires == nil {
		return t.nextExpiryWithoutFunction(old, next)
	}
	if old == nil || !IsLater(old.Expires, next.Expires) {
		return next.Expires, nil
	}
	before, _ := t.ExpiryOfRecord(old)
	if before.Equal(next.Expires) {
		return old.Expires, nil
	}
	return next.Expires, nil
}

// nextExpiryWithoutFunction clears the expiry of a record that changes, since the old one may be
// too early now. It refuses a program that could have known the function.
func (t *Table) nextExpiryWithoutFunction(old, next *format.Record) (time.Time, error) {
	role := ExpiryRole(t.WriteRole.Load())
	if role == RoleOnlyReads {
		return time.Time{}, t.lacksExpiresError()
	}
	if old == nil || old.Expires.IsZero() {
		return time.Time{}, nil
	}
	if bytes.Equal(old.Data, next.Data) {
		return old.Expires, nil
	}
	if role == RoleUnprepared {
		return time.Time{}, t.lacksExpiresError()
	}
	return time.Time{}, nil
}

func (t *Table) lacksExpiresError() error {
	return fmt.Errorf("%w: the records of table %q expire, and this program lacks "+
		"Options.Expires, so it can only read and delete them; declare the table with the Expires "+
		"and the ExpiresVersion of the service", ErrSchema, t.Name)
}

// ExpiryRole is what a build has to do with the expiries of a table.
type ExpiryRole int32

const (
	// RoleUnprepared has not started on the table. Without Expires, it changes no record that
	// expires.
	RoleUnprepared ExpiryRole = iota
	// RoleDecides has the table's Expires, or removes it.
	RoleDecides
	// RoleRolledBack is from before the table's ExpiresVersion, or before its program had Expires.
	RoleRolledBack
	// RolePredates belongs to a program that has never had Expires, and has run while the table had
	// none. So it is the role in most tables.
	RolePredates
	// RoleOnlyReads lacks the Expires that the table had at its first start, as a tool may.
	RoleOnlyReads
)
