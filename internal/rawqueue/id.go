package rawqueue

import (
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// An ID is the time at which its job was first due, a serial number, and random text. Marks may
// follow, and then a lane.
const (
	timeDigits = 11
	bareID     = timeDigits + 6 + 12
	maxID      = 2 * MaxLaneSize

	markPrompt = "n" // the job was put to run now
	markNew    = "x" // its queue keys are of the new kind
)

func newID(due, now time.Time, serial uint32, marks string) string {
	millis := min(max(due.UnixMilli(), now.UnixMilli(), 0), 1<<44-1)
	return fmt.Sprintf("%011x%06x%.12s%s", millis, serial%(1<<24), rand.Text(), marks)
}

// isID reports whether a text from outside may go into a key as an ID.
func isID(id string) bool {
	return id != "" && len(id) <= maxID && !strings.ContainsAny(id, "/{}")
}

// The short form of an ID is the first of its random characters.
const shortFrom, shortSize = timeDigits + 6, 8

// ShortID returns enough of an ID to tell jobs apart. Its beginning is much the same in all.
func ShortID(id string) string {
	if len(id) < shortFrom+shortSize {
		return id
	}
	return id[shortFrom : shortFrom+shortSize]
}

// IsShortID reports whether a text has the length of a short ID.
func IsShortID(text string) bool { return len(text) == shortSize }

func hasMark(id, mark string) bool {
	marks, _, _ := strings.Cut(id[min(len(id), bareID):], laneMark)
	return strings.Contains(marks, mark)
}

// firstDue returns when a job was first due, to the millisecond, or the zero time if its ID does
// not tell.
func firstDue(id string) time.Time {
	millis, err := strconv.ParseUint(id[:min(len(id), timeDigits)], 16, 64)
	if err != nil {
		return time.Time{}
	}
	return time.UnixMilli(int64(millis))
}

// isFirstWait reports whether a waiting job still has the due time with which it was put.
func isFirstWait(qkey string) bool {
	return DueOf(qkey).UnixMilli() == firstDue(IDOf(qkey)).UnixMilli()
}

// IsPrompt reports whether a waiting job is due whatever its queue key says. It was put without a
// delay, so a later time only shows that the producer's clock was ahead.
func IsPrompt(qkey string) bool { return hasMark(IDOf(qkey), markPrompt) && isFirstWait(qkey) }
