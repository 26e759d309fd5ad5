package cascade

import (
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
)

// This file says which records belong to the cascade of a DeleteAll, without a list of them.
// The records that its query selects are the roots. A record is doomed if it is a root, or if its
// Cascade references lead to one.

// maxLevels is how many references a step follows from a record towards a root.
const maxLevels = 1000

// ErrTooDeep means that a record is more than maxLevels references away from its root.
var ErrTooDeep = fmt.Errorf("%w: a cascade has over %d levels; delete its lower records first",
	kv.ErrTooLarge, maxLevels)

// matchFunc reports whether a span selects a record.
type matchFunc func(format.Schema, table.Span, *format.Record) bool

// roots describes the records that a DeleteAll selects, and the tables that their cascade reaches.
type roots struct {
	table   *table.Table
	from    table.Source
	matches matchFunc
	whole   table.Span // of the query
	// vetted is the part of it whose cascade nothing protects, as far as that was tested. Only
	// these roots doom other records.
	vetted *table.Span

	tables map[string]*table.Table // in which the deletion may delete
	// upward has their Cascade references to each other, by the name of the child's table.
	upward map[string][]*table.Reference

	// rings has the references that lead in a circle, once a ring has been too large for one step.
	// A step then leaves the children by these that a later step will delete.
	rings map[linkID]bool
}

// linkID names a reference by the table of its children.
type linkID struct{ table, name string }

// isOpenRing reports whether a step may leave doomed children by a link. r may be nil.
func (r *roots) isOpenRing(l *table.Link) bool {
	return r != nil && r.rings[linkID{l.Child.Name, l.Name}]
}

func newRoots(t *table.Table, from table.Source, matches matchFunc, whole table.Span) *roots {
	r := &roots{table: t, from: from, matches: matches, whole: whole,
		tables: CascadesInto(t), upward: map[string][]*table.Reference{}}
	r.tables[t.Name] = t
	for _, parent := range r.tables {
		for _, ref := range parent.Referrers {
			if ref.Cascades {
				r.upward[ref.Table.Name] = append(r.upward[ref.Table.Name], ref)
			}
		}
	}
	return r
}

// CascadesInto returns, by their names, the tables that refer to this one with Cascade, directly or
// through others. That includes this one only if it is part of a cycle.
func CascadesInto(t *table.Table) map[string]*table.Table {
	found := map[string]*table.Table{}
	for queue := []*table.Table{t}; len(queue) > 0; queue = queue[1:] {
		for _, ref := range queue[0].Referrers {
			if ref.Cascades && found[ref.Table.Name] == nil {
				found[ref.Table.Name] = ref.Table
				queue = append(queue, ref.Table)
			}
		}
	}
	return found
}

// mayDeleteIn returns the table with a name if it may have doomed records, or nil. r may be nil.
func (r *roots) mayDeleteIn(name string) *table.Table {
	if r == nil || r.vetted == nil {
		return nil
	}
	return r.tables[name]
}

// ancestry finds the doomed among some records. It reads their parents, level by level.
type ancestry struct {
	*roots
	tx       *kv.Tx
	marked   map[RecordID]bool       // those that are known to be doomed
	children map[RecordID][]RecordID // of each parent that it has met
	// avoids tells the records through which no way may lead. It may be nil.
	avoids func(RecordID) bool
}

// generation has records of one table.
type generation struct {
	table   *table.Table
	records []*format.Record
}

// doomed tells which of some records are doomed. The transaction has then read the way from each of
// those to a root, so it conflicts with a write that would save one.
func (r *roots) doomed(
	tx *kv.Tx, t *table.Table, records []*format.Record,
) (map[RecordID]bool, error) {
	a := r.newAncestry(tx)
	err := a.search(t, records)
	return a.marked, err
}

func (r *roots) newAncestry(tx *kv.Tx) *ancestry {
	return &ancestry{roots: r, tx: tx, marked: map[RecordID]bool{},
		children: map[RecordID][]RecordID{}}
}

// search climbs from some records until all of them are marked, or no parent is left.
func (a *ancestry) search(t *table.Table, records []*format.Record) error {
	isOpen := func(rec *format.Record) bool { return !a.marked[RecordID{t.Name, rec.ID}] }
	level := []generation{{t, records}}
	for depth := 0; len(level) > 0 && slices.ContainsFunc(records, isOpen); depth++ {
		if depth > maxLevels {
			return ErrTooDeep
		}
		var next []generation
		for _, g := range level {
			parents, err := a.climb(g)
			if err != nil {
				return err
			}
			next = append(next, parents...)
		}
		level = next
	}
	return nil
}

// climb marks the roots among some records, and returns the parents of the others that are new.
func (a *ancestry) climb(g generation) (parents []generation, _ error) {
	if len(g.records) == 0 {
		return nil, nil
	}
	t := g.table
	s, err := t.ReadSchema(a.tx, t.Keys.Record(g.records[0].ID))
	if err != nil {
		return nil, err
	}
	for _, rec := range g.records {
		if t.Name == a.table.Name && a.matches(s, *a.vetted, rec) {
			a.mark(RecordID{t.Name, rec.ID})
		}
	}
	for _, ref := range a.upward[t.Name] {
		var unread []table.Key
		for _, rec := range g.records {
			unread = a.noteParents(unread, ref, s, rec)
		}
		records, err := ref.To.ReadSlim(a.tx, unread)
		if err != nil {
			return nil, err
		}
		if len(records) > 0 {
			parents = append(parents, generation{ref.To, records})
		}
	}
	return parents, nil
}

// noteParents notes a record as the child of its parents, and appends the IDs of the new ones.
func (a *ancestry) noteParents(
	unread []table.Key, ref *table.Reference, s format.Schema, rec *format.Record,
) []table.Key {
	child := RecordID{ref.Table.Name, rec.ID}
	if a.marked[child] {
		return unread
	}
	for _, id := range ref.ParentsOf(s, rec) {
		parent := RecordID{ref.To.Name, id}
		if a.avoids != nil && a.avoids(parent) {
			continue
		}
		if a.marked[parent] {
			a.mark(child)
			continue
		}
		siblings := a.children[parent]
		if siblings == nil {
			unread = append(unread, table.Key{Text: id})
		}
		a.children[parent] = append(siblings, child)
	}
	return unread
}

// mark notes a record as doomed, with all its known descendants.
func (a *ancestry) mark(rec RecordID) {
	if a.marked[rec] {
		return
	}
	a.marked[rec] = true
	for _, child := range a.children[rec] {
		a.mark(child)
	}
}
