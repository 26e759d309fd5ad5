package orders

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/cascade"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file serves a batch of `kvctl sql`. The rows are written in the transaction that takes the
// order, so they are written once or not at all. A try is the same transaction, rolled back.

// errRolledBack ends the transaction of a try, or of a batch with a refused row.
var errRolledBack = errors.New("the batch is rolled back")

// decodeIDs parses the IDs of the rows, and reports whether they are valid.
func (o *recordOrder) decodeIDs() bool {
	o.ids = make([]table.Key, len(o.Rows))
	for i, row := range o.Rows {
		if row.Kind() == format.Insertion {
			continue
		}
		if err := o.ids[i].UnmarshalText([]byte(row.ID)); err != nil {
			return false
		}
		if o.ids[i].IsZero() {
			return false
		}
	}
	o.id = o.ids[0]
	return true
}

// batch tries or writes the rows, and answers. After an error, the order still needs an answer.
func (o *recordOrder) batch(ctx context.Context) (err error) {
	defer steps.RecoverAsError(&err)
	if o.Deletes() && o.table.IsOfSequence() {
		return errLowersSequence
	}
	if o.Try && o.Deletes() {
		return o.tryDeletions(ctx)
	}
	var w *batchWriter
	err = o.step(ctx, func(tx *kv.Tx) error {
		w = &batchWriter{order: o, table: o.table, tx: tx, written: map[table.Key]bool{}}
		return w.run()
	})
	var a format.Answer
	switch {
	case err == nil:
		hook.NodeOf(o.n).Logger().Info("an operator has changed records", "table", o.table.Name,
			"records", len(o.Rows)-len(w.answer.Skipped)-len(w.answer.Same))
		return nil
	case errors.Is(err, errRolledBack):
		if w.mayFitOthers {
			o.giveWay(ctx)
		}
		a.BatchAnswer = w.answer
	case errors.Is(err, kv.ErrTooLarge), errors.Is(err, context.DeadlineExceeded),
		steps.IsTransient(err):
		a = refusingAnswer(err)
		a.Split = true
		a.TooLarge = errors.Is(err, kv.ErrTooLarge)
	default:
		return err
	}
	// If the outcome above is unknown, this finds the order only if nothing has happened.
	return o.step(ctx, func(tx *kv.Tx) error { return o.take(tx, a) })
}

// tryDeletions answers with the cascade of the rows. It takes the order first, because a large
// cascade takes longer than kvctl waits for an order that nobody has taken.
func (o *recordOrder) tryDeletions(ctx context.Context) error {
	return o.takeAndWork(ctx, func(ctx context.Context) format.Answer {
		return previewMany(ctx, o.n, o.table, o.ids, maxPreviewed)
	})
}

// batchWriter is one attempt at the transaction of a batch.
type batchWriter struct {
	order   *recordOrder
	table   *table.Table
	tx      *kv.Tx
	written map[table.Key]bool
	answer  format.BatchAnswer
	// mayFitOthers says that a row is refused for a reason that another program may not have.
	mayFitOthers bool
}

// run takes the order, and writes the rows and the answer. It fails with errRolledBack if the
// answer is complete, and the rows must not be stored.
func (w *batchWriter) run() error {
	if err := w.order.take(w.tx, format.Answer{}); err != nil {
		return err
	}
	if w.order.Try {
		w.answer.Claims = make([][]format.Claim, len(w.order.Rows))
	}
	var err error
	switch w.order.Rows[0].Kind() {
	case format.Insertion:
		err = w.insertAll()
	case format.Update:
		err = w.updateAll()
	case format.Deletion:
		err = w.deleteAll()
	}
	if err != nil {
		return err
	}
	if w.order.Try || w.answer.Refused != nil {
		return errRolledBack
	}
	w.order.answer(w.tx, format.Answer{BatchAnswer: w.answer})
	return nil
}

func (w *batchWriter) deleteAll() error {
	records, err := w.table.ReadMany(w.tx, w.order.ids)
	if err != nil {
		return err
	}
	var ids []table.Key
	for i, old := range records {
		switch {
		case old == nil: // the cascade of an earlier batch may have taken it
			w.answer.Same = append(w.answer.Same, i)
		case old.Digest() != w.order.Rows[i].Was:
			w.answer.Skipped = append(w.answer.Skipped, i)
		default:
			ids = append(ids, w.order.ids[i])
		}
	}
	return cascade.DeleteMany(w.tx, w.table, ids)
}

