package words

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/dustin/go-humanize"
)

// Count returns a number and what it counts: "1 slot", "16,384 slots".
func Count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return Number(int64(n)) + " " + what + "s"
}

// Small spells out a number from two to five.
func Small(n int) string {
	if n < 2 || n > 5 {
		return Number(int64(n))
	}
	return [...]string{"two", "three", "four", "five"}[n-2]
}

// Number returns a number with its thousands separated, or a dash if it is not known.
func Number(n int64) string {
	if n < 0 {
		return "–"
	}
	s := strconv.FormatInt(n, 10)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// Bytes returns a number of bytes with a unit: "1.4 MiB". It returns a dash if it is not known.
func Bytes(n int64) string {
	if n < 0 {
		return "–"
	}
	return humanize.IBytes(uint64(n))
}

// byteCount finds the numbers of bytes in an error of the storage. Only the first number in such a
// text has a unit.
var byteCount = regexp.MustCompile(
	`(^| )\d{4,18} (bytes|more do|more are|expected do|are kept free)\b|fit into \d{4,18}\b`)

// WithUnits gives units to the numbers of bytes in a text. It works on the text, because the error
// may come from another node.
func WithUnits(s string) string {
	return byteCount.ReplaceAllStringFunc(s, func(found string) string {
		digits := strings.TrimFunc(found, func(r rune) bool { return !unicode.IsDigit(r) })
		n, _ := strconv.ParseInt(digits, 10, 64) // 18 digits fit
		return strings.TrimSuffix(strings.Replace(found, digits, Bytes(n), 1), " bytes")
	})
}

// Rate returns a rate in bytes per second with a unit.
func Rate(f float64) string { return Bytes(int64(f)) + "/s" }

// Duration returns a number of seconds in its two largest units: "2 h 5 min". It returns a dash if
// it is not known.
func Duration(seconds float64) string {
	switch {
	case seconds < 0 || math.IsNaN(seconds):
		return "–"
	case seconds > 100*365*86400:
		return "forever"
	case seconds == 0:
		return "0 s"
	case seconds < 1:
		return fmt.Sprintf("%.0f ms", math.Max(seconds*1000, 1))
	}
	n := int64(seconds)
	switch {
	case n < 60:
		return fmt.Sprintf("%d s", n)
	case n < 3600:
		return fmt.Sprintf("%d min %d s", n/60, n%60)
	case n < 86400:
		return fmt.Sprintf("%d h %d min", n/3600, n/60%60)
	}
	return fmt.Sprintf("%d d %d h", n/86400, n/3600%24)
}

// TimeLeft returns the time that something still takes. Below a second the exact time does not
// matter.
func TimeLeft(seconds float64) string {
	if seconds < 1 {
		return "less than 1 s left"
	}
	return Duration(seconds) + " left"
}

// Age returns how long ago t was. It is never negative, even if the clock was set back.
func Age(now, t time.Time) string { return Duration(math.Max(math.Floor(now.Sub(t).Seconds()), 0)) }

// Sentence returns a text with a capital letter at the start and a full stop at the end.
func Sentence(s string) string {
	r, n := utf8.DecodeRuneInString(s)
	if n == 0 {
		return s
	}
	s = string(unicode.ToUpper(r)) + s[n:]
	if !strings.ContainsAny(s[len(s)-1:], ".!?") {
		s += "."
	}
	return s
}

// HintForKvctl replaces the names of Go calls in an error's hint with the commands of kvctl.
func HintForKvctl(hint string) string {
	return strings.NewReplacer(
		"AssignSlots", "`kvctl assign`", "Detach", "`kvctl detach`", "Failover", "`kvctl failover`",
		"Forget", "`kvctl forget`", "call Join", "run `kvctl join`", "Reset", "`kvctl reset`",
		"Replicate", "`kvctl replicate`", "Status", "`kvctl status`",
		"look at the view", "run `kvctl status`", "cancel its context", "interrupt it",
		"Adopt", "-adopt", "Force", "-force", "GroupName", "-name",
	).Replace(hint)
}

// OfError returns the text of an error, or "" for none.
func OfError(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// RootCause returns the end of an error's first line, where a chain of errors names its cause.
func RootCause(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	if _, cause, found := strings.CutLast(line, ": "); found {
		line = cause
	}
	return strings.TrimSuffix(WithUnits(line), ".")
}

// Delay returns a delay in milliseconds, because Duration would round 1.9 s down to 1 s.
func Delay(seconds float64) string { return fmt.Sprintf("%.0f ms", seconds*1000) }

// ShortID returns the first part of an ID, which is all that people compare.
func ShortID(id string) string { return id[:min(8, len(id))] }

// SlotRanges returns a list of slots, shortened to fit on the page.
func SlotRanges(s string) string {
	const most = 60
	if len(s) <= most {
		return strings.ReplaceAll(s, ",", ", ")
	}
	return strings.ReplaceAll(s[:strings.LastIndexByte(s[:most], ',')], ",", ", ") + ", …"
}

// Bound is a count, or a lower bound of one.
type Bound struct {
	N       int
	AtLeast bool
}

// UpTo returns a count that stops at a limit.
func UpTo(n, limit int) Bound { return Bound{n, n >= limit} }

// String marks a lower bound with a plus.
func (b Bound) String() string {
	if b.AtLeast {
		return Number(int64(b.N)) + "+"
	}
	return Number(int64(b.N))
}
