package kvtable

import (
	"context"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"

	"github.com/hessonite/kv"
)

// This file says which records belong to the cascade of a DeleteAll, without holding a list of them.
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
}

func newRoots(t *table, from source, matches matchFunc, whole span) *roots {
	r := &roots{table: t, from: from, matches: matches, whole: whole,
		tables: t.cascadesInto(), upward: map[string][]*reference{}}
	r.tables[t.name] = t
	for _, parent := range r.tables {
		for _, ref := range parent.referrers {
			if ref.on == Cascade {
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
			if ref.on == Cascade && found[ref.table.name] == nil {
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
	doomed   map[recordID]bool
	children map[recordID][]recordID // of each parent that it has met
}

// generation has records of one table.
type generation struct {
	table   *table
	records []*record
}

// doomed tells which of some records are doomed. The transaction has then read the way from each of
// those to a root, so it conflicts with a write that would save one.
func (r *roots) doomed(tx *kv.Tx, t *table, records []*record) (map[recordID]bool, error) {
	a := ancestry{roots: r, tx: tx, doomed: make(map[recordID]bool, len(records)),
		children: map[recordID][]recordID{}}
	isOpen := func(rec *record) bool { return !a.doomed[recordID{t.name, rec.ID}] }
	level := []generation{{t, records}}
	for depth := 0; len(level) > 0 && slices.ContainsFunc(records, isOpen); depth++ {
		if depth > maxLevels {
			return nil, errTooDeep
		}
		var next []generation
		for _, g := range level {
			parents, err := a.climb(g)
			if err != nil {
				return nil, err
			}
			next = append(next, parents...)
		}
		level = next
	}
	return a.doomed, nil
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
		var unread []Key
		for _, rec := range g.records {
			unread = a.relate(unread, ref, s, rec)
		}
		records, err := ref.to.readExisting(a.tx, unread)
		if err != nil {
			return nil, err
		} else if len(records) > 0 {
			parents = append(parents, generation{ref.to, records})
		}
	}
	return parents, nil
}

// relate notes a record as the child of its parent, and appends the parent's ID if that is new.
func (a *ancestry) relate(unread []Key, ref *reference, s schema, rec *record) []Key {
	child := recordID{ref.table.name, rec.ID}
	if a.doomed[child] {
		return unread
	}
	for _, id := range ref.parentsOf(s, rec) {
		parent := recordID{ref.to.name, id}
		if a.doomed[parent] {
			a.mark(child)
			continue
		}
		siblings := a.children[parent]
		if siblings == nil {
			unread = append(unread, Key{id})
		}
		a.children[parent] = append(siblings, child)
	}
	return unread
}

func (a *ancestry) mark(rec recordID) {
	if a.doomed[rec] {
		return
	}
	a.doomed[rec] = true
	for _, child := range a.children[rec] {
		a.mark(child)
	}
}

// vetting walks down from some roots without deleting, and fails if a record that is not doomed
// protects one that is. So a record that may not go does not lose its children.
type vetting struct {
	*roots
	n     *kv.Node
	links map[string][]*link // to each of the tables
	// guarded has the tables that are worth the walk: a Restrict leads to them, or to their cascade.
	guarded map[string]bool
	// seen has hashes of the IDs that it has passed, only for the tables that are part of a cycle.
	// Records with one hash merely miss this early test.
	seen map[string]map[uint64]bool
	seed maphash.Seed
}

// vet makes the roots in a span the vetted ones, if nothing protects their cascade.
func (r *roots) vet(ctx context.Context, n *kv.Node, links map[string][]*link, in span) error {
	trial := *r
	trial.vetted = &in
	v := vetting{roots: &trial, n: n, links: links, guarded: map[string]bool{},
		seen: map[string]map[uint64]bool{}, seed: maphash.MakeSeed()}
	isRestricted := func(name string) bool { return slices.ContainsFunc(links[name], (*link).restricts) }
	for name, t := range r.tables {
		below := t.cascadesInto()
		v.guarded[name] = isRestricted(name) ||
			slices.ContainsFunc(slices.Collect(maps.Keys(below)), isRestricted)
		if below[name] != nil {
			v.seen[name] = map[uint64]bool{}
		}
	}
	if err := v.descend(ctx, r.table, r.from, in); err != nil {
		return err
	}
	r.vetted = &in
	return nil
}

// descend tests the records of a table that a span lists, and their cascade.
func (v *vetting) descend(ctx context.Context, t *table, from walkable, in span) error {
	if !v.guarded[t.name] {
		return nil
	}
	return eachListed(ctx, v.n, from, in, func(ids []Key) (err error) {
		if ids = v.unseen(t, ids); len(ids) == 0 {
			return nil
		}
		for _, l := range v.links[t.name] {
			if l.cascades() {
				err = v.descend(ctx, l.child, l, l.childrenOf(ids))
			} else if l.restricts() {
				err = eachListed(ctx, v.n, l, l.childrenOf(ids), func(children []Key) error {
					return transact(ctx, v.n,
						func(tx *kv.Tx) error { return v.refuseOutsiders(tx, l, ids, children) })
				})
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func (v *vetting) unseen(t *table, ids []Key) []Key {
	seen := v.seen[t.name]
	if seen == nil {
		return ids
	}
	var fresh []Key
	for _, id := range ids {
		if hash := maphash.String(v.seed, id.text); !seen[hash] {
			seen[hash] = true
			fresh = append(fresh, id)
		}
	}
	return fresh
}

// refuseOutsiders fails if one of some children is not doomed, while one of the parents that it
// refers to is. The lists may be outdated, so it reads both again.
func (v *vetting) refuseOutsiders(tx *kv.Tx, l *link, parentIDs, childIDs []Key) error {
	outsiders, err := l.child.readExisting(tx, childIDs)
	if err != nil {
		return err
	}
	if t := v.tables[l.child.name]; t != nil {
		doomed, err := v.doomed(tx, t, outsiders)
		if err != nil {
			return err
		}
		outsiders = slices.DeleteFunc(outsiders,
			func(rec *record) bool { return doomed[recordID{t.name, rec.ID}] })
	}
	if len(outsiders) == 0 {
		return nil
	}
	s, err := l.child.readSchema(tx, l.child.keys.Record(outsiders[0].ID))
	if err != nil {
		return err
	}
	protected := map[Key]bool{}
	for _, rec := range outsiders {
		for _, id := range l.parentsOf(s, rec) {
			protected[Key{id}] = true
		}
	}
	parents, err := l.parent.readExisting(tx,
		slices.DeleteFunc(slices.Clone(parentIDs), func(id Key) bool { return !protected[id] }))
	if err != nil {
		return err
	}
	doomed, err := v.doomed(tx, l.parent, parents)
	for _, parent := range parents {
		if doomed[recordID{l.parent.name, parent.ID}] {
			return l.refusal(Key{parent.ID})
		}
	}
	return err
}

// eachListed calls f with the IDs that a span lists, some at a time. An ID may be outdated.
func eachListed(
	ctx context.Context, n *kv.Node, from walkable, left span, f func([]Key) error,
) error {
	for {
		ids, places, err := nextHits(ctx, n, from, left, stepSize)
		if err == nil && len(ids) > 0 {
			err = f(ids)
		}
		if err != nil || len(ids) < stepSize {
			return err
		}
		left = left.after(places[len(places)-1])
	}
}
