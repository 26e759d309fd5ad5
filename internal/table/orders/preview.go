package orders

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/cascade"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// maxPreviewed is how many records a preview keeps in memory. It then stops counting.
const maxPreviewed = 100_000

var errCapped = errors.New("kvtable: the cascade has too many records for a preview")

// preview walks a cascade outside a transaction, because it may be too large for one. So it can be
// outdated, and the deletion tests each reference again.
type preview struct {
	n                 *kv.Node
	deleted, detached map[cascade.RecordID]bool
	room              int // for more of those
	// levels has the deleted records, in the order in which they were found.
	levels []previewLevel
	// refusals has one for each record that a child protects.
	refusals []format.RowRefusal
	// maxRefusals is after how many of those the walk ends.
	maxRefusals int
}

// walk finds the records that the deletion would delete or detach.
func (p *preview) walk(ctx context.Context) error {
	if err := p.followCascades(ctx); err != nil {
		return err
	}
	return p.findOthers(ctx)
}

// followCascades finds the records that the deletion would delete, level by level.
func (p *preview) followCascades(ctx context.Context) error {
	for i := 0; i < len(p.levels); i++ {
		level := p.levels[i]
		err := steps.Persist(ctx, func() error {
			r := p.n.Reader(ctx, kv.Linearizable())
			t, id := level.table, level.ids[0].Text
			s, err := t.ReadSchema(r, t.Keys.Record(id))
			if err != nil {
				return err
			}
			p.levels[i].links, err = t.LinksIn(r, s, id)
			return err
		})
		if err != nil {
			return err
		}
		for _, l := range p.levels[i].links {
			if !l.Cascades() {
				continue
			}
			next := previewLevel{table: l.Child}
			visit := func(child cascade.RecordID, _ table.Hit) error {
				next.ids = append(next.ids, table.Key{Text: child.ID})
				return p.add(p.deleted, child)
			}
			if err := p.eachChild(ctx, l, level.ids, visit); err != nil {
				return err
			}
			if next.ids != nil {
				p.levels = append(p.levels, next)
			}
		}
	}
	return nil
}

// findOthers finds the children that would be detached, and those that protect their parents.
// The cascade must be complete, because a child that goes too does neither.
func (p *preview) findOthers(ctx context.Context) error {
	for _, level := range p.levels {
		for _, l := range level.links {
			if l.Cascades() {
				continue
			}
			protected := map[string]bool{}
			visit := func(child cascade.RecordID, h table.Hit) error {
				if l.Detaches() {
					return p.add(p.detached, child)
				}
				parent, _ := format.ParsePlace(h.Place)
				if !protected[parent] {
					protected[parent] = true
					p.refusals = append(p.refusals, format.RowRefusal{Row: -1,
						Why: fmt.Sprintf("%.2000v", l.Refusal(table.Key{Text: parent}))})
				}
				p.room--
				if len(p.refusals) == p.maxRefusals || p.room < 0 {
					return errCapped
				}
				return nil
			}
			if err := p.eachChild(ctx, l, level.ids, visit); err != nil {
				return err
			}
		}
	}
	return nil
}

// eachChild calls f with the children of some records, unless they are known to be deleted.
func (p *preview) eachChild(
	ctx context.Context, l *table.Link, parents []table.Key,
	f func(cascade.RecordID, table.Hit) error,
) error {
	for some := range slices.Chunk(parents, steps.Size) {
		err := steps.Persist(ctx, func() error {
			for h, err := range l.Walk(p.n.Reader(ctx, kv.Linearizable()), l.ChildrenOf(some), 0) {
				if err != nil {
					return err
				}
				child := cascade.RecordID{Table: l.Child.Name, ID: h.ID}
				if p.deleted[child] {
					continue
				}
				if err := f(child, h); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// add puts a record into one of the preview's sets. It fails with errCapped if there is no room.
func (p *preview) add(to map[cascade.RecordID]bool, rec cascade.RecordID) error {
	if to[rec] {
		return nil
	}
	if p.room == 0 {
		return errCapped
	}
	p.room--
	to[rec] = true
	return nil
}

// effects counts the records that it has found, by table. A capped preview also names the tables
// that it may not have reached.
func (p *preview) effects(root *table.Table, capped bool) []format.Effect {
	byTable := map[string]*format.Effect{}
	in := func(name string) *format.Effect {
		if byTable[name] == nil {
			byTable[name] = &format.Effect{Table: name}
		}
		return byTable[name]
	}
	for rec := range p.deleted {
		in(rec.Table).Deleted++
	}
	for rec := range p.detached {
		in(rec.Table).Detached++
	}
	if capped {
		for name := range cascade.CascadesInto(root) {
			in(name)
		}
	}
	all := []format.Effect{*in(root.Name)}
	delete(byTable, root.Name)
	for _, name := range slices.Sorted(maps.Keys(byTable)) {
		all = append(all, *byTable[name])
	}
	return all
}

// previewLevel has records that one reference has led to.
type previewLevel struct {
	table *table.Table
	ids   []table.Key
	links []*table.Link // to the table
}

// PreviewDeletion says what the deletion of a record would do, or why it would be refused. It stops
// counting after limit records.
func PreviewDeletion(
	ctx context.Context, n *kv.Node, t *table.Table, id table.Key, limit int,
) format.Answer {
	a := previewMany(ctx, n, t, []table.Key{id}, limit)
	if a.Refused != nil {
		return format.Answer{Refusal: a.Refused[0].Why}
	}
	return a
}

// previewMany is PreviewDeletion for one or more records that go together. The records that others
// protect are in Answer.Refused.
func previewMany(
	ctx context.Context, n *kv.Node, t *table.Table, ids []table.Key, limit int,
) (a format.Answer) {
	p := &preview{
		n:           n,
		room:        max(limit-len(ids), 0),
		levels:      []previewLevel{{table: t, ids: ids}},
		deleted:     map[cascade.RecordID]bool{},
		detached:    map[cascade.RecordID]bool{},
		maxRefusals: len(ids),
	}
	for _, id := range ids {
		p.deleted[cascade.RecordID{Table: t.Name, ID: id.Text}] = true
	}
	err := p.walk(ctx)
	if p.refusals != nil {
		a.Refused = p.refusals
		return a
	}
	capped := errors.Is(err, errCapped)
	if err != nil && !capped {
		return refusingAnswer(err)
	}
	return format.Answer{Effects: p.effects(t, capped), Capped: capped}
}
