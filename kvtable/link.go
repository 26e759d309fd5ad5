package kvtable

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
)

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
		if errors.Is(err, format.ErrSchemaFormat) {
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

func (l *link) cascades() bool  { return l.declared != nil && l.declared.cascades }
func (l *link) detaches() bool  { return l.declared != nil && l.declared.detach != nil }
func (l *link) restricts() bool { return !l.cascades() && !l.detaches() }

// childrenOf returns the span of the index that has the children of some records.
func (l *link) childrenOf(parents []coreKey) span {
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
				ids := make([]coreKey, len(chunk))
				for i, e := range chunk {
					ids[i].text = format.IDAt(e.place)
				}
				records, err = l.child.readMany(r, ids)
			}
			if err != nil {
				yield(hit{}, err)
				return
			}
			for i, rec := range records {
				key, _ := format.ParsePlace(chunk[i].place)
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
func (l *link) refusal(parent coreKey) error {
	what := fmt.Sprintf("%s has a record that refers by %q to record %.200s of %s",
		l.child.title(), l.name, parent.quoted(), l.parent.title())
	if l.declared != nil {
		return protectedError{fmt.Errorf("%w: %s", ErrReferenced, what)}
	}
	return protectedError{fmt.Errorf("%w: %s, and this program does not declare that reference; "+
		"declare it, delete the referring records first, or end it with DropReference",
		ErrSchema, what)}
}
