package cascade

import (
	"context"
	"hash/maphash"
	"maps"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// vetting walks down from some roots without deleting, and fails if a record that is not doomed
// protects one that is. So a record that may not go does not lose its children.
type vetting struct {
	*roots
	n     *kv.Node
	links map[string][]*table.Link // to each of the tables
	// guarded has the tables that are worth the walk: a Restrict leads to them or their cascade.
	guarded map[string]bool
	// seen has hashes of the IDs that it has passed, only for the tables that are part of a cycle.
	// Records with one hash merely miss this early test.
	seen map[string]map[uint64]bool
	seed maphash.Seed
}

// vet makes the roots in a span the vetted ones, if nothing protects their cascade.
func (r *roots) vet(
	ctx context.Context, n *kv.Node, links map[string][]*table.Link, in table.Span,
) error {
	trial := *r
	trial.vetted = &in
	v := vetting{roots: &trial, n: n, links: links, guarded: map[string]bool{},
		seen: map[string]map[uint64]bool{}, seed: maphash.MakeSeed()}
	isRestricted := func(name string) bool {
		return slices.ContainsFunc(links[name], (*table.Link).Restricts)
	}
	for name, t := range r.tables {
		below := CascadesInto(t)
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
func (v *vetting) descend(ctx context.Context, t *table.Table, from walkable, in table.Span) error {
	if !v.guarded[t.Name] {
		return nil
	}
	return eachListed(ctx, v.n, from, in, func(listed []table.Key) error {
		ids := v.unseen(t, listed)
		if len(ids) == 0 {
			return nil
		}
		for _, l := range v.links[t.Name] {
			if err := v.vetChildren(ctx, l, ids); err != nil {
				return err
			}
		}
		return nil
	})
}

// vetChildren tests the children that some records have by one link.
func (v *vetting) vetChildren(ctx context.Context, l *table.Link, parents []table.Key) error {
	if l.Cascades() {
		return v.descend(ctx, l.Child, l, l.ChildrenOf(parents))
	}
	if !l.Restricts() {
		return nil
	}
	return eachListed(ctx, v.n, l, l.ChildrenOf(parents), func(children []table.Key) error {
		return steps.Transact(ctx, v.n, func(tx *kv.Tx) error {
			return v.refuseOutsiders(tx, l, parents, children)
		})
	})
}

// unseen returns the IDs that the walk has not passed yet, and notes them as passed.
func (v *vetting) unseen(t *table.Table, ids []table.Key) []table.Key {
	seen := v.seen[t.Name]
	if seen == nil {
		return ids
	}
	var fresh []table.Key
	for _, id := range ids {
		if hash := maphash.String(v.seed, id.Text); !seen[hash] {
			seen[hash] = true
			fresh = append(fresh, id)
		}
	}
	return fresh
}

// refuseOutsiders fails if one of some children is not doomed, while one of the parents that it
// refers to is. The lists may be outdated, so it reads both again.
func (v *vetting) refuseOutsiders(tx *kv.Tx, l *table.Link, parentIDs, childIDs []table.Key) error {
	outsiders, err := l.Child.ReadExisting(tx, childIDs)
	if err != nil {
		return err
	}
	if t := v.tables[l.Child.Name]; t != nil {
		doomed, err := v.doomed(tx, t, outsiders)
		if err != nil {
			return err
		}
		outsiders = slices.DeleteFunc(outsiders,
			func(rec *format.Record) bool { return doomed[RecordID{t.Name, rec.ID}] })
	}
	if len(outsiders) == 0 {
		return nil
	}
	s, err := l.Child.ReadSchema(tx, l.Child.Keys.Record(outsiders[0].ID))
	if err != nil {
		return err
	}
	protected := map[table.Key]bool{}
	for _, rec := range outsiders {
		for _, id := range l.ParentsOf(s, rec) {
			protected[table.Key{Text: id}] = true
		}
	}
	isUnprotected := func(id table.Key) bool { return !protected[id] }
	protectedIDs := slices.DeleteFunc(slices.Clone(parentIDs), isUnprotected)
	parents, err := l.Parent.ReadExisting(tx, protectedIDs)
	if err != nil {
		return err
	}
	// A parent that the search has marked is doomed, even if the search fails later.
	doomed, err := v.doomed(tx, l.Parent, parents)
	for _, parent := range parents {
		if doomed[RecordID{l.Parent.Name, parent.ID}] {
			return l.Refusal(table.Key{Text: parent.ID})
		}
	}
	return err
}

// eachListed calls f with the IDs that a span lists, some at a time. An ID may be outdated.
func eachListed(
	ctx context.Context, n *kv.Node, from walkable, left table.Span, f func([]table.Key) error,
) error {
	for {
		ids, places, err := nextHits(ctx, n, from, left, steps.Size)
		if err != nil {
			return err
		}
		if len(ids) == 0 {
			return nil
		}
		if err := f(ids); err != nil {
			return err
		}
		if len(ids) < steps.Size {
			return nil
		}
		left = left.After(places[len(places)-1])
	}
}
