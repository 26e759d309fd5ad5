package cascade

import (
	"context"
	"math"
	"slices"

	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
)

// This file lets DeleteAll delete a ring of records that no transaction can hold, such as a long
// doubly linked list. No order of steps avoids that some of them refer to deleted ones meanwhile.
//
// So the deletion opens its rings: along references that lead in a circle, a step leaves the
// children that stay doomed without it. Each record that is left has its way to a root, and a root
// goes only with all records that have no other. So this call or the next deletes them all.

// isInLongRing reports whether the deep cascade of a failed step has led back to a record above it.
// The walk would find that out too, but only after a failed step for each record of the ring.
func (d *deletion) isInLongRing(g *target, a attempt) bool {
	if d.roots.rings != nil || a.cascade == nil || a.cascade.levels < deepCascade {
		return false
	}
	first := RecordID{g.table.Name, a.records[0].ID}
	return slices.ContainsFunc(d.above,
		func(id RecordID) bool { return id != first && a.cascade.has(id) })
}

// openRings lets the next steps leave doomed children in rings. If it returns nil, the step that
// has failed is worth another try. If the rings are open already, it returns that step's failure.
func (d *deletion) openRings(ctx context.Context, failure error) error {
	if d.roots.rings != nil {
		return failure
	}
	d.roots.rings = map[linkID]bool{}
	for _, links := range d.links {
		for _, l := range links {
			if d.isCircular(l) {
				d.roots.rings[linkID{l.Child.Name, l.Name}] = true
			}
		}
	}
	clear(d.drained)
	d.passedOver = 0
	if d.roots.upward[d.roots.table.Name] == nil || d.limit != math.MaxInt {
		return nil
	}
	// The ring may consist of roots, and a step leaves only those that are vetted.
	err := d.roots.vet(ctx, d.n, d.links, d.roots.whole)
	if table.IsProtected(err) {
		return nil // the deletion stops when it gets to that record
	}
	return err
}

// isCircular reports whether a reference and others can form a ring.
func (d *deletion) isCircular(l *table.Link) bool {
	return !l.Detaches() && d.mayGoBefore(l.Parent.Name, l.Child.Name, map[string]bool{})
}

// mayGoBefore reports whether the records of one table may have to go before those of another,
// because they refer to them, directly or through others.
func (d *deletion) mayGoBefore(child, parent string, seen map[string]bool) bool {
	if child == parent {
		return true
	}
	if seen[parent] {
		return false
	}
	seen[parent] = true
	return slices.ContainsFunc(d.links[parent], func(l *table.Link) bool {
		return !l.Detaches() && d.mayGoBefore(child, l.Child.Name, seen)
	})
}

// drainAgain goes through the roots once more if they were drained while rings were open, because a
// step may have left one that was written behind the walk.
func (d *deletion) drainAgain(ctx context.Context, g *target) error {
	if !g.isRoots || d.roots.rings == nil {
		return nil
	}
	d.roots.rings = nil
	d.roots.vetted = nil
	return d.drain(ctx, d.rootTarget())
}

// followInRing is follow, but takes only the children that nothing else would doom.
func (c *cascade) followInRing(l *table.Link, found children) error {
	t := l.Child
	want := c.roomFor(t) + 1
	var outsiders []*format.Record
	for h, err := range found(want) {
		if err != nil {
			return err
		}
		if c.has(RecordID{t.Name, h.ID}) {
			continue
		}
		if len(outsiders) == want {
			return c.tooLarge()
		}
		s, err := t.ReadSchema(c.tx, t.Keys.Record(h.ID))
		if err != nil {
			return err
		}
		outsiders = append(outsiders, t.Slim(s, h.Record))
	}
	a := c.roots.newAncestry(c.tx)
	a.avoids = func(id RecordID) bool { return c.has(id) || c.deadEnds[id] }
	if err := a.search(t, outsiders); err != nil {
		return err
	}
	dependents := slices.DeleteFunc(outsiders,
		func(rec *format.Record) bool { return a.marked[RecordID{t.Name, rec.ID}] })
	if len(dependents) == 0 {
		return nil
	}
	// The search has gone to its end. The next one need not walk the rest of the ring again.
	if c.deadEnds == nil {
		c.deadEnds = map[RecordID]bool{}
	}
	for id := range a.children {
		c.deadEnds[id] = !a.marked[id]
	}
	for _, rec := range dependents {
		if err := c.add(t, rec); err != nil {
			return err
		}
	}
	return nil
}
