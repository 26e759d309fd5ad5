package kvtable

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
)

const (
	sampleSize    = 30  // records at each end of the table, whose keys Prepare compares
	maxDuplicates = 100 // keys in an error, and IDs for each of them
)

// Prepare makes the table's indexes ready. Each process calls it when it starts, and any number may
// do so at once. It returns soon if there is nothing to do.
//
// A new index is built in small transactions, beside other writers. If ctx ends or the process
// dies, the next call continues the build. Until the node closes, the process also works off the
// marks of writers that lack an index.
//
// If records share a key of a unique index, Prepare fails with a *TakenError that names them.
// Change or delete them, and call it again. It fails with ErrSchema if it finds, in a sample of the
// records, that the function of the ID or of an index has changed.
func (t *Table[T]) Prepare(ctx context.Context, n *kv.Node) error {
	if err := t.mendSchema(ctx, n, false); err != nil {
		return err
	}
	if err := persist(ctx, func() error { return t.checkSample(n.Reader(ctx)) }); err != nil {
		return err
	}
	// All are registered before one is built, so that the first build writes the keys of all.
	for _, x := range t.indexes {
		if err := x.register(ctx, n); err != nil {
			return err
		}
	}
	t.startSweeping(n)
	for _, x := range t.indexes {
		if err := x.complete(ctx, n); err != nil {
			return err
		}
	}
	return nil
}

