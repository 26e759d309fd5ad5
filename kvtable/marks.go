package kvtable

import (
	"cmp"
	"fmt"
	"iter"
	"strconv"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/keypart"
)

// This file tells a query whether its index is built, and which records are marked.

// maxMarks is how many marked records a query reads before it gives up with ErrBuilding.
const maxMarks = 500

func (x *index) notBuilt() error {
	if x.table.unbuilt.Load() { // the cause names records, which may be another tenant's
		return fmt.Errorf("%w: %s, because a build has failed; the node's log says why",
			ErrBuilding, x.title())
	}
	return fmt.Errorf("%w: %s waits for Prepare, or was dropped", ErrBuilding, x.title())
}

// builtIn returns the index as the schema has it, if it may answer queries.
func (x *index) builtIn(s schema) (storedIndex, error) {
	stored := s.Named(x.name)
	if !stored.Kept() || !stored.Built || !x.isKindOf(stored) {
		return stored, x.notBuilt()
	}
	return stored, nil
}

// state reads the copy of the schema in the partition of a span. It returns the number of the
// index, and whether that may have marks.
func (x *index) state(r kv.Reader, in span) (number int, flagged bool, _ error) {
	t := x.table
	s, err := t.readSchema(r, []byte(t.keys.Entries(x.name)+in.home()))
	if err != nil {
		return 0, false, err
	}
	stored, err := x.builtIn(s)
	return stored.Number, s.MayHaveMarks(stored), err
}

// readMarks returns the number of the index, and the records that have a mark. Some may be nil.
func (x *index) readMarks(r kv.Reader, in span) (number int, _ []*record, err error) {
	t := x.table
	if t.keys.Partitioned || x.sum {
		var flagged bool
		if number, flagged, err = x.state(r, in); err != nil || !flagged {
			return number, nil, err
		}
	}
	marks, err := x.listMarks(r, in)
	if err != nil {
		return 0, nil, err
	}
	ids := marks.ids
	if number = cmp.Or(number, marks.built); number == 0 {
		return 0, nil, x.notBuilt()
	} else if len(ids) > maxMarks {
		return 0, nil, fmt.Errorf("%w: programs without %s have written more than %d records; if "+
			"that lasts, Check names those that this program cannot index",
			ErrBuilding, x.title(), maxMarks)
	}
	records, err := t.readMany(r, ids)
	return number, records, err
}

// markList is what a scan of an index's marks shows.
type markList struct {
	built int // the number of the index, if that stands among the marks
	ids   []Key
}

// listMarks scans the marks once in each run of a transaction, which has only so many scans. A
// write that marks a record clears the notes of its run.
func (x *index) listMarks(r kv.Reader, in span) (marks markList, _ error) {
	base, notes := x.table.keys.Marks(x.name), doorOf(r).Notes()
	if noted, ok := notes.Get(base).(markList); ok {
		return noted, nil
	}
	for it, err := range scanBeside(r, in, base, maxMarks+2) {
		if err != nil {
			return marks, err
		} else if len(it.Key) > len(base) {
			marks.ids = append(marks.ids, Key{keypart.Untagged(string(it.Key[len(base):]))})
		} else {
			marks.built, _ = strconv.Atoi(string(it.Value))
		}
	}
	if notes != nil && len(marks.ids) <= maxMarks { // a deletion may make room for those beyond
		notes.Set(base, marks)
	}
	return marks, nil
}

// scanBeside scans a prefix for the query of a span. If that has several prefixes, it counts as one
// more of them, and not as a whole scan.
func scanBeside(r kv.Reader, in span, prefix string, limit int) iter.Seq2[kv.Item, error] {
	if in.among == nil {
		return r.Scan([]byte(prefix), kv.Limit(limit))
	}
	return func(yield func(kv.Item, error) bool) {
		found, err := doorOf(r).ScanMany([][]byte{[]byte(prefix)},
			[][]kv.ScanOption{{kv.Limit(limit)}}, new(int))
		if err != nil {
			yield(kv.Item{}, err)
			return
		}
		for _, it := range found[0] {
			if !yield(it, nil) {
				return
			}
		}
	}
}

// stillBuilt fails if the index with this number was dropped, and so may have lost entries while a
// query read them.
func (x *index) stillBuilt(r kv.Reader, in span, number int) (err error) {
	var now int
	if t := x.table; t.keys.Partitioned || x.sum {
		now, _, err = x.state(r, in)
	} else {
		var built kv.Item
		built, err = lookUp(r, t.keys.Built(x.name))
		now, _ = strconv.Atoi(string(built.Value))
	}
	if err == nil && now != number {
		return x.notBuilt()
	}
	return err
}
