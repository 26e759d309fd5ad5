package steps

import (
	"context"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
)

// This file lets a table that is moved keep the last numbers of its sequences, which are stored
// under the table's name. The name of a sequence does not reveal a move: two tables may share it,
// and a change of Options.Partitioned needs a new one. So Load looks where its first row comes from.

// moveNumbers raises the sequences of t to the last numbers of the tables that its rows come from.
// first is the first row of a Load, or nil if there is none. The source is then a table without
// records, whose sequence has the same name.
func moveNumbers(ctx context.Context, n *kv.Node, t *table.Table, first *table.Draft) error {
	if len(t.Sequences) == 0 {
		return nil
	}
	var m move
	err := Persist(ctx, func() (err error) {
		m, err = findMove(ctx, n, t, first)
		return err
	})
	if err != nil || len(m.sources) == 0 {
		return err
	}
	for _, numbers := range m.sequences {
		if err := copyNumbers(ctx, n, t, numbers, m.sources); err != nil {
			return err
		}
	}
	return nil
}

// move says where the last numbers of a moved table are.
type move struct {
	sources   []string       // the names of the tables that the rows may come from
	sequences []*table.Table // the tables that may hold their last numbers
}

// findMove looks at one or two records of each other table.
func findMove(ctx context.Context, n *kv.Node, t *table.Table, first *table.Draft) (move, error) {
	var m move
	r := n.Reader(ctx, kv.Linearizable())
	for other, err := range rawtable.Tables(ctx, n) {
		if err != nil {
			return m, err
		}
		if other.Name() == t.Name {
			continue
		}
		sample, err := firstRecord(r, other)
		if err != nil {
			return m, err
		}
		if !sample.Exists() {
			if first == nil {
				m.sources = append(m.sources, other.Name())
			}
			continue
		}
		if first == nil {
			continue
		}
		layout, _ := format.Locate(sample.Key)
		if _, isSequence := format.LastNumber(sample.Key, sample.Value); isSequence {
			m.sequences = append(m.sequences, table.NewNumbers(layout.Name(), layout.Partitioned))
			continue
		}
		it, err := table.LookUp(r, layout.Record(first.ID.Text))
		if err != nil {
			return m, err
		}
		if holdsRow(t, layout, it, *first) {
			m.sources = append(m.sources, other.Name())
		}
	}
	if first == nil {
		m.sequences = t.Sequences
	}
	return m, nil
}

// firstRecord returns the entry of a table's first record, or the zero Item.
func firstRecord(r kv.Reader, l format.Layout) (kv.Item, error) {
	for it, err := range r.Scan([]byte(l.Records()), kv.Limit(1)) {
		return it, err
	}
	return kv.Item{}, nil
}

// holdsRow reports whether an entry of another table is a record with the value of a row of t.
func holdsRow(t *table.Table, other format.Layout, it kv.Item, row table.Draft) (holds bool) {
	// The user's Codec or Upgrade may panic on a record of an unrelated table.
	defer func() { _ = recover() }()
	rec, err := other.Decode(it)
	return err == nil && rec != nil && t.HasValue(rec, row)
}

// copyNumbers raises the sequences of t to the last numbers that a sequence holds for some tables.
func copyNumbers(ctx context.Context, n *kv.Node, t, numbers *table.Table, sources []string) error {
	highest := table.Highest{}
	flush := func() error {
		err := Transact(ctx, n, func(tx *kv.Tx) error { return t.RaiseSequences(tx, highest) })
		if err != nil {
			return err
		}
		clear(highest)
		return nil
	}
	err := ScanRecords(ctx, n, numbers, "Load", FullSpeed, func(rec *format.Record) error {
		numbered, scope, last, err := numbers.DecodeLast(rec)
		if err != nil || !slices.Contains(sources, numbered) {
			return err
		}
		highest[scope] = max(highest[scope], last)
		if len(highest) < Size {
			return nil
		}
		return flush()
	})
	if err != nil {
		return err
	}
	return flush()
}
