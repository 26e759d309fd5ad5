package kvtable

import (
	"fmt"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/keypart"
)

// This file keeps a DeleteAll that has only an upper bound on a time from the records with the zero
// time. That sorts before all others, but mostly means that the record has no time: it is still
// open, or is older than the field.

// openTimes returns, for each time that a query bounds only from above, the parts before it.
func (q coreQuery) openTimes() (heads []string) {
	uppers := []string{q.To.text}
	if !q.Until.IsZero() {
		uppers = append(uppers, q.Prefix.text+q.Until.text)
	}
	for _, upper := range uppers {
		head := "" // the parts before the one in hand
		for _, part := range keypart.Split(upper) {
			if keypart.TypeOf(part) == keypart.Time && !q.boundsFromBelow(head) {
				heads = append(heads, head)
			}
			head += part
		}
	}
	return heads
}

// boundsFromBelow reports whether a query gives a least value to the part that follows some others.
func (q coreQuery) boundsFromBelow(head string) bool {
	reaches := func(lower string) bool { return len(lower) > len(head) && hasPrefix(lower, head) }
	return reaches(q.From.text) || reaches(q.Prefix.text+q.Since.text)
}

// zeroTimeAfter returns the prefix of the places in which the zero time follows head.
func (t *table) zeroTimeAfter(head string) string {
	return t.keys.Stored(head + newKey(time.Time{}).text)
}

// checkZeroTime refuses the query if its span has such a record.
func (t *table) checkZeroTime(from keyed, r kv.Reader, q coreQuery, whole span) error {
	for _, head := range q.openTimes() {
		if err := t.refuseZeroTime(from, r, q, whole, head); err != nil {
			return err
		}
	}
	return nil
}

// sparingZeroTime narrows matches, so that such a record stays if it is written after the check.
func (t *table) sparingZeroTime(q coreQuery, matches matchFunc) matchFunc {
	for _, head := range q.openTimes() {
		zero, inSpan := t.zeroTimeAfter(head), matches
		behind := []byte(zero)
		behind[len(behind)-1]++ // that is the end of a part, or of a hash tag
		matches = func(s schema, in span, rec *record) bool {
			return inSpan(s, in.notBelow(string(behind)), rec) || inSpan(s, in.below(zero), rec)
		}
	}
	return matches
}

// refuseZeroTime fails if a span has a key in which the zero time follows head.
func (t *table) refuseZeroTime(from keyed, r kv.Reader, q coreQuery, in span, head string) error {
	zero := t.zeroTimeAfter(head)
	if !strings.HasPrefix(zero, in.prefix) {
		return nil
	}
	in.prefix = zero
	place, err := from.first(r, in)
	if err != nil || place == "" {
		return err
	}
	bound := "Since: kvtable.K("
	if head != q.Prefix.text {
		bound = "From: kvtable.K(the parts before the time, "
	}
	return fmt.Errorf("%w: DeleteAll has only an upper bound on a time, so it would also delete the "+
		"records of %s that have the zero time; to keep them, add %[3]stime.Time{}.Add(1)), and to "+
		"delete them, add %[3]stime.Time{})", kv.ErrInvalid, from.title(), bound)
}
