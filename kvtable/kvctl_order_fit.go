package kvtable

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/tableformat"
)

// This file says whether this program is the right one for an order. It may be a tool, or an
// earlier release, that declares only a part of what the service does.

// tables returns those in which the order may write, by their names.
func (o *recordOrder) tables() map[string]*table {
	all := map[string]*table{}
	if o.Action != tableformat.Edit {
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
		} else if o.Action == tableformat.Edit { // the new value may call for another expiry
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
func (o *recordOrder) checkReferences(ctx context.Context) error {
	for _, index := range o.References {
		if !o.table.declaresReference(o.table.name, index) {
			return undeclaredReference(o.table.name, index, "end it with DropReference")
		}
	}
	if hook.Has(o.n, feature.TableRosters) {
		return nil
	}
	for _, t := range o.tables() {
		if err := t.checkReferencesOfV07(o.n.Reader(ctx, kv.Linearizable())); err != nil {
			return err
		}
	}
	return nil
}

// checkReferencesOfV07 is for a tool beside a service of v0.7, whose references are in no schema.
// That has only left a note in both tables.
func (t *table) checkReferencesOfV07(r kv.Reader) error {
	base := t.keys.OldReferences()
	for note, err := range r.Scan([]byte(base), kv.KeysOnly()) {
		if err != nil {
			return err
		}
		name, index, _ := strings.Cut(string(note.Key[len(base):]), "/")
		if t.declaresReference(name, index) {
			continue
		}
		it, err := lookUp(r, tableformat.Layout{Prefix: tableformat.Root + name + "/"}.AnySchema())
		if err != nil {
			return err
		}
		if s, err := tableformat.DecodeSchema(it.Value); err != nil || s.Named(index).Kept() {
			return undeclaredReference(name, index,
				fmt.Sprintf("delete the key %s if no program has it any more", note.Key))
		}
	}
	return nil
}

// declaresReference takes one from this table, or to it.
func (t *table) declaresReference(child, index string) bool {
	return slices.ContainsFunc(slices.Concat(t.refers, t.referrers),
		func(ref *reference) bool { return ref.table.name == child && ref.name == index })
}

func undeclaredReference(child, index, remedy string) error {
	return fmt.Errorf("%w: it does not declare the reference %q of table %q; run a program that "+
		"does, or %s", ErrSchema, index, child, remedy)
}
