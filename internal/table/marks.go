package table

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/keypart"
)

// This file tells a query whether its index is built, and which records are marked.
//
// A writer that lacks an index keeps the record's old listing, and sets a mark. A query first reads
// the marked records, computes their keys, and merges them with the entries. The sweeper of each
// prepared process then corrects the listing, and deletes the mark in a second transaction, which
// reads the new entries. So a query that no longer finds the mark finds the entries, even outside a
// transaction. For sums and partitioned tables, a flag in the schema says whether marks may exist,
// which spares most queries a scan of all groups.
//
// A query checks each entry against its record. Only Count and Skip trust an entry, unless its
// record is marked or about to expire. After a raw write they may count stray entries, until a
// check has removed those.
//
// A reader of a sum corrects the counters by the marked records. Both must be of one moment, or a
// record that the sweeper passes in between would count twice. So while the flag is set, a read
// through Node.Reader becomes a transaction.

// MaxMarks is how many marked records a query reads before it gives up with ErrBuilding.
const MaxMarks = 500

// NotBuiltError returns the ErrBuilding of an index that cannot answer queries.
func (x *Index) NotBuiltError() error {
	if x.Table.Unbuilt.Load() { // the cause names records, which may be another tenant's
		return fmt.Errorf("%w: %s, because a build has failed; the node's log says why",
			ErrBuilding, x.Title())
	}
	return fmt.Errorf("%w: %s waits for Prepare, or was dropped", ErrBuilding, x.Title())
}

// BuiltIn returns the index as the schema has it, if it may answer queries.
func (x *Index) BuiltIn(s format.Schema) (format.Index, error) {
	stored := s.Named(x.Name)
	if !stored.Kept() || !stored.Built || !x.IsKindOf(stored) {
		return stored, x.NotBuiltError()
	}
	return stored, nil
}

// State reads the copy of the schema in the partition of a span. It returns the number of the
// index, and whether that may have marks.
func (x *Index) State(r kv.Reader, in Span) (number int, flagged bool, _ error) {
	t := x.Table
	s, err := t.ReadSchema(r, []byte(t.Keys.Entries(x.Name)+in.Home()))
	if err != nil {
		return 0, false, err
	}
	stored, err := x.BuiltIn(s)
	return stored.Number, s.MayHaveMarks(stored), err
}

// ReadMarks returns the number of the index, and the records that have a mark. Some may be nil.
func (x *Index) ReadMarks(r kv.Reader, in Span) (int, []*format.Record, error) {
	t := x.Table
	inSchema := 0
	if t.Keys.Partitioned || x.Sum {
		number, flagged, err := x.State(r, in)
		if err != nil {
			return number, nil, err
		}
		if !flagged {
			return number, nil, nil
		}
		inSchema = number
	}
	lists, err := ListMarks(r, in.Among != nil, x)
	if err != nil {
		return 0, nil, err
	}
	number, err := x.NumberAmong(lists[0], inSchema)
	if err != nil {
		return 0, nil, err
	}
	records, err := t.ReadMany(r, lists[0].IDs)
	return number, records, err
}

// NumberAmong returns the number of an index that may answer in spite of its marks. inSchema is
// that number if the schema was read, and otherwise 0.
func (x *Index) NumberAmong(marks MarkList, inSchema int) (int, error) {
	number := cmp.Or(inSchema, marks.built)
	if number == 0 {
		return 0, x.NotBuiltError()
	}
	if len(marks.IDs) > MaxMarks {
		return 0, fmt.Errorf("%w: programs without %s have written more than %d records; if "+
			"that lasts, Check names those that this program cannot index",
			ErrBuilding, x.Title(), MaxMarks)
	}
	return number, nil
}

// MarkList is what a scan of an index's marks shows.
type MarkList struct {
	built int // the number of the index, if that stands among the marks
	IDs   []Key
}

// ListMarks scans the marks of each index once in each run of a transaction, which has only so many
// scans. A write that marks a record calls forgetMarks. With together, the scans are asked for at
// once, and each counts as a prefix of In does.
func ListMarks(r kv.Reader, together bool, indexes ...*Index) ([]MarkList, error) {
	notes := DoorOf(r).Notes()
	lists := make([]MarkList, len(indexes))
	var unread []*MarkList
	var bases [][]byte
	for i, x := range indexes {
		base := x.Table.Keys.Marks(x.Name)
		if noted, ok := notes.Get(base).(MarkList); ok {
			lists[i] = noted
			continue
		}
		unread = append(unread, &lists[i])
		bases = append(bases, []byte(base))
	}
	if len(bases) == 0 {
		return lists, nil
	}
	d := DoorOf(r)
	if !together {
		d = plainDoor{r}
	}
	opts := slices.Repeat([][]kv.ScanOption{{kv.Limit(MaxMarks + 2)}}, len(bases))
	found, err := d.ScanMany(bases, opts, new(int))
	if err != nil {
		return nil, err
	}
	for i, marks := range unread {
		for _, it := range found[i] {
			id := it.Key[len(bases[i]):]
			if len(id) > 0 {
				marks.IDs = append(marks.IDs, Key{keypart.Untagged(string(id))})
			} else {
				marks.built, _ = strconv.Atoi(string(it.Value))
			}
		}
		if notes != nil && len(marks.IDs) <= MaxMarks { // a deletion may make room for those beyond
			notes.Set(string(bases[i]), *marks)
		}
	}
	return lists, nil
}

// forgetMarks makes a run read again what the write of a record changes: the marks of each index
// in which the record is marked, and the schema, where that may set a flag.
func (t *Table) forgetMarks(tx *kv.Tx, s format.Schema, written *format.Record) {
	for _, x := range s.Indexes {
		in := written.In(x.Number)
		if in == nil || !in.Marked {
			continue
		}
		marks := t.Keys.Marks(x.Name)
		DoorOf(tx).Notes().Forget(func(key any) bool {
			declared, isSchema := key.(*Table) // a program may declare a table twice
			return key == marks || (isSchema && declared.Name == t.Name)
		})
	}
}

// checkStillBuilt fails if the index with this number was dropped, and so may have lost entries
// while a query read them.
func (x *Index) checkStillBuilt(r kv.Reader, in Span, number int) error {
	now, err := x.readNumber(r, in)
	if err != nil {
		return err
	}
	if now != number {
		return x.NotBuiltError()
	}
	return nil
}

// readNumber returns the number under which the index is built now.
func (x *Index) readNumber(r kv.Reader, in Span) (int, error) {
	t := x.Table
	if t.Keys.Partitioned || x.Sum {
		number, _, err := x.State(r, in)
		return number, err
	}
	built, err := LookUp(r, t.Keys.Built(x.Name))
	if err != nil {
		return 0, err
	}
	number, _ := strconv.Atoi(string(built.Value)) // 0 if the index is not built
	return number, nil
}