func (t *Table[T]) checkSample(r kv.Reader) error {
	_, s, err := t.withSchema(r, t.schemas[0])
	if err != nil {
		return err
	}
	for _, reverse := range []bool{false, true} {
		for h, err := range t.walk(r, span{reverse: reverse}, sampleSize) {
			if err != nil {
				return err
			}
			// A process must be able to start beside a record that it does not understand.
			if v, err := t.decode(h.record); err == nil && h.version <= t.options.Version {
				if err := t.checkKeys(s, h.record, v); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (t *Table[T]) checkKeys(s schema, rec *record, v T) error {
	if id := t.id(v); id != rec.id {
		return fmt.Errorf("%w: record %q of table %q would have the ID %q; IDs cannot change",
			ErrSchema, rec.id, t.name, id)
	}
	for _, x := range t.indexes {
		stored := s.named(x.name)
		in := rec.in(stored.Number)
		if stored.kept() && in != nil && !in.marked && !slices.Equal(in.keys, x.keysOf(v)) {
			return fmt.Errorf("%w: record %q of table %q has %q in index %q, and would get %q; "+
				"give a changed index a new name, or call Check after a raw write to the record",
				ErrSchema, rec.id, t.name, in.keys, x.name, x.keysOf(v))
		}
	}
	return nil
}

func (t *Table[T]) lookUp(ctx context.Context, n *kv.Node, name string) (x storedIndex, err error) {
	err = persist(ctx, func() error {
		x, err = t.storedIndex(n.Reader(ctx, kv.Linearizable()), name)
		return err
	})
	return x, err
}

// register makes all writers keep the index.
func (x *Index[T]) register(ctx context.Context, n *kv.Node) error {
	t := x.table
	stored, err := t.lookUp(ctx, n, x.name)
	if err == nil && stored.Dropped {
		err = t.clear(ctx, n, stored)
	}
	if err != nil || stored.kept() {
		return err
	}
	return t.advance(ctx, n, stored, storedIndex{Name: x.name})
}

// complete takes the steps that the index still lacks. A unique index is first built as a plain
// one. So duplicates are found while no writer is refused yet.
func (x *Index[T]) complete(ctx context.Context, n *kv.Node) error {
	for t := x.table; ; {
		stored, err := t.lookUp(ctx, n, x.name)
		next := stored
		switch {
		case err != nil:
		case !stored.kept():
			err = x.notBuilt()
		case !stored.Built:
			next.Built, err = true, t.build(ctx, n, stored)
		case !x.unique || stored.Claimed:
			return nil
		case !stored.Unique:
			next.Unique, err = true, persist(ctx, func() error {
				return x.findDuplicates(n.Reader(ctx))
			})
		default:
			next.Claimed, err = true, t.build(ctx, n, stored)
		}
		if err == nil {
			err = t.advance(ctx, n, stored, next)
		}
		if err != nil {
			return err
		}
	}
}

// build gives every record its entries, and its claims if the index is unique. It returns early if
// the index has changed in the schema.
func (t *Table[T]) build(ctx context.Context, n *kv.Node, x storedIndex) error {
	for after := ""; ; {
		ids, err := nextKeys(ctx, n, t.keys.records(), after)
		if err != nil || len(ids) == 0 {
			return err
		}
		var reached string
		var overtaken, over bool
		if err := transact(ctx, n, func(tx *kv.Tx) error {
			progress, s, err := t.withSchema(tx, t.keys.progress(x))
			reached = string(progress.Value)
			if over, overtaken = s.named(x.Name) != x, reached > after; err != nil || over ||
				overtaken {
				return err
			}
			passed, err := t.visit(tx, ids, func(s schema, rec *record) error {
				if in := rec.in(x.Number); in != nil && !in.marked && in.claimed == x.Unique {
					return nil
				}
				return t.reindex(tx, s, rec, x.Name)
			})
			if err == nil {
				reached = ids[passed-1].text
				tx.Set(t.keys.progress(x), []byte(reached))
			}
			return err
		}); err != nil || over {
			return err
		}
		// Another process builds too. Doing the same work beside it would only slow both down.
		if after = reached; overtaken {
			sleep(ctx, 2*pause)
		}
	}
}

// findDuplicates returns a *TakenError if records share a key.
func (x *Index[T]) findDuplicates(r kv.Reader) error {
	found := &TakenError{Table: x.table.name, Index: x.name}
	var run Duplicate
	endRun := func() {
		if len(run.IDs) > 1 {
			found.Duplicates = append(found.Duplicates, run)
		}
	}
	for h, err := range x.walk(r, span{}, 0) {
		if err != nil {
			return err
		}
		if key, _ := parsePlace(h.place); key != run.Key {
			if endRun(); len(found.Duplicates) == maxDuplicates {
				return found
			}
			run = Duplicate{Key: key}
		}
		if len(run.IDs) < maxDuplicates {
			run.IDs = append(run.IDs, h.id)
		}
	}
	if endRun(); len(found.Duplicates) > 0 {
		return found
	}
	return nil
}

// DropIndex removes an index from the store, whether or not this program declares it. Writers then
// stop keeping it, and queries of it fail. So call it when no running program declares the index: a
// Prepare that does would build it again.
//
// It is no error if there is no such index. After an error, call it again to delete what is left.
func (t *Table[T]) DropIndex(ctx context.Context, n *kv.Node, name string) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("%w: %.100q is no name of an index", kv.ErrInvalid, name)
	}
	for {
		x, err := t.lookUp(ctx, n, name)
		if err != nil || x.Number == 0 {
			return err
		} else if x.Dropped {
			return t.clear(ctx, n, x)
		}
		dropped := storedIndex{Name: name, Number: x.Number, Dropped: true}
		if err := t.advance(ctx, n, x, dropped); err != nil {
			return err
		}
	}
}

// clear deletes the keys of a dropped index. Each step reads the schema, because another process
// may register a new index with the same name.
func (t *Table[T]) clear(ctx context.Context, n *kv.Node, x storedIndex) error {
	replaced := errors.New("the index was registered again")
	bases := []string{t.keys.entries(x.Name), t.keys.claims(x.Name), t.keys.marks(x.Name)}
	for _, base := range bases {
		if err := eachStep(ctx, n, base, func(keys []Key) (int, error) {
			return len(keys), transact(ctx, n, func(tx *kv.Tx) error {
				if now, err := t.storedIndex(tx, x.Name); now != x {
					return cmp.Or(err, replaced)
				}
				for _, key := range keys {
					tx.Delete([]byte(base + key.text))
				}
				return nil
			})
		}); errors.Is(err, replaced) {
			break
		} else if err != nil {
			return err
		}
	}
	return nil
}
