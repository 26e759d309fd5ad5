package indexing

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file works off the marks that writers leave for indexes which they lack.

// ClearFlags spares queries the scan for marks again, in the indexes that have none. A writer that
// marks a record meanwhile has read the flag, and so conflicts with this.
func ClearFlags(ctx context.Context, n *kv.Node, t *table.Table) error {
	return steps.Transact(ctx, n, func(tx *kv.Tx) error {
		s, err := t.ReadSchema(tx, t.Keys.AnySchema())
		if err != nil {
			return err
		}
		flagged := s.Marked
		for _, x := range s.Indexes {
			if !slices.Contains(s.Marked, x.Number) || tx.Room().Scans == 0 {
				continue
			}
			mark, err := table.Span{}.First(tx, t.Keys.Marks(x.Name))
			if err != nil {
				return err
			}
			if mark == "" {
				flagged = slices.DeleteFunc(slices.Clone(flagged),
					func(number int) bool { return number == x.Number })
			}
		}
		if len(flagged) < len(s.Marked) {
			s.Marked = flagged
			t.Keys.WriteSchema(tx, s)
		}
		return nil
	})
}

// Sweep works off the marks of the index. A record that this program cannot index keeps its mark,
// and does not hold up the others.
func Sweep(ctx context.Context, n *kv.Node, x *table.Index) error {
	t := x.Table
	var unfit error
	reindex := func(tx *kv.Tx, s format.Schema, rec *format.Record) (bool, error) {
		return reindexMarked(tx, x, s, rec)
	}
	err := steps.EachID(ctx, n, t.Keys.Marks(x.Name), func(ids []table.Key) (int, error) {
		done, err := steps.Run(ctx, n, t, ids, reindex)
		if errors.Is(err, kv.ErrOverflow) { // only the commit shows it, and names no record
			done, err = steps.Run(ctx, n, t, ids[:1], reindex)
			if errors.Is(err, kv.ErrOverflow) {
				done = steps.Result{Passed: 1, Unfit: []error{err}}
				err = nil
			}
		}
		if err != nil {
			return 0, err
		}
		if len(done.Unfit) > 0 {
			unfit = done.Unfit[0]
		}
		var passed int
		err = steps.Transact(ctx, n, func(tx *kv.Tx) (err error) {
			passed, err = unmark(tx, x, ids[:done.Passed])
			return err
		})
		return passed, err
	})
	return errors.Join(err, unfit)
}

// reindexMarked gives a record its keys, if it is marked in the index.
func reindexMarked(
	tx *kv.Tx, x *table.Index, s format.Schema, rec *format.Record,
) (changed bool, err error) {
	defer func() { // a panic would end the process, and again at each start
		if p := recover(); p != nil {
			cause := fmt.Errorf("%w: record %q: panic: %v", table.ErrSchema, rec.ID, p)
			err = steps.SkipError{Cause: cause}
		}
	}()
	stored := s.Named(x.Name)
	in := rec.In(stored.Number)
	if in == nil || !in.Marked || !x.IsKindOf(stored) {
		return false, nil
	}
	if err := x.Table.Reindex(tx, s, rec, x.Name); err != nil {
		// An error of the store fails the transaction by itself.
		return false, steps.SkipError{Cause: err}
	}
	return true, nil
}

// unmarkEntries is after how many entries unmark takes no further record.
const unmarkEntries = 4096

// unmark deletes the marks of records that have their entries. It is a transaction of its own, and
// reads those entries. So they are visible in their groups before the marks go in theirs. It
// returns how many of the IDs it has had room for.
func unmark(tx *kv.Tx, x *table.Index, ids []table.Key) (passed int, _ error) {
	t := x.Table
	stored, err := t.ReadStoredIndex(tx, x.Name)
	if err != nil {
		return 0, err
	}
	records, err := t.ReadMany(tx, ids)
	if err != nil {
		return 0, err
	}
	var entries [][]byte
	size := 0
	for i, id := range ids {
		if size >= steps.Bytes || len(entries) >= unmarkEntries {
			break
		}
		passed++
		in := records[i].In(stored.Number)
		if in != nil && in.Marked {
			continue
		}
		tx.Delete(t.Keys.Mark(x.Name, id.Text))
		if in != nil && !x.Sum {
			for _, key := range in.Keys {
				entry := t.Keys.Entry(x.Name, key, id.Text)
				entries = append(entries, entry)
				size += len(entry)
			}
		}
	}
	_, err = tx.GetMany(entries)
	return passed, err
}
