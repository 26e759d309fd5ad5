package format

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table/keypart"
)

// Errors about the schema.
var (
	ErrSchemaFormat = errors.New("the table's list of indexes is in no format that this " +
		"release knows")
	ErrLayout = errors.New("the key does not fit the table: the first part of an ID is in braces " +
		"if the table is partitioned, and only then")
)

// Schema lists the indexes that writers must keep. Each shard has a copy, and all copies change in
// one transaction. A write reads the copy in its record's shard, so it needs no further group.
type Schema struct {
	Format      int     `json:"format"` // 0: the table has no schema
	Last        int     `json:"last"`   // the highest number that an index has had
	Indexes     []Index `json:"indexes"`
	Partitioned bool    `json:"partitioned,omitempty"`
	// Marked has the numbers of the indexes that may have marks, among those for which Flags holds.
	Marked []int `json:"marked,omitempty"`
	// Referrers are the references to this table. v0.7 drops them when it writes the schema, so the
	// programs that declare them look for them again and again.
	Referrers []Referrer `json:"referrers,omitempty"`

	// v0.9 drops the following fields when it writes the schema.

	// Ranks is zero in a table that has never had Options.Expires or an ExpiresVersion.
	Ranks Ranks `json:"ranks,omitzero"`
	// Tracked is a hash of what the table stores about its markers and fences. A writer reads that
	// again only when the hash changes. It is empty if no write can need a marker.
	Tracked string `json:"tracked,omitempty"`
}

// Index is an index or a sum in the schema. It gains its flags in the order of the fields.
type Index struct {
	Name string `json:"name"`
	// Number tells the index from an earlier one with its name, whose keys records may still have.
	Number  int  `json:"number"`
	Sum     bool `json:"sum,omitempty"`     // it has counters in place of entries
	Multi   bool `json:"multi,omitempty"`   // a sum that counts a record under several keys
	Built   bool `json:"built,omitempty"`   // every record has its entries, or a mark
	Unique  bool `json:"unique,omitempty"`  // writers claim their keys
	Claimed bool `json:"claimed,omitempty"` // every record has its claims
	Dropped bool `json:"dropped,omitempty"` // writers ignore it
}

// Kept reports whether writers keep the index.
func (x Index) Kept() bool { return x.Number != 0 && !x.Dropped }

// AsDropped returns what the schema keeps of the index once it is dropped.
func (x Index) AsDropped() Index { return Index{Name: x.Name, Number: x.Number, Dropped: true} }

// Label tells a sum from an index that has its name in another cluster, or at another time.
func (x Index) Label() string {
	if x.Multi {
		return "multisum:" + x.Name
	}
	if x.Sum {
		return "sum:" + x.Name
	}
	return x.Name
}

