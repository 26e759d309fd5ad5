package query

import (
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/bulkread"
)

// This file limits the memory of one query. Package bulkread limits that of all together.

const (
	MaxHeld   = 64 << 20 // bytes of IDs, ranks, and the records of a page
	heldPerID = 32       // beside its own bytes, in a list and in the set
)

// runGated calls run, and again if the query has had to wait for a place among the large ones. A
// transaction may read only so much, so there the query waits where it is.
func runGated(r kv.Reader, call bulkread.Call, run func() error) error {
	if table.DoorOf(r).IsLimited() {
		return run()
	}
	return call.Repeat(run)
}

// checkMemory fails if the plan holds too much, and may wait for a place among the large queries.
// The error names the table or index whose keys have just been added.
func (p *plan) checkMemory(source table.Keyed) error {
	if p.held > MaxHeld {
		return fmt.Errorf("%w: a query would hold more than %d MiB of IDs and sort keys from %s; "+
			"narrow it by a longer prefix or by bounds",
			kv.ErrTooLarge, MaxHeld>>20, source.Title())
	}
	return p.call.Hold(p.held)
}

// holdRecord counts a record that is about to join a page. Its stored size stands for its value's.
func (p *plan) holdRecord(rec *fetched) error {
	p.pageBytes += len(rec.raw)
	p.held += len(rec.raw)
	if p.held > MaxHeld {
		return fmt.Errorf("%w: a page of %s would hold more than %d MiB; lower Query.Limit, or "+
			"use All", kv.ErrTooLarge, p.table.Title(), MaxHeld>>20)
	}
	return p.call.Hold(p.held)
}
