package steps

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
)

// LoadSize is how many records Load writes in one transaction, if they are small.
const LoadSize = 1000

// Load writes rows in batches, as kvtable's Load describes. A row that differs from its record is
// no error here.
func Load(
	ctx context.Context, n *kv.Node, t *table.Table, replace bool, rows iter.Seq2[any, error],
) (LoadResult, error) {
	l := loader{Table: t, n: n, size: LoadSize, replace: replace}
	l.done.progress = NewProgress(n, t, "Load")
	defer l.done.progress.End()
	err := l.run(ctx, rows)
	return l.done, kverr.AfterCount(l.done.Written, err)
}

// loader is the state of one call of Load.
type loader struct {
	*table.Table
	n       *kv.Node
	replace bool
	size    int // of the next transaction
	batch   []row
	bytes   int // of the batch
	done    LoadResult
}

// row is a record that waits to be loaded.
type row struct {
	table.Draft
	outcome outcome // in the last run of a transaction
	// unconfirmed says that a transaction has written the row, and may have committed.
	unconfirmed bool
}

// outcome is what a transaction has done with a row.
type outcome uint8

const (
	rowEqual outcome = iota
	rowDiffers
	rowWritten
)

// LoadResult is what has become of the rows that Load has dealt with.
type LoadResult struct {
	progress        *Progress // counts them all
	Written, Differ int
	Differing       []table.Key // the first IDs
}

// add counts the rows of a transaction that has committed.
func (a *LoadResult) add(rows []row) {
	for _, r := range rows {
		switch {
		case r.outcome == rowWritten || (r.outcome == rowEqual && r.unconfirmed):
			a.Written++
		case r.outcome == rowDiffers:
			a.Differ++
			if len(a.Differing) < MaxIDsInError {
				a.Differing = append(a.Differing, r.ID)
			}
		}
	}
	a.progress.Add(len(rows))
}

// markUnconfirmed notes the rows that a transaction has written whose commit is in doubt. They
// count as written if the next run finds them stored.
func markUnconfirmed(rows []row) {
	for i := range rows {
		if rows[i].outcome == rowWritten {
			rows[i].unconfirmed = true
		}
	}
}

// run collects the rows in batches, and writes each batch when it is full.
func (l *loader) run(ctx context.Context, rows iter.Seq2[any, error]) error {
	if err := l.checkPrepared(ctx); err != nil {
		return err
	}
	isEmpty := true
	for v, err := range rows {
		if err != nil {
			return l.flushAndStop(ctx, table.Key{}, err)
		}
		d, err := l.Encode(v)
		if err != nil {
			return l.flushAndStop(ctx, d.ID, err)
		}
		if isEmpty {
			if err := moveNumbers(ctx, l.n, l.Table, &d); err != nil {
				return err
			}
		}
		isEmpty = false
		l.batch = append(l.batch, row{Draft: d})
		l.bytes += len(d.ID.Text) + len(d.Data)
		if len(l.batch) == LoadSize || l.bytes >= Bytes {
			err = l.flush(ctx)
		} else {
			err = ctx.Err()
		}
		if err != nil {
			return err
		}
	}
	if isEmpty {
		return moveNumbers(ctx, l.n, l.Table, nil)
	}
	return l.flush(ctx)
}

// flushAndStop writes the rows before one that has failed, and returns the error of the first row
// that is not stored.
func (l *loader) flushAndStop(ctx context.Context, id table.Key, cause error) error {
	if err := l.flush(ctx); err != nil {
		return err
	}
	return l.stopError(id, cause)
}

// checkPrepared fails at once where each batch would wait in vain for Prepare.
func (l *loader) checkPrepared(ctx context.Context) error {
	s, err := CurrentSchema(ctx, l.n, l.Table, table.Key{})
	if err != nil {
		return err
	}
	if err := l.MayWrite(s); err != nil {
		return err
	}
	return l.HasUniqueIndexes(s)
}

// stopError returns the error for the first row that is not stored.
func (l *loader) stopError(id table.Key, err error) error {
	at := fmt.Sprint("row ", l.done.progress.Count+1)
	if !id.IsNone() {
		at += fmt.Sprintf(", with the ID %.200s", id.Quoted())
	}
	return fmt.Errorf("kvtable: Load of table %q has stopped at %s: %w", l.Name, at, err)
}

