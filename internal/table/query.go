package table

import (
	"fmt"
	"iter"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/keypart"
)

// Query is kvtable.Query, which explains its fields.
type Query struct {
	Prefix, From, To Key
	Reverse          bool
	Limit            int
	After            string
	Since, Until     Key
	StartsWith       string
	AnyType          bool
	Skip             int
}

// HasBounds reports whether the query narrows the keys by more than a prefix.
func (q Query) HasBounds() bool {
	return q.From.Text+q.To.Text+q.Since.Text+q.Until.Text+q.StartsWith != ""
}

// Hit is a record at one place of a result.
type Hit struct {
	Place          string
	*format.Record // may be nil within Span.Skip
}

// Keyed is a table, an index or a sum.
type Keyed interface {
	// First returns the first place in a span, or "".
	First(r kv.Reader, s Span) (string, error)
	Types() *SeenTypes
	Title() string // for a message
}

// Source is a table or an index.
type Source interface {
	Keyed
	// Walk yields the hits in a span, in its order. The caller expects to stop after want of them;
	// 0 means that it takes all.
	Walk(r kv.Reader, s Span, want int) iter.Seq2[Hit, error]
	// OrderName is what the checksum of a cursor calls the order of its keys. It never changes.
	OrderName() string
}

// Transaction is a Reader that is a transaction or a snapshot.
type Transaction interface{ Peek() kv.Reader }

// Peek returns a Reader whose reads cause no conflict.
func Peek(r kv.Reader) kv.Reader {
	if tx, ok := r.(Transaction); ok {
		return tx.Peek()
	}
	return r
}

// Types implements Keyed.
func (t *Table) Types() *SeenTypes { return &t.Seen }

// Title implements Keyed.
func (t *Table) Title() string { return fmt.Sprintf("table %q", t.Name) }

// OrderName implements Source.
func (t *Table) OrderName() string { return t.Name }

// First implements Keyed.
func (t *Table) First(r kv.Reader, s Span) (string, error) {
	return s.First(r, t.Keys.Records())
}

// Walk implements Source.
func (t *Table) Walk(r kv.Reader, s Span, want int) iter.Seq2[Hit, error] {
	return func(yield func(Hit, error) bool) {
		var err error
		if s.Among != nil || s.Skip > 0 {
			err = t.walkByKeys(r, s, want, yield)
		} else {
			err = t.walkByScan(r, s, want, yield)
		}
		if err != nil {
			yield(Hit{}, err)
		}
	}
}

// walkByScan reads the records together with their keys, in one scan.
func (t *Table) walkByScan(r kv.Reader, s Span, want int, yield func(Hit, error) bool) error {
	base := t.Keys.Records()
	for it, err := range s.Scan(r, base, kv.Limit(want)) {
		if err != nil {
			return err
		}
		rec, err := t.Parse(it)
		if err != nil {
			return err
		}
		if !yield(Hit{string(it.Key[len(base):]), rec}, nil) {
			return nil
		}
	}
	return nil
}

// walkByKeys scans only keys, and reads the records by their IDs. It is for a walk that passes far
// more keys than it needs records.
func (t *Table) walkByKeys(r kv.Reader, s Span, want int, yield func(Hit, error) bool) error {
	skip := s.Skip
	for chunk, err := range s.chunks(r, t.Keys.Records(), kv.KeysOnly(), want) {
		if err != nil {
			return err
		}
		for skip > 0 && len(chunk) > 0 {
			if !yield(Hit{Place: chunk[0].place}, nil) {
				return nil
			}
			skip--
			chunk = chunk[1:]
		}
		ids := make([]Key, len(chunk))
		for i, e := range chunk {
			ids[i].Text = keypart.Untagged(e.place)
		}
		records, err := t.ReadMany(r, ids)
		if err != nil {
			return err
		}
		for i, rec := range records {
			if rec != nil && !yield(Hit{chunk[i].place, rec}, nil) {
				return nil
			}
		}
	}
	return nil
}
