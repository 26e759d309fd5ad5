package orders

import (
	"context"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/cascade"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file says whether this program is the right one for an order. It may be a tool, or an
// earlier release, that declares only a part of what the service does.

// tables returns the tables in which the order may write, by their names.
func (o *recordOrder) tables() map[string]*table.Table {
	all := map[string]*table.Table{}
	if o.Deletes() {
		all = cascade.CascadesInto(o.table)
	}
	all[o.table.Name] = o.table
	return all
}

// knowsAll reports whether no other program can do better, as far as the store tells. An error
// shows again in the next step.
func (o *recordOrder) knowsAll(ctx context.Context) bool {
	r := o.n.Reader(ctx, kv.Linearizable())
	for _, t := range o.tables() {
		s, err := t.ReadSchema(r, t.Keys.Record(o.id.Text))
		if err != nil || lacksIndex(t, s) {
			return false
		}
		if o.id.IsZero() { // the order inserts
			return true
		}
		if !o.Deletes() { // the new value may call for another expiry
			rec, err := o.record(r)
			return err != nil || rec.Expires.IsZero() || t.Options.Expires != nil
		}
		links, err := t.LinksIn(r, s, o.id.Text)
		isUndeclared := func(l *table.Link) bool { return l.Declared == nil }
		if err != nil || slices.ContainsFunc(links, isUndeclared) {
			return false
		}
	}
	return true
}

// checkReferences fails if this program lacks a reference that its own writes would not notice.
func (o *recordOrder) checkReferences() error {
	for _, index := range o.References {
		if !declaresReference(o.table, o.table.Name, index) {
			return fmt.Errorf("%w: it does not declare the reference %q of table %q; "+
				"run a program that does, or end it with DropReference",
				table.ErrSchema, index, o.table.Name)
		}
	}
	return nil
}

// declaresReference reports whether the program declares a reference, from the table or to it.
func declaresReference(t *table.Table, child, index string) bool {
	return slices.ContainsFunc(slices.Concat(t.References, t.Referrers),
		func(ref *table.Reference) bool { return ref.Table.Name == child && ref.Name == index })
}

// LetOthersAnswer pauses if this program lacks an index of the table, and reports whether it has.
// A program that declares them all gives kvctl the better answer.
func LetOthersAnswer(ctx context.Context, n *kv.Node, t *table.Table) bool {
	s, _ := t.ReadSchema(n.Reader(ctx), t.Keys.AnySchema()) // an error shows in the next step
	return lacksIndex(t, s) && steps.Sleep(ctx, 3*steps.Pause)
}

// lacksIndex reports whether writers keep an index that this program does not declare.
func lacksIndex(t *table.Table, s format.Schema) bool {
	return slices.ContainsFunc(s.Indexes,
		func(x format.Index) bool { return x.Kept() && t.DeclaredIndex(x) == nil })
}
