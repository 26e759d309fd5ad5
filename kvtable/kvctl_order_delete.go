package kvtable

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/table/format"
)

// This file deletes a record for kvctl, and says beforehand what that would take.

// maxPreviewed is how many records a preview keeps in memory. It then stops counting.
const maxPreviewed = 100_000

var errCapped = errors.New("kvtable: the cascade has too many records for a preview")

// delete goes by DeleteAll, which takes a cascade of any size, and also removes the counters of sums
// that still name the record.
func (o *recordOrder) delete(ctx context.Context) format.Answer {
	// No part sorts before false, so this leaves out the longer IDs that begin like this one.
	_, err := o.table.deleteByIDs(ctx, o.n, coreQuery{Prefix: o.id, Until: newKey(false), AnyType: true})
	if err == nil {
		o.log()
		return format.Answer{}
	}
	a := refusingAnswer(err)
	a.Partly = errors.Is(err, kverr.ErrAfterSteps) || errors.Is(err, kv.ErrUnconfirmed)
	return a
}

// preview walks a cascade outside a transaction, because it may be too large for one. So it can be
// outdated, and the deletion tests each reference again.
type preview struct {
	n                 *kv.Node
	deleted, detached map[recordID]bool
	room              int // for more of those
	// levels has the deleted records, in the order in which they were found.
	levels []previewLevel
}

// previewLevel has records that one reference has led to.
type previewLevel struct {
	table *table
	ids   []coreKey
	links []*link // to the table
}

func (o *recordOrder) preview(ctx context.Context) format.Answer {
	return o.table.previewDeletion(ctx, o.n, o.id, maxPreviewed)
}

func (t *table) previewDeletion(
	ctx context.Context, n *kv.Node, id coreKey, limit int,
) format.Answer {
	p := &preview{n: n, room: limit - 1, levels: []previewLevel{{table: t, ids: []coreKey{id}}},
		deleted: map[recordID]bool{{t.name, id.text}: true}, detached: map[recordID]bool{}}
	err := p.followCascades(ctx)
	if err == nil {
		err = p.findOthers(ctx)
	}
	if err != nil && !errors.Is(err, errCapped) {
		return refusingAnswer(err)
	}
	return format.Answer{Effects: p.effects(t, err != nil), Capped: err != nil}
}

func (p *preview) followCascades(ctx context.Context) error {
	for i := 0; i < len(p.levels); i++ {
		level := p.levels[i]
		if err := persist(ctx, func() error {
			r, t, id := p.n.Reader(ctx, kv.Linearizable()), level.table, level.ids[0].text
			s, err := t.readSchema(r, t.keys.Record(id))
			if err == nil {
				p.levels[i].links, err = t.linksIn(r, s, id)
			}
			return err
		}); err != nil {
			return err
		}
		for _, l := range p.levels[i].links {
			if !l.cascades() {
				continue
			}
			next := previewLevel{table: l.child}
			if err := p.eachChild(ctx, l, level.ids, func(child recordID, _ hit) error {
				next.ids = append(next.ids, coreKey{child.id})
				return p.add(p.deleted, child)
			}); err != nil {
				return err
			}
			if next.ids != nil {
				p.levels = append(p.levels, next)
			}
		}
	}
	return nil
}

// findOthers comes when the cascade is complete, because a child that goes too neither protects its
// parent nor is detached.
func (p *preview) findOthers(ctx context.Context) error {
	for _, level := range p.levels {
		for _, l := range level.links {
			if l.cascades() {
				continue
			}
			if err := p.eachChild(ctx, l, level.ids, func(child recordID, h hit) error {
				if l.detaches() {
					return p.add(p.detached, child)
				}
				parent, _ := format.ParsePlace(h.place)
				return l.refusal(coreKey{parent})
			}); err != nil {
				return err
			}
		}
	}
	return nil
}

// eachChild calls f with the children of some records, unless they are known to be deleted.
func (p *preview) eachChild(
	ctx context.Context, l *link, parents []coreKey, f func(recordID, hit) error,
) error {
	for some := range slices.Chunk(parents, stepSize) {
		if err := persist(ctx, func() error {
			for h, err := range l.walk(p.n.Reader(ctx, kv.Linearizable()), l.childrenOf(some), 0) {
				if err != nil {
					return err
				} else if child := (recordID{l.child.name, h.ID}); p.deleted[child] {
					continue
				} else if err := f(child, h); err != nil {
					return err
				}
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}

func (p *preview) add(to map[recordID]bool, rec recordID) error {
	if to[rec] {
		return nil
	} else if p.room == 0 {
		return errCapped
	}
	p.room--
	to[rec] = true
	return nil
}

// effects of a capped preview also name the tables that it may not have reached.
func (p *preview) effects(root *table, capped bool) []format.Effect {
	byTable := map[string]*format.Effect{}
	in := func(name string) *format.Effect {
		if byTable[name] == nil {
			byTable[name] = &format.Effect{Table: name}
		}
		return byTable[name]
	}
	for rec := range p.deleted {
		in(rec.table).Deleted++
	}
	for rec := range p.detached {
		in(rec.table).Detached++
	}
	if capped {
		for name := range root.cascadesInto() {
			in(name)
		}
	}
	all := []format.Effect{*in(root.name)}
	delete(byTable, root.name)
	for _, name := range slices.Sorted(maps.Keys(byTable)) {
		all = append(all, *byTable[name])
	}
	return all
}
