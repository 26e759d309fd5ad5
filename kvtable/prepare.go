package kvtable

import (
	"context"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/tableformat"
)

const maxDuplicates = 100 // keys in an error, and IDs for each of them

// Prepare makes the table, its indexes and its sums ready. Each process calls it when it starts,
// and any number may do so at once. It returns soon if there is nothing to do.
//
// A new index is built in small transactions, beside other writers. If ctx ends or the process
// dies, the next call continues the build. Until the node closes, the process also works off the
// marks of writers that lack an index, and calls Check when kvctl has brought records back.
//
// If records share a key of a unique index, Prepare fails with a *TakenError that names them.
// Change or delete them, and call it again. It fails with ErrSchema if it finds, in a sample of the
// records, that the function of the ID or of an index has changed, and if the stored table has
// another Options.Partitioned.
func (t *Table[T]) Prepare(ctx context.Context, n *kv.Node) error {
	if err := t.mendSchema(ctx, n, false); err != nil {
		return err
	}
	if err := persist(ctx, func() error { return t.checkSample(ctx, n) }); err != nil {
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
	if err != nil || stored.Kept() {
		return err
	}
	return t.advance(ctx, n, stored, storedIndex{Name: x.name, Sum: x.sum})
}

// complete takes the steps that the index still lacks. A unique index is first built as a plain
// one. So duplicates are found while no writer is refused yet.
func (x *Index[T]) complete(ctx context.Context, n *kv.Node) error {
	for t := x.table; ; {
		stored, err := t.lookUp(ctx, n, x.name)
		next := stored
		switch {
		case err != nil:
		case !stored.Kept():
			err = x.notBuilt()
		case stored.Sum != x.sum:
			err = x.otherKind()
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
	p := t.progress(n, "build", "index", x.Name)
	defer p.end()
	for after := ""; ; {
		keys, err := nextKeys(ctx, n, t.keys.Records(), after)
		if err != nil || len(keys) == 0 {
			return err
		}
		var reached string
		var passed int
		var overtaken, over bool
		if err := transact(ctx, n, func(tx *kv.Tx) error {
			progress, s, err := t.withSchema(tx, t.keys.Progress(x))
			reached = string(progress.Value)
			if over, overtaken = s.Named(x.Name) != x, reached > after; err != nil || over ||
				overtaken {
				return err
			}
			passed, err = t.visit(tx, idsOf(keys), func(s schema, rec *record) error {
				if in := rec.in(x.Number); in != nil && !in.Marked && in.Claimed == x.Unique {
					return nil
				}
				return t.reindex(tx, s, rec, x.Name)
			})
			if err == nil {
				reached = keys[passed-1]
				tx.Set(t.keys.Progress(x), []byte(reached))
			}
			return err
		}); err != nil || over {
			return err
		}
		// Another process builds too. Doing the same work beside it would only slow both down.
		if after = reached; overtaken {
			sleep(ctx, 2*pause)
		} else {
			p.add(passed)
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
		if key, _ := tableformat.ParsePlace(h.place); key != run.Key.text {
			if endRun(); len(found.Duplicates) == maxDuplicates {
				return found
			}
			run = Duplicate{Key: Key{key}}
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
