package query

import (
	"strconv"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
)

// This file reads the state of all indexes of a plan together, before and after their entries.

// openIndex is an index as one plan uses it.
type openIndex struct {
	*table.Index
	home    string // the beginning of a place that the plan reads, which leads to its partition
	number  int
	marked  map[string]bool // the IDs of the records whose entries may be out of date
	entries int             // that were read
}

type schemaCopy struct {
	shard cluster.Shard
	format.Schema
}

func (p *plan) use(x *table.Index, home string) *openIndex {
	for _, open := range p.indexes {
		if open.Index == x {
			return open
		}
	}
	p.indexes = append(p.indexes, &openIndex{Index: x, home: home})
	return p.indexes[len(p.indexes)-1]
}

// schemaAt returns the copy of the schema in the partition of a place. It reads each copy once.
func (p *plan) schemaAt(home string) (format.Schema, error) {
	beside := []byte(p.table.Keys.Records() + home)
	shard := cluster.KeySlot(beside).Shard()
	for _, known := range p.schemas {
		if known.shard == shard {
			return known.Schema, nil
		}
	}
	s, err := p.table.ReadSchema(p.r, beside)
	if err == nil {
		p.schemas = append(p.schemas, schemaCopy{shard, s})
	}
	return s, err
}

// state is index.state for a partitioned table.
func (p *plan) state(x *openIndex) (number int, flagged bool, _ error) {
	s, err := p.schemaAt(x.home)
	if err != nil {
		return 0, false, err
	}
	stored, err := x.BuiltIn(s)
	return stored.Number, s.MayHaveMarks(stored), err
}

// openIndexes reads the numbers and the marks. No record is missed if marks change later: a mark
// goes only after its record has entries, and marking deletes none.
func (p *plan) openIndexes() (err error) {
	var flagged []*table.Index
	for _, x := range p.indexes {
		mayHaveMarks := true
		if p.table.Keys.Partitioned {
			if x.number, mayHaveMarks, err = p.state(x); err != nil {
				return err
			}
		}
		if mayHaveMarks {
			flagged = append(flagged, x.Index)
		}
	}
	lists, err := table.ListMarks(p.r, len(flagged) > 1 || p.isNarrowed(), flagged...)
	if err != nil {
		return err
	}
	for i, marks := range lists {
		x := p.use(flagged[i], "")
		if x.number, err = x.NumberAmong(marks, x.number); err != nil {
			return err
		} else if len(marks.IDs) > 0 {
			x.marked = make(map[string]bool, len(marks.IDs))
		}
		for _, id := range marks.IDs {
			x.marked[id.Text] = true
		}
	}
	return nil
}

// isMarked takes an index that may be nil.
func (x *openIndex) isMarked(id []byte) bool {
	return x != nil && x.marked != nil && x.marked[string(id)]
}

// stillBuilt fails if an index was dropped, and so may have lost entries while the plan read them.
func (p *plan) stillBuilt() error {
	if !p.sawEnd || len(p.indexes) == 0 || table.DoorOf(p.r).Notes() != nil { // reads of one moment
		return nil
	}
	numbers := make([]int, len(p.indexes))
	if p.table.Keys.Partitioned {
		p.schemas = nil
		for i, x := range p.indexes {
			var err error
			if numbers[i], _, err = p.state(x); err != nil {
				return err
			}
		}
	} else {
		keys := make([][]byte, len(p.indexes))
		for i, x := range p.indexes {
			keys[i] = p.table.Keys.Built(x.Name)
		}
		items, err := p.r.GetMany(keys)
		if err != nil {
			return err
		}
		for i, it := range items {
			numbers[i], _ = strconv.Atoi(string(it.Value))
		}
	}
	for i, x := range p.indexes {
		if numbers[i] != x.number {
			return x.NotBuiltError()
		}
	}
	return nil
}

// baseOf returns the prefix of an index's entries. For nil, it is that of the records.
func (p *plan) baseOf(x *openIndex) string {
	if x == nil {
		return p.table.Keys.Records()
	}
	return p.table.Keys.Entries(x.Name)
}

// noteEntries counts keys that were read under baseOf.
func (p *plan) noteEntries(x *openIndex, count int) {
	if x == nil {
		p.reads.Entries += count
	} else {
		x.entries += count
	}
}
