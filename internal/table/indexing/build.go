package indexing

import (
	"context"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file builds the indexes and sums that Prepare has registered.
//
// An index goes through these states. Each step is a transaction on the schema that compares the
// state first, so any number of processes may call Prepare at once, and any of them may die.
//
//   - registered: Writers keep the index, or leave a mark. Queries fail with ErrBuilding. A pass
//     over the records gives each its entries.
//   - built: Queries answer. If the index is to be unique, a search for duplicates follows.
//   - unique: Writers claim their keys, and one that lacks the index is refused. A pass gives each
//     record its claims.
//   - claimed: Get reads the claim.
//   - dropped, from any state: Writers ignore the index, and its keys are deleted.
//
// A pass stores its progress, and finds the records with linearizable scans. A writer that has read
// the earlier schema either commits before the index is registered, and the scan then finds its
// record, or conflicts. An index that is registered again gets a new number, so that the listings
// of the dropped one mean nothing. A query reads that number before and after its scan.
//
// A sum is an index with counters in place of entries, and ends at built. It refuses records that
// expire, because they vanish without a transaction. So a failed start drops its new sums, and none
// of them becomes built before all have had their pass. An earlier release would not subtract a
// record with several keys, so a MultiSum raises the schema to a format that it refuses.

// CompleteAll builds some indexes. No sum counts as built before all are, so that a failure can
// drop all new sums, none of which has answered a query.
func CompleteAll(ctx context.Context, n *kv.Node, t *table.Table, indexes []*table.Index) error {
	var sums []*table.Index
	for _, x := range indexes {
		if x.Sum {
			sums = append(sums, x)
			continue
		}
		if err := Complete(ctx, n, x); err != nil {
			return err
		}
	}
	var counted []format.Index
	for _, x := range sums {
		stored, err := steps.CurrentIndex(ctx, n, t, x.Name)
		if err != nil {
			return err
		}
		needsPass := stored.Kept() && !stored.Built && x.IsKindOf(stored)
		if !needsPass {
			continue
		}
		if err := BuildIndex(ctx, n, t, stored); err != nil {
			return err
		}
		counted = append(counted, stored)
	}
	for _, stored := range counted {
		built := stored
		built.Built = true
		if err := steps.AdvanceIndex(ctx, n, t, stored, built); err != nil {
			return err
		}
	}
	for _, x := range sums { // another process may have dropped one meanwhile
		if err := Complete(ctx, n, x); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(indexes, (*table.Index).IsSearch) {
		return dropOldWords(ctx, n, t.Search)
	}
	return nil
}

// Complete takes the steps that the index still lacks. A unique index is first built as a plain
// one. So duplicates are found while no writer is refused yet.
func Complete(ctx context.Context, n *kv.Node, x *table.Index) error {
	t := x.Table
	for {
		stored, err := steps.CurrentIndex(ctx, n, t, x.Name)
		if err != nil {
			return err
		}
		next := stored
		switch {
		case !stored.Kept():
			return x.NotBuiltError()
		case !x.IsKindOf(stored):
			return OtherKindError(x)
		case !stored.Built:
			if err := BuildIndex(ctx, n, t, stored); err != nil {
				return err
			}
			next.Built = true
		case !x.Unique || stored.Claimed:
			return nil
		case !stored.Unique:
			err := steps.Persist(ctx, func() error { return findDuplicates(n.Reader(ctx), x) })
			if err != nil {
				return err
			}
			next.Unique = true
		default:
			if err := BuildIndex(ctx, n, t, stored); err != nil {
				return err
			}
			next.Claimed = true
		}
		if err := steps.AdvanceIndex(ctx, n, t, stored, next); err != nil {
			return err
		}
	}
}

// OtherKindError refuses an index or a sum whose name the schema has for another kind.
func OtherKindError(x *table.Index) error {
	return fmt.Errorf("%w: %s has the name of a stored index or sum of another kind; give it a "+
		"new name", table.ErrSchema, x.Title())
}

// findDuplicates returns a *TakenError if records share a key.
func findDuplicates(r kv.Reader, x *table.Index) error {
	found := &table.TakenError{Table: x.Table.Name, Index: x.Name, ForOperator: true}
	var run table.Duplicate
	endRun := func() {
		if len(run.IDs) > 1 {
			found.Duplicates = append(found.Duplicates, run)
		}
	}
	for h, err := range x.Walk(r, table.Span{}, 0) {
		if err != nil {
			return err
		}
		key, _ := format.ParsePlace(h.Place)
		if key != run.Key.Text {
			endRun()
			if len(found.Duplicates) == steps.MaxIDsInError {
				return found
			}
			run = table.Duplicate{Key: table.Key{Text: key}}
		}
		if len(run.IDs) < steps.MaxIDsInError {
			run.IDs = append(run.IDs, table.Key{Text: h.ID})
		}
	}
	endRun()
	if len(found.Duplicates) > 0 {
		return found
	}
	return nil
}

// Register makes all writers keep the index. It first deletes the keys that a dropped index of that
// name has left.
func Register(ctx context.Context, n *kv.Node, x *table.Index) error {
	t := x.Table
	stored, err := steps.CurrentIndex(ctx, n, t, x.Name)
	if err != nil {
		return err
	}
	if stored.Dropped {
		if err := DeleteIndexKeys(ctx, n, t, stored); err != nil {
			return err
		}
	}
	if stored.Kept() {
		return nil
	}
	return steps.AdvanceIndex(ctx, n, t, stored, x.Declaration())
}
