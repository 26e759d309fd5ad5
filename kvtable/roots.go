package kvtable

import (
	"fmt"
	"slices"

	"github.com/hessonite/kv"
)

// This file says which records belong to the cascade of a DeleteAll, without a list of them.
// The records that its query selects are the roots. A record is doomed if it is a root, or if its
// Cascade references lead to one.

// maxLevels is how many references a step follows from a record towards a root.
const maxLevels = 1000

var errTooDeep = fmt.Errorf("%w: a cascade has over %d levels; delete its lower records first",
	kv.ErrTooLarge, maxLevels)

// matchFunc reports whether a span selects a record.
type matchFunc func(schema, span, *record) bool

type roots struct {
	table   *table
	from    source
	matches matchFunc
	whole   span // of the query
	// vetted is the part of it whose cascade nothing protects, as far as that was tested. Only these
	// roots doom other records.
	vetted *span

	tables map[string]*table       // in which the deletion may delete
	upward map[string][]*reference // their Cascade references to each other, by the child's name

	// rings has the references that lead in a circle, once a ring has been too large for one step.
	// A step then leaves the children by these that a later step will delete.
	rings map[linkID]bool
}

// linkID names a reference by the table of its children.
type linkID struct{ table, name string }

// opens reports whether a step may leave doomed children by a link. r may be nil.
func (r *roots) opens(l *link) bool { return r != nil && r.rings[linkID{l.child.name, l.name}] }

func newRoots(t *table, from source, matches matchFunc, whole span) *roots {
	r := &roots{table: t, from: from, matches: matches, whole: whole,
		tables: t.cascadesInto(), upward: map[string][]*reference{}}
	r.tables[t.name] = t
	for _, parent := range r.tables {
		for _, ref := range parent.referrers {
			if ref.cascades {
				r.upward[ref.table.name] = append(r.upward[ref.table.name], ref)
			}
		}
	}
	return r
}

// cascadesInto returns, by their names, the tables that refer to this one with Cascade, directly or
// through others. That includes this one only if it is part of a cycle.
func (t *table) cascadesInto() map[string]*table {
	found := map[string]*table{}
	for queue := []*table{t}; len(queue) > 0; queue = queue[1:] {
		for _, ref := range queue[0].referrers {
			if ref.cascades && found[ref.table.name] == nil {
				found[ref.table.name] = ref.table
				queue = append(queue, ref.table)
			}
		}
	}
	return found
}

// mayDeleteIn returns the table with a name if it may have doomed records, or nil. r may be nil.
func (r *roots) mayDeleteIn(name string) *table {
	if r == nil || r.vetted == nil {
		return nil
	}
	return r.tables[name]
}

// ancestry finds the doomed among some records. It reads their parents, level by level.
type ancestry struct {
	*roots
	tx       *kv.Tx
	marked   map[recordID]bool       // those that are known to be doomed
	children map[recordID][]recordID // of each parent that it has met
	// avoids tells the records through which no way may lead. It may be nil.
	avoids func(recordID) bool
}

// generation has records of one table.
type generation struct {
	table   *table
	records []*record
}

// doomed tells which of some records are doomed. The transaction has then read the way from each of
// those to a root, so it conflicts with a write that would save one.
func (r *roots) doomed(tx *kv.Tx, t *table, records []*record) (map[recordID]bool, error) {
	a := r.newAncestry(tx)
	err := a.search(t, records)
	return a.marked, err
}

func (r *roots) newAncestry(tx *kv.Tx) *ancestry {
	return &ancestry{roots: r, tx: tx, marked: map[recordID]bool{},
		children: map[recordID][]recordID{}}
}

// search climbs from some records until all of them are marked, or no parent is left.
func (a *ancestry) search(t *table, records []*record) error {
	isOpen := func(rec *record) bool { return !a.marked[recordID{t.name, rec.ID}] }
	level := []generation{{t, records}}
	for depth := 0; len(level) > 0 && slices.ContainsFunc(records, isOpen); depth++ {
		if depth > maxLevels {
			return errTooDeep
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
	s, err := t.readSchema(a.tx, t.keys.Record(g.records[0].ID))
	if err != nil {
		return nil, err
	}
	for _, rec := range g.records {
		if t.name == a.table.name && a.matches(s, *a.vetted, rec) {
			a.mark(recordID{t.name, rec.ID})
		}
	}
	for _, ref := range a.upward[t.name] {
		var unread []coreKey
		for _, rec := range g.records {
			unread = a.relate(unread, ref, s, rec)
		}
		records, err := ref.to.readSlim(a.tx, unread)
		if err != nil {
			return nil, err
		} else if len(records) > 0 {
			parents = append(parents, generation{ref.to, records})
		}
	}
	return parents, nil
}

// relate notes a record as the child of its parent, and appends the parent's ID if that is new.
func (a *ancestry) relate(unread []coreKey, ref *reference, s schema, rec *record) []coreKey {
	child := recordID{ref.table.name, rec.ID}
	if a.marked[child] {
		return unread
	}
	for _, id := range ref.parentsOf(s, rec) {
		parent := recordID{ref.to.name, id}
		if a.avoids != nil && a.avoids(parent) {
			continue
		}
		if a.marked[parent] {
			a.mark(child)
			continue
		}
		siblings := a.children[parent]
		if siblings == nil {
			unread = append(unread, coreKey{id})
		}
		a.children[parent] = append(siblings, child)
	}
	return unread
}

func (a *ancestry) mark(rec recordID) {
	if a.marked[rec] {
		return
	}
	a.marked[rec] = true
	for _, child := range a.children[rec] {
		a.mark(child)
	}
}
