package data

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/table/rawtable"
)

// swapTries limits how often swap goes on without the records that were refused.
const swapTries = 16

var errSomeRefused = errors.New("a record was refused")

// swapRefused writes the records of an import that were left out only because they hold each
// other's keys in a unique index, as after two users have swapped their names.
func (w *writing) swapRefused(ctx context.Context, records []admin.Entry) error {
	left := map[string]bool{}
	for _, l := range w.outcome.LeftOut {
		left[string(l.Key)] = true
	}
	records = slices.DeleteFunc(records, func(e admin.Entry) bool { return !left[string(e.Key)] })
	return w.swap(ctx, records)
}

// swap deletes the records and writes them again, in one transaction.
func (w *writing) swap(ctx context.Context, records []admin.Entry) error {
	for try := 0; try < swapTries && len(records) > 1; try++ {
		var s step
		err := w.n.Transact(ctx, func(tx *kv.Tx) error {
			s = step{}
			return w.replaceAll(tx, records, &s)
		})
		switch {
		case errors.Is(err, errSomeRefused):
			records = slices.DeleteFunc(records, func(e admin.Entry) bool {
				return slices.ContainsFunc(s.LeftOut,
					func(l admin.LeftOut) bool { return bytes.Equal(l.Key, e.Key) })
			})
			continue
		case errors.Is(err, kv.ErrTooLarge):
			half := len(records) / 2
			return errors.Join(w.swap(ctx, records[:half]), w.swap(ctx, records[half:]))
		case err != nil:
			return err
		}
		w.outcome.Done += s.Done
		w.outcome.LeftOut = slices.DeleteFunc(w.outcome.LeftOut, func(l admin.LeftOut) bool {
			return slices.ContainsFunc(records,
				func(e admin.Entry) bool { return bytes.Equal(l.Key, e.Key) })
		})
		return w.awaitIndexes(ctx, s.marked)
	}
	return nil
}

func (w *writing) replaceAll(tx *kv.Tx, records []admin.Entry, s *step) error {
	if _, err := tx.GetMany(keysOf(records)); err != nil {
		return err
	}
	for _, e := range records {
		if p, err := rawtable.Open(tx, e.Key); err == nil {
			p.Delete()
		} else if !rawtable.Refused(err) {
			return err
		}
	}
	for _, e := range records {
		marked := len(s.marked)
		if err := w.loadRecord(tx, e, s); err != nil {
			return err
		}
		// Such a record may have to be taken back, and by then another one has its old key.
		if len(s.marked) > marked && s.marked[marked].risky() {
			s.LeftOut = append(s.LeftOut, admin.LeftOut{Key: e.Key})
		}
	}
	if len(s.LeftOut) > 0 {
		return errSomeRefused
	}
	return nil
}
