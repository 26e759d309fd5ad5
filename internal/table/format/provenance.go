package format

import (
	"github.com/hessonite/kv/cluster"
)

// This file has what a record says about its own writes. Neither the log nor a version tells an
// insert from an update, or a user's update from the build of an index. So each update notes an LSN
// at which the record already existed, and a write that only maintains the record sets a flag.
//
// The LSNs of one key only rise, also through failovers and splits. A restore or an import may
// bring a note from another history, so no reader or writer trusts one above the entry's own LSN.

// setProvenance sets Created and IsMaintenance in the next record.
func (c Change) setProvenance() {
	c.Next.Created = 0
	c.Next.IsMaintenance = false
	if c.Old == nil {
		return
	}
	c.Next.Created = c.Old.ExistedAt()
	// Only the last write of a transaction is logged, and it must not hide an earlier change.
	hidesChange := !c.Old.isCommitted() && !c.Old.IsMaintenance
	c.Next.IsMaintenance = c.IsMaintenance && !hidesChange
}

// isCommitted reports whether the record was read from the store, and not from the writes of the
// reader's own transaction. The version of those has no group.
func (r *Record) isCommitted() bool { return !r.Entry.Group().IsZero() }

// ExistedAt returns the lowest LSN at which the record is known to have existed. It is 0 for one
// that the reader's own transaction has inserted.
func (r *Record) ExistedAt() cluster.LSN {
	switch {
	case !r.isCommitted():
		return r.Created
	case r.Created == 0:
		return r.Entry.LSN()
	}
	return min(r.Created, r.Entry.LSN())
}

// WithoutProvenance returns the value of a key without the words that describe a record's last
// write. They mean nothing in another store, and would make equal records differ.
func WithoutProvenance(key, value []byte) []byte {
	return editProvenance(key, value, func(r *Record) {
		r.Created = 0
		r.IsMaintenance = false
	})
}

// AsUserWrite returns a value for a write that bypasses Change. If it is a record that maintenance
// wrote last, the result is without that flag, because the watches would skip the new write.
func AsUserWrite(key, value []byte) []byte {
	return editProvenance(key, value, func(r *Record) { r.IsMaintenance = false })
}

// editProvenance returns a value as it is unless it is a record with a provenance.
func editProvenance(key, value []byte, edit func(*Record)) []byte {
	table, id := Locate(key)
	if id == "" {
		return value
	}
	r, err := table.DecodeValue(key, value)
	if err != nil || (r.Created == 0 && !r.IsMaintenance) {
		return value
	}
	edit(r)
	return table.Encode(r)
}
