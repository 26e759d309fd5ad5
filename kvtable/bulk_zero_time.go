package kvtable

import (
	"fmt"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/keypart"
)

// checkZeroTime refuses a DeleteAll that has only an upper bound on a time, if its span has a
// record with the zero time there. That sorts before all others, but mostly means that the record
// has no time: it is still open, or is older than the field.
func (t *table) checkZeroTime(from keyed, r kv.Reader, q Query, whole span) error {
	uppers := []string{q.To.text}
	if !q.Until.IsZero() {
		uppers = append(uppers, q.Prefix.text+q.Until.text)
	}
	for _, upper := range uppers {
		head := "" // the parts before the one in hand
		for _, part := range keypart.Split(upper) {
			if keypart.TypeOf(part) == keypart.Time && !q.boundsFromBelow(head) {
				if err := t.refuseZeroTime(from, r, q, whole, head); err != nil {
					return err
				}
			}
			head += part
		}
	}
	return nil
}

// boundsFromBelow reports whether a query gives a least value to the part that follows some others.
func (q Query) boundsFromBelow(head string) bool {
	reaches := func(lower string) bool { return len(lower) > len(head) && hasPrefix(lower, head) }
	return reaches(q.From.text) || reaches(q.Prefix.text+q.Since.text)
}

// refuseZeroTime fails if a span has a key in which the zero time follows head.
func (t *table) refuseZeroTime(from keyed, r kv.Reader, q Query, in span, head string) error {
	zero := t.keys.Stored(head + K(time.Time{}).text)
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
