package kvtable

import (
	"context"
	"hash/maphash"
	"maps"
	"slices"

	"github.com/hessonite/kv"
)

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
	isRestricted := func(name string) bool {
		return slices.ContainsFunc(links[name], (*link).restricts)
	}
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
	return eachListed(ctx, v.n, from, in, func(ids []coreKey) (err error) {
		if ids = v.unseen(t, ids); len(ids) == 0 {
			return nil
		}
		for _, l := range v.links[t.name] {
			if l.cascades() {
				err = v.descend(ctx, l.child, l, l.childrenOf(ids))
			} else if l.restricts() {
				err = eachListed(ctx, v.n, l, l.childrenOf(ids), func(children []coreKey) error {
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

func (v *vetting) unseen(t *table, ids []coreKey) []coreKey {
	seen := v.seen[t.name]
	if seen == nil {
		return ids
	}
	var fresh []coreKey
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
func (v *vetting) refuseOutsiders(tx *kv.Tx, l *link, parentIDs, childIDs []coreKey) error {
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
	protected := map[coreKey]bool{}
	for _, rec := range outsiders {
		for _, id := range l.parentsOf(s, rec) {
			protected[coreKey{id}] = true
		}
	}
	parents, err := l.parent.readExisting(tx,
		slices.DeleteFunc(slices.Clone(parentIDs), func(id coreKey) bool { return !protected[id] }))
	if err != nil {
		return err
	}
	doomed, err := v.doomed(tx, l.parent, parents)
	for _, parent := range parents {
		if doomed[recordID{l.parent.name, parent.ID}] {
			return l.refusal(coreKey{parent.ID})
		}
	}
	return err
}

// eachListed calls f with the IDs that a span lists, some at a time. An ID may be outdated.
func eachListed(
	ctx context.Context, n *kv.Node, from walkable, left span, f func([]coreKey) error,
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
