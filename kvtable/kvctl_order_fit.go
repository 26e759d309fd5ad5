package kvtable

import (
	"context"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
)

// This file says whether this program is the right one for an order. It may be a tool, or an
// earlier release, that declares only a part of what the service does.

// tables returns those in which the order may write, by their names.
func (o *recordOrder) tables() map[string]*table {
	all := map[string]*table{}
	if o.Action != format.Edit {
		all = o.table.cascadesInto()
	}
	all[o.table.name] = o.table
	return all
}

// knowsAll reports whether no other program can do better, as far as the store tells. An error
// shows again in the next step.
func (o *recordOrder) knowsAll(ctx context.Context) bool {
	r := o.n.Reader(ctx, kv.Linearizable())
	for _, t := range o.tables() {
		s, err := t.readSchema(r, t.keys.Record(o.id.text))
		if err != nil || t.lacksIndex(s) {
			return false
		} else if o.Action == format.Edit { // the new value may call for another expiry
			rec, err := o.record(r)
			return err != nil || rec.Expires.IsZero() || t.options.Expires != nil
		}
		links, err := t.linksIn(r, s, o.id.text)
		if err != nil || slices.ContainsFunc(links, func(l *link) bool { return l.declared == nil }) {
			return false
		}
	}
	return true
}

// checkReferences fails if this program lacks a reference that its own writes would not notice.
func (o *recordOrder) checkReferences() error {
	for _, index := range o.References {
		if !o.table.declaresReference(o.table.name, index) {
			return fmt.Errorf("%w: it does not declare the reference %q of table %q; run a program "+
				"that does, or end it with DropReference", ErrSchema, index, o.table.name)
		}
	}
	return nil
}

// declaresReference takes one from this table, or to it.
func (t *table) declaresReference(child, index string) bool {
	return slices.ContainsFunc(slices.Concat(t.refers, t.referrers),
		func(ref *reference) bool { return ref.table.name == child && ref.name == index })
}
