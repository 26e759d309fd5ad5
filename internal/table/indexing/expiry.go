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

// ExpiryTally counts the records whose expiries contradict Options.Expires.
type ExpiryTally struct {
	Early int // they expire before the function says
	Late  int // they expire over table.ExpiryGrace after both that time and now
	going int // of the late ones, those that the function leaves no more than the grace

	example format.Record // the first of them all
	want    time.Time     // what the function has said about it
}

// Add counts a record with its value, if that is a contradiction.
func (e *ExpiryTally) Add(t *table.Table, n *kv.Node, rec *format.Record, v any) {
	want, ok := t.ExpiryOfStored(v)
	if !ok || want.Equal(rec.Expires) {
		return
	}
	graceEnd := n.Now().Add(table.ExpiryGrace)
	switch {
	case table.IsLater(want, rec.Expires):
		e.Early++
	case table.IsLater(rec.Expires, want.Add(table.ExpiryGrace)) &&
		table.IsLater(rec.Expires, graceEnd):
		e.Late++
		if want.Before(graceEnd) {
			e.going++
		}
	default:
		return
	}
	if e.Early+e.Late == 1 {
		e.example = *rec
		e.example.Data = bytes.Clone(rec.Data)
		e.want = want
	}
}

// IsConfirmed reports whether there is a contradiction, and the function keeps its answer for over
// a second. One that reads a clock or draws lots says nothing about a stored record.
func (e *ExpiryTally) IsConfirmed(ctx context.Context, t *table.Table) (bool, error) {
	if e.Early+e.Late == 0 {
		return false, nil
	}
	if t.Options.Expires == nil {
		return true, nil
	}
	for i := range time.Duration(16) { // the pauses add up to 1.2 s
		if !steps.Sleep(ctx, i*10*time.Millisecond) {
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
		t.Name, text(e.example.Expires), text(e.want), e.Early+e.Late, read, e.going)
}
