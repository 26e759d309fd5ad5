package indexing

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// ExpiryTally counts the records whose expiries differ from what Options.Expires says.
type ExpiryTally struct {
	// Ranks are those of the table. The caller sets them before it adds a record.
	Ranks format.Ranks

	// Early counts the records that expire before the function says, and that a check lengthens.
	Early int
	// Due counts the other records that differ, and have a lower rank. Expires.N changes them.
	Due int
	// DueToStay counts those of Due about which the function says "never".
	DueToStay int
	// Late counts the other records that stay over table.ExpiryGrace too long.
	Late int
	// Expiring counts the other records that expire, although the function says "never".
	Expiring int

	// Timed is the ID of the first record of another rank to which the function gives a time.
	Timed string
	// Stray is the lowest rank of a record that lies below Ranks.Lowest, or nil. A process of v0.9
	// can leave such a record, because it does not know ranks.
	Stray *int

	going   int           // the records that the function would leave no more than the grace
	example format.Record // the first one that differs
	want    time.Time     // what the function has said about it
}

// differing returns how many records differ.
func (e *ExpiryTally) differing() int { return e.Early + e.Due + e.Late + e.Expiring }

// NoteRank keeps Stray up to date.
func (e *ExpiryTally) NoteRank(rec *format.Record) {
	rank := e.Ranks.Of(rec)
	if rank < e.Ranks.Lowest && (e.Stray == nil || rank < *e.Stray) {
		e.Stray = new(rank)
	}
}

// Add counts a record with its value, if its expiry differs.
func (e *ExpiryTally) Add(t *table.Table, n *kv.Node, rec *format.Record, v any) {
	want, ok := t.ExpiryOfStored(v)
	if !ok {
		return
	}
	rank := e.Ranks.Of(rec)
	if e.Timed == "" && !want.IsZero() && rank != t.Rank() {
		e.Timed = rec.ID
	}
	if want.Equal(rec.Expires) {
		return
	}
	graceEnd := n.Now().Add(table.ExpiryGrace)
	isEarly := table.IsLater(want, rec.Expires)
	isLate := !isEarly && table.IsLater(rec.Expires, want.Add(table.ExpiryGrace)) &&
		table.IsLater(rec.Expires, graceEnd)
	isNewer := rec.Version > t.Options.Version // the function may have misread it
	switch {
	case isEarly && (!want.IsZero() || t.MayRemoveExpiry(e.Ranks, rec, v)):
		e.Early++
	case isNewer || (!isEarly && !isLate):
		return
	case rank < t.Rank():
		e.Due++
		if isEarly {
			e.DueToStay++
		}
	case isLate:
		e.Late++
	default:
		e.Expiring++
	}
	if isLate && want.Before(graceEnd) {
		e.going++
	}
	if e.differing() == 1 {
		e.example = *rec
		e.example.Data = bytes.Clone(rec.Data)
		e.want = want
	}
}

// IsConfirmed reports whether a record differs, and the function keeps its answer for some time.
// One that reads a clock or draws lots says nothing about a stored record.
func (e *ExpiryTally) IsConfirmed(
	ctx context.Context, t *table.Table, over time.Duration,
) (bool, error) {
	if e.differing() == 0 {
		return false, nil
	}
	if t.Options.Expires == nil {
		return true, nil
	}
	const calls = 16
	for range calls {
		if !steps.Sleep(ctx, over/calls) {
			return false, ctx.Err()
		}
		again, _ := t.ExpiryOfRecord(&e.example)
		if !again.Equal(e.want) {
			return false, nil
		}
	}
	return true, nil
}

// Describe gives an example, and says how many of some records differ.
func (e *ExpiryTally) Describe(t *table.Table, read int) string {
	text := func(at time.Time) string {
		if at.IsZero() {
			return "never"
		}
		return at.UTC().Format(time.RFC3339Nano)
	}
	return fmt.Sprintf("record %q of table %q expires %s, and by this build's Options.Expires %s; "+
		"%d of the %d records read differ, and %d would have only 24 hours left", e.example.ID,
		t.Name, text(e.example.Expires), text(e.want), e.differing(), read, e.going)
}
