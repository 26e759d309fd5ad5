package format

import "slices"

// This file has the parts of an Order and of an Answer that belong to the action Batch.

// The limits of one batch. A single row may exceed MaxBatchBytes.
const (
	MaxBatchRows  = 250
	MaxBatchBytes = 1 << 20
)

// BatchOrder is the part of an Order that belongs to the action Batch. A program writes the rows in
// the transaction that takes the order. If it refuses one row, it writes none.
type BatchOrder struct {
	// Rows are all of one kind.
	Rows []Row `json:"rows,omitempty"`
	// Try asks for the answer alone, and changes no record.
	Try bool `json:"try,omitempty"`

	// The others belong to insertions.

	// Version is the Options.Version for which their values are written.
	Version int `json:"version,omitempty"`
	// Ignore skips a row whose ID another value has, or whose key in a unique index another record
	// has. Otherwise such a row is refused.
	Ignore bool `json:"ignore,omitempty"`
	// LastNumber raises each sequence of the table to at least this number, in the scopes of the
	// new records. It is the counter of the database from which the rows come.
	LastNumber int64 `json:"last_number,omitempty"`
}

// isValid reports whether the batch has rows, and all of one kind.
func (b BatchOrder) isValid() bool {
	if len(b.Rows) == 0 {
		return false
	}
	isOther := func(r Row) bool { return r.Kind() != b.Rows[0].Kind() }
	return !slices.ContainsFunc(b.Rows, isOther)
}

// Row is the change of one record.
type Row struct {
	// ID is as keypart.ASCII returns it. An insertion has none, because only the program can derive
	// it from the value.
	ID string `json:"id,omitempty"`
	// Was is the Digest of the record that the statement has read. An insertion has none.
	Was string `json:"was,omitempty"`
	// Value is the new JSON. A deletion has none.
	Value string `json:"value,omitempty"`
}

// RowKind says what a Row does.
type RowKind int

// The kinds of rows.
const (
	Insertion RowKind = iota
	Update
	Deletion
)

// Kind returns what the row does.
func (r Row) Kind() RowKind {
	switch {
	case r.Was == "":
		return Insertion
	case r.Value == "":
		return Deletion
	}
	return Update
}

// BatchAnswer is the part of an Answer that belongs to the action Batch. It names rows by their
// positions in the order. A row that it does not name is written, unless something is refused.
type BatchAnswer struct {
	// Skipped has the rows whose record does not fit Row.Was, and those of BatchOrder.Ignore.
	Skipped []int `json:"skipped,omitempty"`
	// Same has the rows that had nothing to do: the inserted value was there, or the deleted record
	// was not.
	Same    []int        `json:"same,omitempty"`
	Refused []RowRefusal `json:"refused,omitempty"`

	// Split says that Answer.Refusal may not hold for fewer rows: the transaction was too large, or
	// has taken too long. TooLarge says that it was the former.
	Split    bool `json:"split,omitempty"`
	TooLarge bool `json:"too_large,omitempty"`

	// Only a try has the others.

	// IDs has the ID of each insertion as Row.ID would, or "" if its value has none.
	IDs []string `json:"ids,omitempty"`
	// Claims has, for each row that has a value, a hash of each of its keys in a unique index. With
	// them kvctl finds the clashes between the rows of different batches.
	Claims [][]Claim `json:"claims,omitempty"`
	// Shortened has the rows that need Order.Shorten. Shortening describes the first of them.
	Shortened  []int  `json:"shortened,omitempty"`
	Shortening string `json:"shortening,omitempty"`
	// Sequences names those of the table, if BatchOrder.LastNumber is above the rows' numbers.
	Sequences []string `json:"sequences,omitempty"`
}

// Claim represents a key in a unique index.
type Claim struct {
	Index string `json:"index"`
	Hash  []byte `json:"hash"`
}

// RowRefusal says why a row cannot be written.
type RowRefusal struct {
	// Row is -1 for a deletion, where Why names the record. That may be one of the cascade.
	Row int    `json:"row"`
	Why string `json:"why"`
	// Unless has IDs of the same table, as Row.ID would. The refusal may fall away once all of them
	// are written: they are missing parents, or a record that holds a unique key. A try needs this,
	// because it does not see the rows of the tries before it.
	Unless []string `json:"unless,omitempty"`
}
