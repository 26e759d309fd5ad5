package kvtable

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/hessonite/kv"
)

// loadSize is how many records Load writes in one transaction, if they are small.
const loadSize = 1000

// Load puts the records that rows yields, as Put does, and returns their number. It writes them in
// their order and in batches, so others see them arrive. It waits through a failover, and pauses
// while the store is overloaded.
//
// It stops at an error of rows, and at the first record that Put would refuse. The error then names
// that record by its place in rows and by its ID. All records before it are stored, and the result
// counts them. If the store fails or ctx ends, one further batch may be stored.
//
// After an error, call it again, with all rows or with those that the result has not counted. It
// does not write a record that is stored already.
func (t *Table[T]) Load(ctx context.Context, n *kv.Node, rows iter.Seq2[T, error]) (int, error) {
	l := loader[T]{Table: t, n: n, progress: t.progress(n, "Load"), size: loadSize}
	defer l.progress.end()
	err := l.run(ctx, rows)
	return l.progress.count, err
}

type loader[T any] struct {
	*Table[T]
	n        *kv.Node
	progress *progress
	size     int // of the next transaction
	batch    []draft
	bytes    int // of the batch
}

func (l *loader[T]) run(ctx context.Context, rows iter.Seq2[T, error]) error {
	if err := l.checkPrepared(ctx); err != nil {
		return err
	}
	for v, err := range rows {
		var d draft
		if err == nil {
			d, err = l.encode(v)
		}
		if err != nil {
			if earlier := l.flush(ctx); earlier != nil {
				return earlier
			}
			return l.stopsAt(d.id, err)
		}
		l.batch, l.bytes = append(l.batch, d), l.bytes+len(d.id.text)+len(d.data)
		if len(l.batch) == loadSize || l.bytes >= stepBytes {
			err = l.flush(ctx)
		} else {
			err = ctx.Err()
		}
		if err != nil {
			return err
		}
	}
	return l.flush(ctx)
}

// checkPrepared fails at once where each batch would wait in vain for Prepare.
func (l *loader[T]) checkPrepared(ctx context.Context) error {
	s, err := l.currentSchema(ctx, l.n, Key{})
	if err != nil {
		return err
	} else if err := l.mayWrite(s); err != nil {
		return err
	}
	return l.hasUniqueIndexes(s)
}

// stopsAt returns the error for the first row that is not stored.
func (l *loader[T]) stopsAt(id Key, err error) error {
	row := fmt.Sprint("row ", l.progress.count+1)
	if !id.isNone() {
		row += fmt.Sprintf(", with the ID %.200s", id.quoted())
	}
	return fmt.Errorf("kvtable: Load of table %q has stopped at %s: %w", l.name, row, err)
}

// flush writes the batch, up to a record that is refused.
func (l *loader[T]) flush(ctx context.Context) error {
	for left := l.batch; len(left) > 0; {
		some := left[:min(l.size, len(left))]
		var passed int
		var refusal error
		err := transact(ctx, l.n, func(tx *kv.Tx) error {
			// An error of the store fails the transaction by itself.
			passed, refusal = l.putMany(tx, some)
			return nil
		})
		switch namesNoRecord := errors.Is(err, kv.ErrTooLarge) || errors.Is(err, kv.ErrOverflow); {
		case namesNoRecord && len(some) > 1:
			l.size = len(some) / 2
			continue
		case namesNoRecord:
			return l.stopsAt(some[0].id, err)
		case err != nil:
			return err
		}
		if l.progress.add(passed); refusal != nil {
			return l.stopsAt(some[passed].id, refusal)
		}
		left, l.size = left[passed:], min(loadSize, passed+passed/4+1)
	}
	l.batch, l.bytes = l.batch[:0], 0
	return nil
}

// putMany puts records until one is refused or tx has written much, and returns how many it has
// passed. It reads what they need with two requests.
func (l *loader[T]) putMany(tx *kv.Tx, drafts []draft) (passed int, _ error) {
	keys := make([][]byte, len(drafts), len(drafts)+1)
	for i, d := range drafts {
		keys[i] = l.keys.Record(d.id.text)
	}
	items, err := tx.GetMany(append(keys, l.keys.SchemaBeside(keys[0])))
	if err != nil {
		return 0, err
	}
	s, err := l.parseSchema(items[len(drafts)])
	if err != nil {
		return 0, err
	} else if err := l.mayWrite(s); err != nil {
		return 0, err
	} else if _, err := tx.GetMany(l.claimsOf(s, drafts)); err != nil { // tx keeps them
		return 0, err
	}
	began, written := tx.Room(), make(map[Key]bool, len(drafts))
	for i, d := range drafts {
		if i > 0 && hasWrittenMuch(tx, began, 6*loadSize) {
			return i, nil
		}
		if written[d.id] {
			if items[i], err = lookUp(tx, keys[i]); err != nil {
				return i, err
			}
		}
		if err := l.putOver(tx, s, items[i], d); err != nil {
			return i, err
		}
		written[d.id] = true
	}
	return len(drafts), nil
}

// claimsOf returns the keys of the claims that records need, as many as one request reads.
func (l *loader[T]) claimsOf(s schema, drafts []draft) (claims [][]byte) {
	for _, x := range l.indexes {
		if !s.Named(x.name).Unique {
			continue
		}
		for _, d := range drafts {
			for _, key := range d.keys[x.place] {
				if len(key) <= MaxKeySize && len(claims) < 8*loadSize {
					claims = append(claims, l.keys.Claim(x.name, key))
				}
			}
		}
	}
	return claims
}

func (l *loader[T]) putOver(tx *kv.Tx, s schema, it kv.Item, d draft) error {
	old, err := l.parse(it)
	if err != nil {
		return err
	}
	next, err := l.successor(s, old, d)
	if err != nil || old != nil && old.expires.Equal(next.expires) && !next.indexed.Marked() &&
		bytes.Equal(l.keys.Encode(next.stored()), it.Value) {
		return err
	}
	return l.write(tx, s, old, next)
}
