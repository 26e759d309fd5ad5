package kvtable

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
)

// This file works off the marks that writers leave for indexes which they lack.

const (
	sweepRest = time.Second // the pause after a sweep that has failed
	// flagRest is how long an index stays flagged without a new mark. Setting the flag again writes
	// every copy of the schema, so it should not happen for each mark.
	flagRest = time.Minute
)

// startSweeping starts the table's one sweeper on a node, which also answers kvctl.
func (t *table) startSweeping(n *kv.Node) {
	n.Go(func(ctx context.Context) {
		if _, running := t.sweeping.LoadOrStore(n, nil); running {
			return
		}
		defer t.sweeping.Delete(n)
		var begun map[string]bool
		for requested := false; ctx.Err() == nil; {
			if t.sweepAndWait(ctx, n, &requested, &begun) != nil {
				sleep(ctx, sweepRest)
			}
		}
	})
}

// sweepAndWait works off the marks that there are, and waits for a new one or for a request.
func (t *table) sweepAndWait(
	ctx context.Context, n *kv.Node, requested *bool, begun *map[string]bool,
) error {
	from, err := n.Position(ctx, kv.AllGroups())
	if err != nil {
		return err
	}
	err = errors.Join(t.serveOrders(ctx, n, begun), t.serveReviews(ctx, n),
		t.serveRequest(ctx, n, requested))
	for _, x := range t.indexes {
		err = errors.Join(err, x.sweep(ctx, n))
	}
	if err != nil {
		return err
	}
	base := t.keys.AllMarks()
	quiet, cancel := ctx, func() {}
	if t.keys.Partitioned || t.hasSum() {
		quiet, cancel = context.WithTimeout(ctx, flagRest)
	}
	defer cancel()
	for e, err := range n.Watch(quiet, []byte(base), from, kv.AllGroups(), kv.KeysOnly()) {
		if quiet.Err() != nil {
			break
		} else if err != nil {
			return err
		}
		if name, _, _ := strings.Cut(string(e.Key[len(base):]), "/"); !e.Deleted &&
			(name == "" || name == format.ReviewName || name == format.OrderName ||
				t.index(name) != nil) {
			*requested = name == ""
			break
		}
	}
	if quiet.Err() != nil {
		return t.clearFlags(ctx, n)
	}
	sleep(ctx, rand.N(pause/5)) // so that more marks gather, and processes begin at other moments
	return nil
}

// clearFlags spares queries the scan for marks again, in the indexes that have none. A writer that
// marks a record meanwhile has read the flag, and so conflicts with this.
func (t *table) clearFlags(ctx context.Context, n *kv.Node) error {
	return transact(ctx, n, func(tx *kv.Tx) error {
		s, err := t.readSchema(tx, t.keys.AnySchema())
		if err != nil {
			return err
		}
		flagged := s.Marked
		for _, x := range s.Indexes {
			if !slices.Contains(s.Marked, x.Number) || tx.Room().Scans == 0 {
				continue
			}
			if mark, err := (span{}).first(tx, t.keys.Marks(x.Name)); err != nil {
				return err
			} else if mark == "" {
				flagged = slices.DeleteFunc(slices.Clone(flagged),
					func(number int) bool { return number == x.Number })
			}
		}
		if len(flagged) < len(s.Marked) {
			s.Marked = flagged
			t.keys.WriteSchema(tx, s)
		}
		return nil
	})
}

// sweep works off the marks of the index. A record that this program cannot index keeps its mark,
// and does not hold up the others.
func (x *index) sweep(ctx context.Context, n *kv.Node) (unfit error) {
	t := x.table
	reindex := func(tx *kv.Tx, s schema, rec *record) (bool, error) {
		return x.reindexMarked(tx, s, rec)
	}
	err := eachID(ctx, n, t.keys.Marks(x.name), func(ids []coreKey) (int, error) {
		done, err := t.step(ctx, n, ids, reindex)
		if errors.Is(err, kv.ErrOverflow) { // only the commit shows it, and names no record
			if done, err = t.step(ctx, n, ids[:1], reindex); errors.Is(err, kv.ErrOverflow) {
				done, err = stepResult{passed: 1, unfit: []error{err}}, nil
			}
		}
		if err != nil {
			return 0, err
		} else if len(done.unfit) > 0 {
			unfit = done.unfit[0]
		}
		var passed int
		err = transact(ctx, n, func(tx *kv.Tx) (err error) {
			passed, err = x.unmark(tx, ids[:done.passed])
			return err
		})
		return passed, err
	})
	return errors.Join(err, unfit)
}

// reindexMarked gives a record its keys, if it is marked in the index.
func (x *index) reindexMarked(tx *kv.Tx, s schema, rec *record) (changed bool, err error) {
	defer func() { // it would end the process, and again at each start
		if p := recover(); p != nil {
			err = passedOver{fmt.Errorf("%w: record %q: panic: %v", ErrSchema, rec.ID, p)}
		}
	}()
	stored := s.Named(x.name)
	if in := rec.In(stored.Number); in == nil || !in.Marked || !x.isKindOf(stored) {
		return false, nil
	} else if err := x.table.reindex(tx, s, rec, x.name); err != nil {
		return false, passedOver{err} // an error of the store fails the transaction by itself
	}
	return true, nil
}

// unmark deletes the marks of records that have their entries. It is a transaction of its own, and
// reads those entries. So they are visible in their groups before the marks go in theirs. It
// returns how many of the IDs it has had room for.
func (x *index) unmark(tx *kv.Tx, ids []coreKey) (passed int, _ error) {
	t := x.table
	stored, err := t.storedIndex(tx, x.name)
	if err != nil {
		return 0, err
	}
	records, err := t.readMany(tx, ids)
	if err != nil {
		return 0, err
	}
	var entries [][]byte
	for size := 0; passed < len(ids) && size < stepBytes && len(entries) < 4096; passed++ {
		id, in := ids[passed], records[passed].In(stored.Number)
		if in != nil && in.Marked {
			continue
		}
		tx.Delete(t.keys.Mark(x.name, id.text))
		if in != nil && !x.sum {
			for _, key := range in.Keys {
				entry := t.keys.Entry(x.name, key, id.text)
				entries, size = append(entries, entry), size+len(entry)
			}
		}
	}
	_, err = tx.GetMany(entries)
	return passed, err
}
