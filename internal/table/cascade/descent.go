package cascade

import (
	"context"
	"math"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file lets DeleteAll delete a record whose cascade is beyond one transaction. It walks down
// depth first: it drains the record's children in steps of their own, and then tries the record
// again. Each of those steps proves anew that its records are doomed, so the walk itself may be
// outdated, and needs no transaction.

// deepCascade is from how many levels on a cascade that is too large counts as a chain. The walk
// then jumps to its end, since going down by one level would read the same chain again for each.
const deepCascade = 16

// descent is what a deletion knows of the records that were too large.
type descent struct {
	links map[string][]*table.Link // to each table, as they were when the roots were vetted
	// drained has the records whose children the walk has turned to. It does so once for each,
	// which ends it in a ring. It forgets them when it goes through the root again.
	drained map[RecordID]bool
	// above has the records whose children are being drained, the innermost last.
	above []RecordID
	// progressed says that a step has changed something since then.
	progressed bool
	// passedOver counts the records that it has given up on since a step has changed something.
	passedOver int
}

// handleFailedStep deals with a step that has failed because of references. If it returns nil, the
// target is worth another try.
func (d *deletion) handleFailedStep(ctx context.Context, g *target, a attempt) error {
	vetted := d.roots.vetted
	needsVetting := g.isRoots && (vetted == nil || !vetted.Has(a.last))
	if needsVetting {
		if err := d.vet(ctx, g, a); err != nil {
			return err
		}
		if table.IsProtected(a.err) {
			return nil // the children that have held up the step are doomed themselves
		}
	}
	if table.IsProtected(a.err) {
		return a.err
	}
	if d.isInLongRing(g, a) {
		return d.openRings(ctx, a.err)
	}
	candidates := append(d.endsOfChains(a.cascade), member{g.table, a.records[0].ID})
	for _, m := range candidates {
		if id := (RecordID{m.table.Name, m.id}); !d.drained[id] {
			d.drained[id] = true
			return d.drainChildren(ctx, m)
		}
	}
	if g.isRoots && d.progressed { // writers may have added children behind the walk
		clear(d.drained)
		d.progressed = false
		return nil
	}
	// The record is in a ring with one further up, and goes with that once the rest is drained.
	d.passedOver++
	if !g.isRoots && d.passedOver <= StepParents {
		g.left = g.left.After(a.last)
		return nil
	}
	return d.openRings(ctx, a.err)
}

// endsOfChains returns the last records that a deep cascade has found in the tables that can form a
// chain. c may be nil.
func (d *deletion) endsOfChains(c *cascade) (ends []member) {
	if c == nil || c.levels < deepCascade {
		return nil
	}
	for _, part := range c.parts {
		if slices.ContainsFunc(part.links, d.isCircular) {
			ends = append(ends, member{part.table, part.records[len(part.records)-1].ID})
		}
	}
	return ends
}

// noteProgress resets what the walk knows of being stuck, after a step has changed something.
func (d *deletion) noteProgress(g *target) {
	d.passedOver = 0
	d.progressed = !g.isRoots
	if g.isRoots {
		clear(d.drained)
	}
}

// vet tests the roots of a step that has failed. If a record protects their cascade, that may be in
// the cascade of a later root, so it then tests all that are left.
func (d *deletion) vet(ctx context.Context, g *target, a attempt) error {
	d.links = map[string][]*table.Link{}
	d.drained = map[RecordID]bool{}
	root := a.records[0].ID // its partition is the only one that a tenant's deletion may need
	for name, t := range d.roots.tables {
		err := steps.Persist(ctx, func() error {
			r := d.n.Reader(ctx, kv.Linearizable())
			s, err := t.ReadSchema(r, t.Keys.Record(root))
			if err != nil {
				return err
			}
			d.links[name], err = t.LinksIn(r, s, root)
			return err
		})
		if err != nil {
			return err
		}
	}
	err := d.roots.vet(ctx, d.n, d.links, g.left.UpTo(a.last))
	if table.IsProtected(err) && d.limit == math.MaxInt {
		return d.roots.vet(ctx, d.n, d.links, g.left)
	}
	return err
}

// drainChildren deletes or detaches the children of a record, in steps of their own. It detaches
// last, because the other steps may delete those children.
func (d *deletion) drainChildren(ctx context.Context, parent member) error {
	d.above = append(d.above, RecordID{parent.table.Name, parent.id})
	defer func() { d.above = d.above[:len(d.above)-1] }()
	kinds := []func(*table.Link) bool{
		(*table.Link).Cascades, (*table.Link).Restricts, (*table.Link).Detaches,
	}
	for _, which := range kinds {
		for _, l := range d.links[parent.table.Name] {
			if !which(l) {
				continue
			}
			g := &target{table: d.roots.tables[l.Child.Name], from: l,
				left: l.ChildrenOf([]table.Key{{Text: parent.id}})}
			switch {
			case l.Detaches():
				g.table = l.Child
				g.take = d.takeToDetach(l.Child, parent)
			case g.table != nil:
				g.take = d.takeDoomed(g.table)
			default:
				continue // none of them is doomed, and the parent's own step refuses them
			}
			if err := d.drain(ctx, g); err != nil {
				return err
			}
		}
	}
	return nil
}

// takeDoomed returns a function that takes the doomed records of a table.
func (d *deletion) takeDoomed(t *table.Table) takeFunc {
	return func(c *cascade, s format.Schema, records []*format.Record) error {
		doomed, err := d.roots.doomed(c.tx, t, records)
		if err != nil {
			return err
		}
		return c.begin(t, s, slices.DeleteFunc(slices.Clone(records),
			func(rec *format.Record) bool { return !doomed[RecordID{t.Name, rec.ID}] }))
	}
}

// takeToDetach returns a function that detaches records of a table from a parent, as long as that
// is doomed.
func (d *deletion) takeToDetach(t *table.Table, parent member) takeFunc {
	id := RecordID{parent.table.Name, parent.id}
	isParent := func(other RecordID) bool { return other == id }
	return func(c *cascade, _ format.Schema, children []*format.Record) error {
		parents, err := parent.table.ReadExisting(c.tx, []table.Key{{Text: parent.id}})
		if err != nil {
			return err
		}
		doomed, err := d.roots.doomed(c.tx, parent.table, parents)
		if err != nil {
			return err
		}
		if !doomed[id] {
			return nil
		}
		for _, child := range children {
			if err := c.detach(t, child, isParent); err != nil {
				return err
			}
		}
		return nil
	}
}
