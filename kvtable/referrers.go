package kvtable

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/rawtable"
	"github.com/hessonite/kv/internal/tableformat"
)

// This file keeps references in the schemas of their parents, where every deletion finds them.

type referrer = tableformat.Referrer

// noteReferences stores the table's references when a program has started.
func (t *table) noteReferences(ctx context.Context, n *kv.Node) error {
	for _, ref := range t.refers {
		// A full store must start, to delete something. restoreReferences makes up for it.
		if err := ref.store(ctx, n, true); err != nil && !errors.Is(err, kv.ErrFull) {
			return err
		}
	}
	return nil
}

// restoreReferences is called again and again while a program runs. It stores the references that
// have got lost, and forgets those to this table whose index is gone. Mostly it only reads.
func (t *table) restoreReferences(ctx context.Context, n *kv.Node) error {
	var errs []error
	for _, ref := range t.refers {
		errs = append(errs, ref.store(ctx, n, false))
	}
	return errors.Join(append(errs, t.forgetEnded(ctx, n))...)
}

// store puts the reference into the schema of its parents. Only a start changes what a deletion is
// said to do, so that two releases which differ in that do not take turns.
func (ref *reference) store(ctx context.Context, n *kv.Node, starts bool) error {
	t, to := ref.table, ref.to
	// The parents may have no schema yet. If only this copy is lost, the others must count.
	if s, err := to.currentSchema(ctx, n, Key{}); err != nil {
		return err
	} else if s.Format == 0 && (starts || !to.keys.Partitioned) {
		if err := to.mendSchema(ctx, n, false); err != nil {
			return err
		}
	}
	beside := to.keys.Record("")
	return transact(ctx, n, func(tx *kv.Tx) error {
		child, err := t.readSchema(tx, beside)
		if err != nil {
			return err
		}
		s, err := to.readSchema(tx, beside)
		x := child.Named(ref.name)
		if err != nil || !x.Kept() || to.mayWrite(s) != nil { // nothing returns to a deleted table
			return err
		}
		want := referrer{Table: t.name, Index: ref.name, Number: x.Number, Cascade: ref.on == Cascade}
		isOwn := func(r referrer) bool { return r.Is(t.name, ref.name) }
		if i := slices.IndexFunc(s.Referrers, isOwn); i >= 0 &&
			(s.Referrers[i] == want || (!starts && s.Referrers[i].Number == want.Number)) {
			return nil
		}
		s.Referrers = append(slices.DeleteFunc(slices.Clone(s.Referrers), isOwn), want)
		to.keys.WriteSchema(tx, s)
		return nil
	})
}

// forgetEnded spares deletions the reads for references that count for nothing.
func (t *table) forgetEnded(ctx context.Context, n *kv.Node) error {
	return transact(ctx, n, func(tx *kv.Tx) error {
		s, err := t.readSchema(tx, t.keys.AnySchema())
		if err != nil {
			return err
		}
		var holding []referrer
		for _, r := range s.Referrers {
			if _, holds, err := r.Child(tx, t.keys.AnySchema()); err != nil {
				return err
			} else if holds {
				holding = append(holding, r)
			}
		}
		if len(holding) < len(s.Referrers) {
			s.Referrers = holding
			t.keys.WriteSchema(tx, s)
		}
		return nil
	})
}

// DropReference ends a reference from this table, whether or not this program declares it. Its index
// stays. Removing the declaration does not do this, because a program that was rolled back must not
// delete past the reference. Call it when no running program declares the reference: such a program
// would store it again.
//
// It is no error if there is no such reference.
func (t *Table[T]) DropReference(ctx context.Context, n *kv.Node, name string) error {
	return t.core.dropReference(ctx, n, name)
}

func (t *table) dropReference(ctx context.Context, n *kv.Node, name string) error {
	if !tableformat.IsName(name) {
		return fmt.Errorf("%w: %.100q is no name of a reference", kv.ErrInvalid, name)
	}
	return kverr.AfterSteps(persist(ctx, func() error {
		return rawtable.DropReference(ctx, n, t.name, name)
	}))
}

