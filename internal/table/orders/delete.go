package orders

import (
	"context"
	"errors"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/cascade"
	"github.com/hessonite/kv/internal/table/format"
)

// This file deletes a record for kvctl.

// delete deletes the record. It calls DeleteAll, which takes a cascade of any size, and also
// removes the counters of sums that still name the record.
func (o *recordOrder) delete(ctx context.Context) format.Answer {
	// No part sorts before false, so this leaves out the longer IDs that begin like this one.
	q := table.Query{Prefix: o.id, Until: table.NewKey(false), AnyType: true}
	if _, err := cascade.DeleteAll(ctx, o.n, o.table, q); err != nil {
		a := refusingAnswer(err)
		a.Partly = errors.Is(err, kverr.ErrAfterSteps) || errors.Is(err, kv.ErrUnconfirmed)
		return a
	}
	o.log()
	return format.Answer{}
}

func (o *recordOrder) preview(ctx context.Context) format.Answer {
	return PreviewDeletion(ctx, o.n, o.table, o.id, maxPreviewed)
}