var validName = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,100}$`)

// IsName reports whether a table or an index may have this name.
func IsName(name string) bool { return validName.MatchString(name) }

func (x Index) hasBadName() bool { return !IsName(x.Name) }

// Named returns the index with a name. Its number is 0 if there is none.
func (s Schema) Named(name string) Index {
	for _, x := range s.Indexes {
		if x.Name == name {
			return x
		}
	}
	return Index{Name: name}
}

// HasSum reports whether writers keep a sum.
func (s Schema) HasSum() bool {
	return slices.ContainsFunc(s.Indexes, func(x Index) bool { return x.Sum && x.Kept() })
}

// Flags reports whether Marked tells if an index has marks. Writers that know only format 1 would
// not set that, so it holds only where they are refused.
func (s Schema) Flags(x Index) bool { return s.Partitioned || x.Sum }

// MayHaveMarks reports whether a reader of an index has to scan for marks.
func (s Schema) MayHaveMarks(x Index) bool {
	return !s.Flags(x) || slices.Contains(s.Marked, x.Number)
}

// DecodeSchema decodes a copy of the schema. It may be empty in a table that has none.
func DecodeSchema(value []byte) (s Schema, _ error) {
	if len(value) == 0 {
		return Schema{}, nil
	}
	if err := json.Unmarshal(value, &s); err != nil {
		return Schema{}, ErrSchemaFormat
	}
	if s.Format < s.format() || s.Format > 3 {
		return Schema{}, ErrSchemaFormat
	}
	if slices.ContainsFunc(s.Indexes, Index.hasBadName) ||
		slices.ContainsFunc(s.Referrers, Referrer.hasBadName) {
		return Schema{}, ErrSchemaFormat
	}
	return s, nil
}

// format returns the lowest format that can describe the table.
func (s Schema) format() int {
	if slices.ContainsFunc(s.Indexes, func(x Index) bool { return x.Multi && x.Kept() }) {
		return 3
	}
	if s.Partitioned || s.HasSum() {
		return 2
	}
	return 1
}

// Fits returns ErrLayout if the schema is that of a table with the other layout.
func (l Layout) Fits(s Schema) error {
	if s.Format != 0 && s.Partitioned != l.Partitioned {
		return ErrLayout
	}
	return nil
}

// WriteSchema replaces all copies of the schema. The transaction must have read one.
func (l Layout) WriteSchema(tx *kv.Tx, s Schema, opts ...kv.WriteOption) {
	s.Partitioned = l.Partitioned
	s.Format = s.format()
	s.Marked = slices.DeleteFunc(slices.Clone(s.Marked), func(number int) bool {
		return !slices.ContainsFunc(s.Indexes,
			func(x Index) bool { return x.Number == number && x.Kept() })
	})
	raw, _ := json.Marshal(s) // it has only numbers, bools and names
	for _, key := range l.Schemas() {
		tx.Set(key, raw, opts...)
	}
	for _, x := range s.Indexes {
		if x.Built && !x.Dropped && !s.Flags(x) {
			tx.Set(l.Built(x.Name), fmt.Append(nil, x.Number), opts...)
		} else if !l.Partitioned {
			tx.Delete(l.Built(x.Name))
		}
	}
}

// EditSchema lets edit change the schema as the transaction reads it now, and writes all copies if
// that has changed anything. So it is safe for a caller whose own copy may be out of date, as after
// an earlier write of the same transaction. A full store still takes it.
func (l Layout) EditSchema(tx *kv.Tx, edit func(*Schema)) error {
	copies, err := tx.GetMany([][]byte{l.AnySchema()})
	if err != nil {
		return err
	}
	s, err := DecodeSchema(copies[0].Value)
	if err != nil {
		return err
	}
	before, _ := json.Marshal(s) // it has only numbers, bools and names
	edit(&s)
	if after, _ := json.Marshal(s); bytes.Equal(before, after) {
		return nil
	}
	if s.Format != 0 { // a caller without the table's declaration may not know the layout
		l.Partitioned = s.Partitioned
	}
	l.WriteSchema(tx, s, kv.Reserved())
	hook.DoorOf(tx).Notes().Clear() // they have the copies that the transaction has read
	return nil
}

// Replace writes the schema with an index in its next state. If to has the number 0, it gets a new
// one. A full store still takes the end of an index or of its uniqueness, because the build
// may have filled it.
func (l Layout) Replace(tx *kv.Tx, s Schema, from, to Index) {
	if to.Number == 0 {
		s.Last++
		to.Number = s.Last
	}
	others := slices.DeleteFunc(slices.Clone(s.Indexes), func(x Index) bool { return x == from })
	s.Indexes = append(others, to)
	tx.Delete(l.Progress(from))
	var opts []kv.WriteOption
	if to.Dropped || (from.Unique && !to.Unique) {
		opts = append(opts, kv.Reserved())
	}
	l.WriteSchema(tx, s, opts...)
}

// Create stores the first schema of a partitioned table, which keeps writers of the other layout
// out. The transaction must have found no schema. It fails with ErrLayout if the table has records
// of the other layout.
func (l Layout) Create(tx *kv.Tx) error {
	base := l.Records()
	// Tagged keys sort together, so any other record is the first or the last.
	for _, order := range [][]kv.ScanOption{nil, {kv.Reverse()}} {
		for it, err := range tx.Scan([]byte(base), append(order, kv.KeysOnly(), kv.Limit(1))...) {
			if err != nil {
				return err
			}
			if !keypart.IsTagged(string(it.Key[len(base):])) {
				return ErrLayout
			}
		}
	}
	l.WriteSchema(tx, Schema{})
	return nil
}