// link is a reference to a table as a deletion obeys it.
type link struct {
	child, parent *table
	name          string
	// declared is nil for a reference that only the schema has. That acts as Restrict, and its
	// child is a table without a type.
	declared *reference
	number   int // of the index of such a reference
}

// linksIn returns the references to the table that this program declares, and the others that its
// schema has. It reads beside the record with an ID.
func (t *table) linksIn(r kv.Reader, s schema, id string) ([]*link, error) {
	links := make([]*link, 0, max(len(t.referrers), len(s.Referrers)))
	for _, ref := range t.referrers {
		links = append(links, &link{child: ref.table, parent: t, name: ref.name, declared: ref})
	}
	for _, stored := range s.Referrers {
		if slices.ContainsFunc(t.referrers,
			func(ref *reference) bool { return stored.Is(ref.table.name, ref.name) }) {
			continue
		}
		keys, holds, err := stored.Child(r, t.keys.Record(id))
		if errors.Is(err, tableformat.ErrSchemaFormat) {
			return nil, fmt.Errorf("%w: table %q refers to %s, but %w",
				ErrSchema, stored.Table, t.title(), err)
		} else if err != nil {
			return nil, err
		} else if holds {
			links = append(links, &link{child: &table{name: stored.Table, keys: keys}, parent: t,
				name: stored.Index, number: stored.Number})
		}
	}
	return links, nil
}

func (l *link) cascades() bool  { return l.declared != nil && l.declared.on == Cascade }
func (l *link) detaches() bool  { return l.declared != nil && l.declared.detach != nil }
func (l *link) restricts() bool { return !l.cascades() && !l.detaches() }

// childrenOf returns the span of the index that has the children of some records.
func (l *link) childrenOf(parents []Key) span {
	places := make([]string, len(parents))
	for i, id := range parents {
		places[i] = l.child.keys.Place(id.text, "")
	}
	return span{among: newPrefixSet(places)}
}

// walk yields the children in a span. Without the declaration it goes by the entries alone. It does
// not wait for a build or a sweep then, because after a rollback no program would do that work.
func (l *link) walk(r kv.Reader, s span, want int) iter.Seq2[hit, error] {
	if l.declared != nil {
		return l.declared.walk(r, s, want)
	}
	return func(yield func(hit, error) bool) {
		for chunk, err := range s.chunks(r, l.child.keys.Entries(l.name), kv.KeysOnly(), want) {
			var records []*record
			if err == nil {
				ids := make([]Key, len(chunk))
				for i, e := range chunk {
					ids[i].text = tableformat.IDAt(e.place)
				}
				records, err = l.child.readMany(r, ids)
			}
			if err != nil {
				yield(hit{}, err)
				return
			}
			for i, rec := range records {
				key, _ := tableformat.ParsePlace(chunk[i].place)
				if rec.In(l.number).Has(key) && !yield(hit{chunk[i].place, rec}, nil) {
					return
				}
			}
		}
	}
}

// parentsOf returns the IDs to which a child refers. s is the schema of its table.
func (l *link) parentsOf(s schema, child *record) []string {
	if l.declared != nil {
		return l.declared.parentsOf(s, child)
	} else if in := child.In(l.number); in != nil {
		return in.Keys
	}
	return nil
}

// protectedError is the error of a deletion that would leave a child behind.
type protectedError struct{ error }

func (e protectedError) Unwrap() error { return e.error }

func isProtected(err error) bool {
	_, is := errors.AsType[protectedError](err)
	return is
}

// refusal does not name the child, which may be another tenant's.
func (l *link) refusal(parent Key) error {
	what := fmt.Sprintf("%s has a record that refers by %q to record %.200s of %s",
		l.child.title(), l.name, parent.quoted(), l.parent.title())
	if l.declared != nil {
		return protectedError{fmt.Errorf("%w: %s", ErrReferenced, what)}
	}
	return protectedError{fmt.Errorf("%w: %s, and this program does not declare that reference; "+
		"declare it, delete the referring records first, or end it with DropReference",
		ErrSchema, what)}
}
