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

// schemaCopy is the schema as the plan has read it in one shard.
type schemaCopy struct {
	shard cluster.Shard
	format.Schema
}

// useIndex returns the plan's openIndex for an index, which it adds at the first call.
func (p *plan) useIndex(x *table.Index, home string) *openIndex {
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
	if err != nil {
		return format.Schema{}, err
	}
	p.schemas = append(p.schemas, schemaCopy{shard, s})
	return s, nil
}

// readState returns the number of an index of a partitioned table, and whether it may have marks.
// Unlike table.Index.State, it reads one copy of the schema for all indexes in a shard.
func (p *plan) readState(x *openIndex) (number int, flagged bool, _ error) {
	s, err := p.schemaAt(x.home)
	if err != nil {
		return 0, false, err
	}
	stored, err := x.BuiltIn(s)
	if err != nil {
		return 0, false, err
	}
	return stored.Number, s.MayHaveMarks(stored), nil
}

// openIndexes reads the numbers and the marks. No record is missed if marks change later: a mark
// goes only after its record has entries, and marking deletes none.
func (p *plan) openIndexes() (err error) {
	var flagged []*table.Index
	for _, x := range p.indexes {
		mayHaveMarks := true
		if p.table.Keys.Partitioned {
			x.number, mayHaveMarks, err = p.readState(x)
			if err != nil {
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
		x := p.useIndex(flagged[i], "")
		x.number, err = x.NumberAmong(marks, x.number)
		if err != nil {
			return err
		}
		if len(marks.IDs) > 0 {
			x.marked = make(map[string]bool, len(marks.IDs))
		}
		for _, id := range marks.IDs {
			x.marked[id.Text] = true
		}
	}
	return nil
}

// isMarked reports whether the entries of a record may be out of date. The index may be nil.
func (x *openIndex) isMarked(id []byte) bool {
	return x != nil && x.marked != nil && x.marked[string(id)]
}

// checkStillBuilt fails if an index was dropped, and so may have lost entries while the plan read
// them.
func (p *plan) checkStillBuilt() error {
	if !p.sawEnd || len(p.indexes) == 0 {
		return nil
	}
	if table.DoorOf(p.r).Notes() != nil { // its reads are of one moment
		return nil
	}
	numbers, err := p.readIndexNumbers()
	if err != nil {
		return err
	}
	for i, x := range p.indexes {
		if numbers[i] != x.number {
			return x.NotBuiltError()
		}
	}
	return nil
}

// readIndexNumbers returns the number that each index of the plan has now.
func (p *plan) readIndexNumbers() ([]int, error) {
	numbers := make([]int, len(p.indexes))
	if p.table.Keys.Partitioned {
		p.schemas = nil // so that they are read again
		for i, x := range p.indexes {
			number, _, err := p.readState(x)
			if err != nil {
				return nil, err
			}
			numbers[i] = number
		}
		return numbers, nil
	}
	keys := make([][]byte, len(p.indexes))
	for i, x := range p.indexes {
		keys[i] = p.table.Keys.Built(x.Name)
	}
	items, err := p.r.GetMany(keys)
	if err != nil {
		return nil, err
	}
	for i, it := range items {
		numbers[i], _ = strconv.Atoi(string(it.Value)) // 0 if the index is not built
	}
	return numbers, nil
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
