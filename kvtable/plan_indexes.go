package kvtable

import (
	"strconv"

	"github.com/hessonite/kv/cluster"
)

// This file reads the state of all indexes of a plan together, before and after their entries.

// openIndex is an index as one plan uses it.
type openIndex struct {
	*index
	home    string // the beginning of a place that the plan reads, which leads to its partition
	number  int
	marked  map[string]bool // the IDs of the records whose entries may be out of date
	entries int             // that were read
}

type schemaCopy struct {
	shard cluster.Shard
	schema
}

func (p *plan) use(x *index, home string) *openIndex {
	for _, open := range p.indexes {
		if open.index == x {
			return open
		}
	}
	p.indexes = append(p.indexes, &openIndex{index: x, home: home})
	return p.indexes[len(p.indexes)-1]
}

// schemaAt returns the copy of the schema in the partition of a place. It reads each copy once.
func (p *plan) schemaAt(home string) (schema, error) {
	beside := []byte(p.table.keys.Records() + home)
	shard := cluster.KeySlot(beside).Shard()
	for _, known := range p.schemas {
		if known.shard == shard {
			return known.schema, nil
		}
	}
	s, err := p.table.readSchema(p.r, beside)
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
	stored, err := x.builtIn(s)
	return stored.Number, s.MayHaveMarks(stored), err
}

// openIndexes reads the numbers and the marks. No record is missed if marks change later: a mark
// goes only after its record has entries, and marking deletes none.
func (p *plan) openIndexes() (err error) {
	var flagged []*index
	for _, x := range p.indexes {
		mayHaveMarks := true
		if p.table.keys.Partitioned {
			if x.number, mayHaveMarks, err = p.state(x); err != nil {
				return err
			}
		}
		if mayHaveMarks {
			flagged = append(flagged, x.index)
		}
	}
	lists, err := listMarks(p.r, len(flagged) > 1 || p.isNarrowed(), flagged...)
	if err != nil {
		return err
	}
	for i, marks := range lists {
		x := p.use(flagged[i], "")
		if x.number, err = x.numberAmong(marks, x.number); err != nil {
			return err
		} else if len(marks.ids) > 0 {
			x.marked = make(map[string]bool, len(marks.ids))
		}
		for _, id := range marks.ids {
			x.marked[id.text] = true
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
	if !p.sawEnd || len(p.indexes) == 0 || doorOf(p.r).Notes() != nil { // reads of one moment
		return nil
	}
	numbers := make([]int, len(p.indexes))
	if p.table.keys.Partitioned {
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
			keys[i] = p.table.keys.Built(x.name)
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
			return x.notBuilt()
		}
	}
	return nil
}

// baseOf returns the prefix of an index's entries. For nil, it is that of the records.
func (p *plan) baseOf(x *openIndex) string {
	if x == nil {
		return p.table.keys.Records()
	}
	return p.table.keys.Entries(x.name)
}

// noteEntries counts keys that were read under baseOf.
func (p *plan) noteEntries(x *openIndex, count int) {
	if x == nil {
		p.reads.Entries += count
	} else {
		x.entries += count
	}
}
