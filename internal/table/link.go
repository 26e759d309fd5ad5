package table

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
)

// Link is a reference to a table as a deletion obeys it.
type Link struct {
	Child, Parent *Table
	Name          string
	// Declared is nil for a reference that only the schema has. That acts as Restrict, and its
	// child is a table without a type.
	Declared *Reference
	Number   int // of the index of such a reference
}

// LinksIn returns the references to the table that this program declares, and the others that its
// schema has. It reads beside the record with an ID.
func (t *Table) LinksIn(r kv.Reader, s format.Schema, id string) ([]*Link, error) {
	links := make([]*Link, 0, max(len(t.Referrers), len(s.Referrers)))
	for _, ref := range t.Referrers {
		links = append(links, &Link{Child: ref.Table, Parent: t, Name: ref.Name, Declared: ref})
	}
	for _, stored := range s.Referrers {
		isDeclared := slices.ContainsFunc(t.Referrers, func(ref *Reference) bool {
			return stored.Is(ref.Table.Name, ref.Name)
		})
		if isDeclared {
			continue
		}
		keys, holds, err := stored.Child(r, t.Keys.Record(id))
		if errors.Is(err, format.ErrSchemaFormat) {
			return nil, fmt.Errorf("%w: table %q refers to %s, but %w",
				ErrSchema, stored.Table, t.Title(), err)
		}
		if err != nil {
			return nil, err
		}
		if holds {
			links = append(links, &Link{
				Child:  &Table{Name: stored.Table, Keys: keys},
				Parent: t,
				Name:   stored.Index,
				Number: stored.Number,
			})
		}
	}
	return links, nil
}

// Cascades reports whether the deletion of a parent deletes its children too.
func (l *Link) Cascades() bool { return l.Declared != nil && l.Declared.Cascades }

// Detaches reports whether the deletion of a parent takes its ID out of its children.
func (l *Link) Detaches() bool { return l.Declared != nil && l.Declared.Detach != nil }

// Restricts reports whether a child forbids the deletion of its parent.
func (l *Link) Restricts() bool { return !l.Cascades() && !l.Detaches() }

// ChildrenOf returns the span of the index that has the children of some records.
func (l *Link) ChildrenOf(parents []Key) Span {
	places := make([]string, len(parents))
	for i, id := range parents {
		places[i] = l.Child.Keys.Place(id.Text, "")
	}
	return Span{Among: NewPrefixSet(places)}
}

// Walk yields the children in a span. Without the declaration it goes by the entries alone. It does
// not wait for a build or a sweep then, because after a rollback no program would do that work.
func (l *Link) Walk(r kv.Reader, s Span, want int) iter.Seq2[Hit, error] {
	if l.Declared != nil {
		return l.Declared.Walk(r, s, want)
	}
	return func(yield func(Hit, error) bool) {
		for chunk, err := range s.chunks(r, l.Child.Keys.Entries(l.Name), kv.KeysOnly(), want) {
			if err != nil {
				yield(Hit{}, err)
				return
			}
			records, err := l.Child.readIndexed(r, chunk)
			if err != nil {
				yield(Hit{}, err)
				return
			}
			for i, rec := range records {
				key, _ := format.ParsePlace(chunk[i].place)
				if rec.In(l.Number).Has(key) && !yield(Hit{chunk[i].place, rec}, nil) {
					return
				}
			}
		}
	}
}

// ParentsOf returns the IDs to which a child refers. s is the schema of its table.
func (l *Link) ParentsOf(s format.Schema, child *format.Record) []string {
	if l.Declared != nil {
		return l.Declared.ParentsOf(s, child)
	}
	in := child.In(l.Number)
	if in == nil {
		return nil
	}
	return in.Keys
}

// protectedError is the error of a deletion that would leave a child behind.
type protectedError struct{ error }

func (e protectedError) Unwrap() error { return e.error }

// IsProtected reports whether an error is a Link's Refusal.
func IsProtected(err error) bool {
	_, is := errors.AsType[protectedError](err)
	return is
}

// Refusal returns the error for the deletion of a parent that has a child. It does not name the
// child, which may be another tenant's.
func (l *Link) Refusal(parent Key) error {
	what := fmt.Sprintf("%s has a record that refers by %q to record %.200s of %s",
		l.Child.Title(), l.Name, parent.Quoted(), l.Parent.Title())
	if l.Declared != nil {
		return protectedError{fmt.Errorf("%w: %s", ErrReferenced, what)}
	}
	return protectedError{fmt.Errorf("%w: %s, and this program does not declare that reference; "+
		"declare it, delete the referring records first, or end it with DropReference",
		ErrSchema, what)}
}
