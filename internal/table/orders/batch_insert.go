package orders

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file inserts the rows of a batch, and keeps sequences from giving a number twice.

var errLowersSequence = errors.New("the table holds the last numbers of a sequence, which can " +
	"only be raised, so that no number is given twice")

// insertion is a row whose value the program has accepted.
type insertion struct {
	row   int
	value any
	draft table.Draft
}

func (w *batchWriter) insertAll() error {
	if w.order.Try {
		w.answer.IDs = make([]string, len(w.order.Rows))
	}
	var insertions []insertion
	var ids []table.Key
	for i := range w.order.Rows {
		in, refusal := w.decode(i)
		if w.order.Try && !in.draft.ID.IsNone() && !in.draft.ID.IsTooLong() {
			w.answer.IDs[i] = asciiOf(in.draft.ID)
		}
		if err := w.noteRefusal(i, nil, refusal); err != nil {
			return err
		}
		if refusal == nil {
			insertions = append(insertions, in)
			ids = append(ids, in.draft.ID)
		}
	}
	// The transaction keeps what it has read, so the rows need no requests of their own for it.
	if _, err := w.table.ReadMany(w.tx, ids); err != nil {
		return err
	}
	for _, in := range insertions {
		if err := w.noteRefusal(in.row, in.value, w.insert(in)); err != nil {
			return err
		}
	}
	slices.SortFunc(w.answer.Refused, func(a, b format.RowRefusal) int { return a.Row - b.Row })
	return w.raiseSequences()
}

// decode returns the insertion of a row. Its draft may have an ID even after an error.
func (w *batchWriter) decode(row int) (in insertion, err error) {
	defer steps.RecoverAsError(&err)
	in.row = row
	in.value, err = decodeInsertion(w.table, w.order.Version, []byte(w.order.Rows[row].Value))
	if err != nil {
		return in, err
	}
	in.draft, err = w.table.Encode(in.value)
	return in, err
}

// insert writes one record, unless the table has it.
func (w *batchWriter) insert(in insertion) error {
	old, err := w.table.Read(w.tx, in.draft.ID, new(format.Record))
	if err != nil {
		return err
	}
	switch {
	case old == nil:
	case w.table.HasValue(old, in.draft),
		w.table.IsOfSequence() && coversNumber(w.table, old, in.value):
		w.answer.Same = append(w.answer.Same, in.row)
		return nil
	case w.table.IsOfSequence(): // the row raises the number
	case w.order.Ignore:
		w.answer.Skipped = append(w.answer.Skipped, in.row)
		return nil
	default:
		return fmt.Errorf("%w, with another value; INSERT OR IGNORE skips such rows",
			table.ErrExists)
	}
	if err := w.order.checkExpiry(nil, in.value, w.tx.Now()); err != nil {
		return err
	}
	err = w.put(in.row, in.value)
	if w.order.Ignore && errors.Is(err, table.ErrTaken) {
		w.answer.Skipped = append(w.answer.Skipped, in.row)
		return nil
	}
	return err
}

// coversNumber reports whether a value would not raise the record of a sequence.
func coversNumber(t *table.Table, old *format.Record, v any) bool {
	next, err := t.Encode(v)
	if err != nil {
		return false // the write reports it
	}
	stored := t.Keys.Encode(old)
	return format.CoversSequence(t.Keys.Record(old.ID), stored,
		t.Keys.Encode(&format.Record{ID: old.ID, Data: next.Data}))
}

// raiseSequences raises the scope of each new record to its number, as Load does, and to
// BatchOrder.LastNumber.
func (w *batchWriter) raiseSequences() error {
	highest := table.Highest{}
	for id := range w.written {
		highest.Add(id.Text)
	}
	for scope, number := range highest {
		highest[scope] = max(number, w.order.LastNumber)
		if w.order.Try && number < w.order.LastNumber && w.answer.Sequences == nil {
			for _, numbers := range w.table.Sequences {
				w.answer.Sequences = append(w.answer.Sequences, numbers.Name)
			}
		}
	}
	return w.table.RaiseSequences(w.tx, highest)
}