// flush writes the batch, up to a record that is refused.
func (l *loader) flush(ctx context.Context) error {
	left := l.batch
	for len(left) > 0 {
		some := left[:min(l.size, len(left))]
		var passed int
		var refusal error
		err := Persist(ctx, func() error {
			err := l.n.Transact(ctx, func(tx *kv.Tx) error {
				// An error of the store fails the transaction by itself.
				passed, refusal = l.putMany(tx, some)
				return l.keepNumbers(tx, some[:passed])
			})
			if errors.Is(err, kv.ErrUnconfirmed) {
				markUnconfirmed(some[:passed])
			}
			return err
		})
		// These errors are of the whole transaction, so halving finds the row that causes them.
		namesNoRecord := errors.Is(err, kv.ErrTooLarge) || errors.Is(err, kv.ErrOverflow)
		switch {
		case namesNoRecord && len(some) > 1:
			l.size = len(some) / 2
			continue
		case namesNoRecord:
			return l.stopError(some[0].ID, err)
		case err != nil:
			return err
		}
		l.done.add(some[:passed])
		if refusal != nil {
			return l.stopError(some[passed].ID, refusal)
		}
		left = left[passed:]
		l.size = min(LoadSize, passed+passed/4+1)
	}
	l.batch = l.batch[:0]
	l.bytes = 0
	return nil
}

// keepNumbers raises the table's sequences to the numbers of some rows. Next then skips those even
// after the records have expired, or a program without the sequences has deleted them.
func (l *loader) keepNumbers(tx *kv.Tx, rows []row) error {
	if len(l.Sequences) == 0 {
		return nil
	}
	highest := table.Highest{}
	for _, r := range rows {
		highest.Add(r.ID.Text)
	}
	return l.RaiseSequences(tx, highest)
}

// putMany puts records until one is refused or tx has written much, and returns how many it has
// passed. It reads what they need with two requests.
func (l *loader) putMany(tx *kv.Tx, rows []row) (passed int, _ error) {
	keys := l.Keys.RecordKeys(len(rows), func(i int) string { return rows[i].ID.Text })
	items, err := tx.GetMany(append(keys, l.Keys.SchemaBeside(keys[0])))
	if err != nil {
		return 0, err
	}
	s, err := l.ParseSchema(items[len(rows)])
	if err != nil {
		return 0, err
	}
	if err := l.MayWrite(s); err != nil {
		return 0, err
	}
	// tx keeps what it has read, so the rows need no further requests.
	if _, err := tx.GetMany(l.neededBy(s, rows)); err != nil {
		return 0, err
	}
	began := tx.Room()
	written := make(map[table.Key]bool, len(rows))
	for i, d := range rows {
		if i > 0 && HasWrittenMuch(tx, began, 6*LoadSize) {
			return i, nil
		}
		if written[d.ID] {
			items[i], err = table.LookUp(tx, keys[i])
			if err != nil {
				return i, err
			}
		}
		rows[i].outcome, err = l.putOver(tx, s, items[i], d.Draft)
		if err != nil {
			return i, err
		}
		written[d.ID] = true
	}
	return len(rows), nil
}

// neededBy returns the keys of the claims and the parents that records need, as many as one request
// reads.
func (l *loader) neededBy(s format.Schema, rows []row) (needed [][]byte) {
	add := func(x *table.Index, stored func(key string) []byte) {
		last := ""
		for _, d := range rows {
			for _, key := range d.Keys[x.Position] {
				if key != last && len(key) <= table.MaxKeySize && len(needed) < 8*LoadSize {
					needed = append(needed, stored(key))
				}
				last = key
			}
		}
	}
	for _, x := range l.Indexes {
		if s.Named(x.Name).Unique {
			add(x, func(key string) []byte { return l.Keys.Claim(x.Name, key) })
		}
	}
	for _, ref := range l.References {
		add(ref.Index, ref.To.Keys.Record)
	}
	return needed
}

// putOver writes a row over what is stored under its ID, unless that is equal or must stay.
func (l *loader) putOver(tx *kv.Tx, s format.Schema, it kv.Item, d table.Draft) (outcome, error) {
	var space format.Record
	old, err := l.ParseAs(d.ID, it, &space)
	if err != nil {
		return 0, err
	}
	if old != nil && !l.replace {
		if l.HasValue(old, d) {
			return rowEqual, nil
		}
		return rowDiffers, nil
	}
	next, err := l.Successor(tx, s, old, d)
	if err != nil {
		return 0, err
	}
	l.Search.MakeRoom(s, &next)
	mayBeStored := old != nil && old.Expires.Equal(next.Expires) && !next.Indexed.Marked()
	if mayBeStored {
		next.Created = old.Created
		next.IsMaintenance = old.IsMaintenance
		if bytes.Equal(l.Keys.Encode(&next), it.Value) {
			return rowEqual, nil
		}
	}
	if err := l.CheckParents(tx, s, old, d); err != nil {
		return 0, err
	}
	return rowWritten, l.Write(tx, s, old, &next)
}
