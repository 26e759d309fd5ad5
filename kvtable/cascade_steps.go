package kvtable

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/hessonite/kv"
)

// This file lets DeleteAll delete a cascade that is beyond one transaction.

// idleRounds is how often DeleteAll tries to clear the way for a step, without deleting anything,
// before it gives up.
const idleRounds = 3

// matchFunc reports whether a span selects a record.
type matchFunc func(schema, span, *record) bool

// run deletes the records that a span selects, up to a limit. Each step takes its cascade along. If
// one cannot, the cascade is cleared first, and the step is tried again. So a record goes only in
// a transaction that leaves no child of it.
func (d *deletion) run(
	ctx context.Context, t *table, from source, in span, matches matchFunc, limit int,
) (deleted int, _ error) {
	g := &target{table: t, from: from, left: in}
	g.pick = func(_ *kv.Tx, s schema, records []*record) ([]*record, error) {
		return slices.DeleteFunc(records, func(rec *record) bool { return !matches(s, in, rec) }), nil
	}
	tables := t.reachedByCascade()
	for idle := 0; ; {
		before := d.progress.count
		count, err := d.drain(ctx, g, limit-deleted)
		deleted += count
		if g.stuckAt == "" || len(tables) == 1 || idle == idleRounds {
			return deleted, err
		}
		c := clearing{deletion: d, root: t, from: from, matches: matches, tables: tables,
			in: g.left.upTo(g.stuckAt)}
		err = c.checkRestricts(ctx)
		if errors.Is(err, ErrReferenced) && limit == math.MaxInt {
			c.in = g.left // the child may be in the cascade of a later record
			err = c.checkRestricts(ctx)
		}
		if err == nil {
			err = c.deleteChildren(ctx)
		}
		if err != nil {
			return deleted, err
		}
		idle++
		if d.progress.count > before {
			idle = 0
		}
	}
}

// reachedByCascade returns the tables in which a deletion from this one may delete. Each stands
// before those that it refers to, so this one is the last.
func (t *table) reachedByCascade() []*table {
	reached := []*table{t}
	for _, child := range slices.Backward(t.withDependents(nil)) {
		if len(child.cascadesFrom(reached)) > 0 {
			reached = append(reached, child)
		}
	}
	slices.Reverse(reached)
	return reached
}

// cascadesFrom returns the table's references with Cascade to one of some tables.
func (t *table) cascadesFrom(parents []*table) []*reference {
	return slices.DeleteFunc(slices.Clone(t.refers), func(ref *reference) bool {
		return ref.on != Cascade || !slices.Contains(parents, ref.to)
	})
}

// clearing deletes the cascade of the records in a span, but not those records. It holds no list of
// the cascade. It finds candidates from the top down, and each step proves from the bottom up that
// its records still belong to the cascade. Such records are doomed.
type clearing struct {
	*deletion
	root    *table
	from    source
	in      span
	matches matchFunc
	tables  []*table // see reachedByCascade
}

// checkRestricts fails if a record outside the cascade refers to one within. It comes first, so
// that a record which may not go does not lose its children.
func (c *clearing) checkRestricts(ctx context.Context) error {
	for _, t := range slices.Backward(c.tables) {
		for _, ref := range t.referrers {
			if ref.on != Restrict {
				continue
			}
			pick := func(tx *kv.Tx, s schema, children []*record) ([]*record, error) {
				return nil, c.refuseOutsiders(tx, ref, s, children)
			}
			if err := c.eachCandidate(ctx, t, func(parents []Key) error {
				_, err := c.drain(ctx, ref.target(parents, pick), math.MaxInt)
				return err
			}); err != nil {
				return err
			}
		}
	}
	return nil
}

func (ref *reference) target(
	parents []Key, pick func(*kv.Tx, schema, []*record) ([]*record, error),
) *target {
	return &target{table: ref.table, from: ref.index, left: ref.childrenOf(parents), pick: pick}
}

func (c *clearing) refuseOutsiders(tx *kv.Tx, ref *reference, s schema, children []*record) error {
	doomed, err := c.doomed(tx, ref.table, children)
	if err != nil {
		return err
	}
	outsiders := slices.DeleteFunc(children, func(rec *record) bool { return doomed[rec.ID] })
	ids, doomed, err := c.doomedParents(tx, ref, s, outsiders)
	for _, id := range ids {
		if doomed[id.text] {
			return ref.refusal(id)
		}
	}
	return err
}

// deleteChildren goes through the tables once. It leaves to the next round what writers add
// meanwhile, and ends early if that holds up a step.
func (c *clearing) deleteChildren(ctx context.Context) error {
	for _, t := range c.tables {
		pick := func(tx *kv.Tx, _ schema, records []*record) ([]*record, error) {
			doomed, err := c.doomed(tx, t, records)
			return slices.DeleteFunc(records, func(rec *record) bool { return !doomed[rec.ID] }), err
		}
		for _, ref := range t.cascadesFrom(c.tables) {
			var stuck bool
			err := c.eachCandidate(ctx, ref.to, func(parents []Key) error {
				g := ref.target(parents, pick)
				_, err := c.drain(ctx, g, math.MaxInt)
				stuck = g.stuckAt != ""
				return err
			})
			if stuck {
				return nil
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}

// eachCandidate calls f with the IDs of the doomed records of a table, some at a time. An ID may
// come twice, or be outdated.
func (c *clearing) eachCandidate(ctx context.Context, t *table, f func([]Key) error) error {
	if t == c.root {
		return c.eachListed(ctx, c.from, c.in, f)
	}
	for _, ref := range t.cascadesFrom(c.tables) {
		if err := c.eachCandidate(ctx, ref.to, func(parents []Key) error {
			return c.eachListed(ctx, ref.index, ref.childrenOf(parents), f)
		}); err != nil {
			return err
		}
	}
	return nil
}

func (c *clearing) eachListed(
	ctx context.Context, from source, left span, f func([]Key) error,
) error {
	for {
		ids, places, err := nextHits(ctx, c.n, from, left, stepSize)
		if err == nil && len(ids) > 0 {
			err = f(ids)
		}
		if err != nil || len(ids) < stepSize {
			return err
		}
		left = left.after(places[len(places)-1])
	}
}

// doomed returns, by their IDs, which of some records are doomed.
func (c *clearing) doomed(tx *kv.Tx, t *table, records []*record) (map[string]bool, error) {
	if len(records) == 0 {
		return nil, nil
	}
	s, err := t.readSchema(tx, t.keys.Record(records[0].ID))
	if err != nil {
		return nil, err
	}
	doomed := make(map[string]bool, len(records))
	for _, rec := range records {
		doomed[rec.ID] = t == c.root && c.matches(s, c.in, rec)
	}
	for _, ref := range t.cascadesFrom(c.tables) {
		ids, parents, err := c.doomedParents(tx, ref, s, records)
		if err != nil {
			return nil, err
		}
		for i, rec := range records {
			doomed[rec.ID] = doomed[rec.ID] || parents[ids[i].text]
		}
	}
	return doomed, nil
}

// doomedParents returns the ID to which each record refers, and which of these are doomed.
func (c *clearing) doomedParents(
	tx *kv.Tx, ref *reference, s schema, children []*record,
) (ids []Key, doomed map[string]bool, err error) {
	ids, parents, err := ref.parentsOf(tx, s, children)
	if err == nil {
		doomed, err = c.doomed(tx, ref.to, parents)
	}
	return ids, doomed, err
}
