package cascade

import (
	"fmt"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/keypart"
)

// This file keeps a DeleteAll that has only an upper bound on a time from the records with the zero
// time. That sorts before all others, but mostly means that the record has no time: it is still
// open, or is older than the field.

// openTimes returns, for each time that a query bounds only from above, the parts before it.
func openTimes(q table.Query) (heads []string) {
	uppers := []string{q.To.Text}
	if !q.Until.IsZero() {
		uppers = append(uppers, q.Prefix.Text+q.Until.Text)
	}
	for _, upper := range uppers {
		head := "" // the parts before the one in hand
		for _, part := range keypart.Split(upper) {
			if keypart.TypeOf(part) == keypart.Time && !boundsFromBelow(q, head) {
				heads = append(heads, head)
			}
			head += part
		}
	}
	return heads
}

// boundsFromBelow reports whether a query gives a least value to the part that follows some others.
func boundsFromBelow(q table.Query, head string) bool {
	reaches := func(lower string) bool {
		return len(lower) > len(head) && table.HasPrefix(lower, head)
	}
	return reaches(q.From.Text) || reaches(q.Prefix.Text+q.Since.Text)
}

// zeroTimeAfter returns the prefix of the places in which the zero time follows head.
func zeroTimeAfter(t *table.Table, head string) string {
	return t.Keys.Stored(head + table.NewKey(time.Time{}).Text)
}

// checkZeroTime refuses the query if its span has a record with such a zero time.
func checkZeroTime(
	t *table.Table, from table.Keyed, r kv.Reader, q table.Query, whole table.Span,
) error {
	for _, head := range openTimes(q) {
		if err := refuseZeroTime(t, from, r, q, whole, head); err != nil {
			return err
		}
	}
	return nil
}

// sparingZeroTime narrows matches, so that such a record stays if it is written after the check.
func sparingZeroTime(t *table.Table, q table.Query, matches matchFunc) matchFunc {
	for _, head := range openTimes(q) {
		zero := zeroTimeAfter(t, head)
		inSpan := matches
		behind := []byte(zero)
		behind[len(behind)-1]++ // that is the end of a part, or of a hash tag
		matches = func(s format.Schema, in table.Span, rec *format.Record) bool {
			return inSpan(s, in.NotBelow(string(behind)), rec) || inSpan(s, in.Below(zero), rec)
		}
	}
	return matches
}

// refuseZeroTime fails if a span has a key in which the zero time follows head.
func refuseZeroTime(
	t *table.Table, from table.Keyed, r kv.Reader, q table.Query, in table.Span, head string,
) error {
	zero := zeroTimeAfter(t, head)
	if !strings.HasPrefix(zero, in.Prefix) {
		return nil
	}
	in.Prefix = zero
	place, err := from.First(r, in)
	if err != nil {
		return err
	}
	if place == "" {
		return nil
	}
	bound := "Since: kvtable.K("
	if head != q.Prefix.Text {
		bound = "From: kvtable.K(the parts before the time, "
	}
	return fmt.Errorf("%w: DeleteAll has only an upper bound on a time, so it would also delete "+
		"the records of %s that have the zero time; to keep them, add %[3]stime.Time{}.Add(1)), "+
		"and to delete them, add %[3]stime.Time{})", kv.ErrInvalid, from.Title(), bound)
}