func (w *batchWriter) updateAll() error {
	records, err := w.table.ReadMany(w.tx, w.order.ids)
	if err != nil {
		return err
	}
	for i, old := range records {
		if old == nil || old.Digest() != w.order.Rows[i].Was {
			w.answer.Skipped = append(w.answer.Skipped, i)
			continue
		}
		v, err := w.update(i, old)
		if err := w.noteRefusal(i, v, err); err != nil {
			return err
		}
	}
	return nil
}

// update writes one row over its record. It returns the value, if it has got that far.
func (w *batchWriter) update(row int, old *format.Record) (v any, err error) {
	defer w.table.RecoverForRecord(old, &err)
	v, err = decodeEdit(w.table, old, []byte(w.order.Rows[row].Value))
	if err != nil {
		return nil, err
	}
	if w.table.IsOfSequence() && coversNumber(w.table, old, v) {
		return nil, errLowersSequence
	}
	err = w.order.checkExpiry(old, v, w.tx.Now())
	if w.order.Try && errors.Is(err, errShortens) {
		if w.answer.Shortened == nil {
			w.answer.Shortening = err.Error()
		}
		w.answer.Shortened = append(w.answer.Shortened, row)
	} else if err != nil {
		return nil, err
	}
	return v, w.put(row, v)
}

// put writes the value of a row.
func (w *batchWriter) put(row int, v any) error {
	if w.order.Try {
		w.answer.Claims[row] = claimsOf(w.table, v)
	}
	if err := w.table.Put(w.tx, v, true); err != nil {
		return table.NamingRecords(err)
	}
	w.written[w.table.ID(v)] = true
	return nil
}

// claimsOf returns the keys of a value in the unique indexes.
func claimsOf(t *table.Table, v any) (claims []format.Claim) {
	for _, x := range t.Indexes {
		if !x.Unique {
			continue
		}
		for _, key := range x.KeysOf(v) {
			hash := sha256.Sum256([]byte(key))
			claims = append(claims, format.Claim{Index: x.Name, Hash: hash[:16]})
		}
	}
	return claims
}

// noteRefusal adds the error of a row to the answer. It returns the error instead if that is one of
// the whole transaction. v may be nil.
func (w *batchWriter) noteRefusal(row int, v any, cause error) error {
	if cause == nil {
		return nil
	}
	isAborted := w.tx.Room() == kv.Room{}
	if isAborted || steps.IsTransient(cause) {
		return cause
	}
	w.mayFitOthers = w.mayFitOthers || errors.Is(cause, table.ErrSchema)
	obstacles, err := w.obstacles(v, cause)
	if err != nil {
		return err
	}
	refusal := format.RowRefusal{Row: row, Why: fmt.Sprintf("%.500v", cause)}
	for _, id := range obstacles {
		refusal.Unless = append(refusal.Unless, asciiOf(id))
	}
	w.answer.Refused = append(w.answer.Refused, refusal)
	return nil
}

// obstacles returns the IDs for RowRefusal.Unless.
func (w *batchWriter) obstacles(v any, cause error) (ids []table.Key, _ error) {
	if taken, ok := errors.AsType[*table.TakenError](cause); ok {
		holder := taken.Duplicates[0].IDs[0]
		if w.order.Rows[0].Kind() == format.Insertion || w.written[holder] {
			return nil, nil
		}
		return []table.Key{holder}, nil
	}
	if !errors.Is(cause, table.ErrDangling) {
		return nil, nil
	}
	for _, ref := range w.table.References {
		var parents []table.Key
		for _, key := range ref.KeysOf(v) {
			parents = append(parents, table.Key{Text: key})
		}
		found, err := ref.To.ReadExisting(w.tx, parents)
		if err != nil {
			return nil, err
		}
		if len(found) < len(parents) && ref.To.Name != w.table.Name {
			return nil, nil
		}
		ids = append(ids, slices.DeleteFunc(parents, func(id table.Key) bool {
			hasID := func(rec *format.Record) bool { return rec.ID == id.Text }
			return slices.ContainsFunc(found, hasID)
		})...)
	}
	return ids, nil
}

// asciiOf returns an ID as Row.ID has it.
func asciiOf(id table.Key) string {
	text, _ := id.MarshalText() // it never fails
	return string(text)
}
