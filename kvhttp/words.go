package kvhttp

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// This file formats numbers and times for the page.

// count returns a number and what it counts: "1 slot", "16,384 slots".
func count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return grouped(int64(n)) + " " + what + "s"
}

// grouped returns a number with its thousands separated, or a dash if it is not known.
func grouped(n int64) string {
	if n < 0 {
		return "–"
	}
	s := strconv.FormatInt(n, 10)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// size returns a number of bytes with a unit: "1.4 MiB". It returns a dash if it is not known.
func size(n int64) string {
	if n < 0 {
		return "–"
	}
	if n < 1<<10 {
		return fmt.Sprintf("%d B", n)
	}
	f, unit := float64(n)/(1<<10), 0
	for ; f >= 1023.95 && unit < 4; unit++ {
		f /= 1 << 10
	}
	if f >= 99.95 {
		return fmt.Sprintf("%.0f %ciB", f, "KMGTP"[unit])
	}
	return fmt.Sprintf("%.1f %ciB", f, "KMGTP"[unit])
}

// byteCount finds the numbers of bytes in an error of the storage. Only the first number in such a
// text has a unit.
var byteCount = regexp.MustCompile(
	`(^| )\d{4,18} (bytes|more do|more are|expected do|are kept free)\b|fit into \d{4,18}\b`)

// readable gives units to the numbers of bytes in a text. It works on the text, because the error
// may come from another node.
func readable(s string) string {
	return byteCount.ReplaceAllStringFunc(s, func(found string) string {
		digits := strings.TrimFunc(found, func(r rune) bool { return !unicode.IsDigit(r) })
		n, _ := strconv.ParseInt(digits, 10, 64) // 18 digits fit
		return strings.TrimSuffix(strings.Replace(found, digits, size(n), 1), " bytes")
	})
}

// rate returns a rate in bytes per second with a unit.
func rate(f float64) string { return size(int64(f)) + "/s" }

// span returns a number of seconds in its two largest units: "2 h 5 min". It returns a dash if it
// is not known.
func span(seconds float64) string {
	switch {
	case seconds < 0 || math.IsNaN(seconds):
		return "–"
	case seconds > 100*365*86400:
		return "for ever"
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

// left returns the time that something still takes. Below a second the exact time does not matter.
func left(seconds float64) string {
	if seconds < 1 {
		return "less than 1 s left"
	}
	return span(seconds) + " left"
}

// age returns how long ago t was. It is never negative, even if the clock was set back.
func age(now, t time.Time) string { return span(math.Max(math.Floor(now.Sub(t).Seconds()), 0)) }

// sentence returns a text with a capital letter at the start and a full stop at the end.
func sentence(s string) string {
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
