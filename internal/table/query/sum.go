package query

import (
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
)

// Sum is a kvtable.Sum without its type.
type Sum struct{ index *table.Index }

// NewSum declares a sum, and returns what reads its totals.
func NewSum(t *table.Table, name string, multi bool, keys table.KeysFunc) *Sum {
	return &Sum{t.AddSum(name, multi, keys)}
}

// Get returns the total of a key, which is zero if no record has it.
func (s *Sum) Get(r kv.Reader, key table.Key) (table.Total, error) {
	if key.IsNone() || key.IsTooLong() {
		return table.Total{}, nil
	}
	var totals []table.Total
	err := inTxIfNeeded(r, func(r kv.Reader) (err error) {
		totals, err = s.totals(r, []string{key.Text}, table.Span{Prefix: s.place(key.Text)}, 0)
		return err
	})
	if err != nil {
		return table.Total{}, err
	}
	if err := table.NoteKey(s, key, len(totals) > 0); err != nil {
		return table.Total{}, err
	}
	if len(totals) == 0 {
		return table.Total{}, nil
	}
	return totals[0], nil
}

// GetMany returns the totals of those of some keys that a record has.
func (s *Sum) GetMany(r kv.Reader, keys []table.Key) ([]table.Total, error) {
	var texts []string
	for _, key := range keys {
		if !key.IsNone() && len(key.Text) <= table.MaxKeySize {
			texts = append(texts, key.Text)
		}
	}
	slices.Sort(texts)
	texts = slices.Compact(texts)
	var found []table.Total
	if len(texts) > 0 {
		in := s.index.Table.ReachOf(table.Key{Text: texts[0]}, len(texts) <= sumKeysAtOnce)
		err := in.AtOneMoment(r, func(r kv.Reader) (err error) {
			found, err = s.readTotals(r, texts)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	if err := table.NoteKeys(s, keys, found); err != nil {
		return nil, err
	}
	return found, nil
}

// sumKeysAtOnce is how many keys GetMany reads with one request.
const sumKeysAtOnce = 2000

// readTotals returns the totals of some sorted keys.
func (s *Sum) readTotals(r kv.Reader, keys []string) ([]table.Total, error) {
	var found []table.Total
	for some := range slices.Chunk(keys, sumKeysAtOnce) {
		places := make([]string, len(some))
		for i, key := range some {
			places[i] = s.place(key)
		}
		var totals []table.Total
		err := inTxIfNeeded(r, func(r kv.Reader) (err error) {
			totals, err = s.totals(r, some, table.Span{Among: table.NewPrefixSet(places)}, 0)
			return err
		})
		if err != nil {
			return nil, err
		}
		found = append(found, totals...)
	}
	return found, nil
}

// First returns the place of the first total in a span, or "".
func (s *Sum) First(r kv.Reader, in table.Span) (place string, _ error) {
	for size := 1; ; size = TotalsAtOnce {
		totals, rest, more, err := s.next(r, in, size)
		if err != nil {
			return "", err
		}
		if len(totals) > 0 {
			return s.place(totals[0].Key.Text), nil
		}
		if !more {
			return "", nil
		}
		in = rest // no record is left under the keys so far
	}
}

func (s *Sum) Types() *table.SeenTypes { return s.index.Types() }
func (s *Sum) Title() string           { return s.index.Title() }

// place is what both counters of a key begin with.
func (s *Sum) place(key string) string { return s.index.Table.Keys.Place(key, "") }

// next returns the totals at the beginning of a span, the rest of the span, and whether that may
// have more.
func (s *Sum) next(
	r kv.Reader, in table.Span, size int,
) (totals []table.Total, rest table.Span, more bool, err error) {
	x := s.index
	err = inTxIfNeeded(r, func(r kv.Reader) error {
		// The same number before and after the scan shows that no build or drop has crossed it.
		number, flagged, err := x.State(r, in)
		if err != nil {
			return err
		}
		_, inTx := r.(table.Transaction)
		if flagged && !inTx { // a marked record's key may have no counter yet
			if err := s.checkUnmarked(r, in); err != nil {
				return err
			}
		}
		var keys []string
		base := x.Table.Keys.Counters(x.Name)
		for it, err := range in.Scan(r, base, kv.KeysOnly(), kv.Limit(2*size)) {
			if err != nil {
				return err
			}
			key, _ := format.ParsePlace(string(it.Key[len(base):]))
			keys = append(keys, key)
		}
		covered := in
		more = len(keys) == 2*size // each key has two counters
		if more {
			covered, rest = in.CutBehind(s.place(keys[len(keys)-1]))
		}
		totals, err = s.totals(r, slices.Compact(keys), covered, number)
		return err
	})
	if err != nil {
		return nil, rest, false, err
	}
	return totals, rest, more, nil
}
