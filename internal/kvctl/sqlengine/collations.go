package sqlengine

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const timeCollation, numeralCollation = "instant", "numeral"

// TimeLayout is the form of a time in SQL, always in UTC. It is that of SQLite's datetime(), and so
// compares with the results of that function as text.
const TimeLayout = "2006-01-02 15:04:05.999999999"

// ParseTime reads a time as SQLite, PostgreSQL and RFC 3339 write it. One without an offset is in
// UTC.
func ParseTime(text string) (time.Time, error) {
	spaced := strings.Replace(text, "T", " ", 1)
	for _, clock := range []string{time.DateTime, "2006-01-02 15:04", time.DateOnly} {
		for _, zone := range []string{"", "Z07:00", "Z07", "Z0700", " Z07:00"} {
			if t, err := time.Parse(clock+zone, spaced); err == nil {
				return t, nil
			}
		}
	}
	return time.Time{}, fmt.Errorf("%.60q is no time; write one as '2027-01-31', "+
		"'2027-01-31 23:00:00' in UTC, or '2027-01-31 23:00:00+01:00'", text)
}

// compareTimes compares texts by the instants that they name. It fails the statement for any other
// text, which would silently select the wrong rows.
func (s *Statement) compareTimes(a, b []byte) int {
	if isCanonicalTime(a) && isCanonicalTime(b) {
		return bytes.Compare(a, b)
	}
	x, errX := ParseTime(string(a))
	y, errY := ParseTime(string(b))
	_ = s.fail(cmp.Or(errX, errY))
	return x.Compare(y)
}

// isCanonicalTime reports whether a text is what TimeLayout makes of some time.
func isCanonicalTime(text []byte) bool {
	t, err := time.Parse(TimeLayout, string(text))
	var buffer [len(TimeLayout)]byte
	return err == nil && bytes.Equal(t.AppendFormat(buffer[:0], TimeLayout), text)
}

// compareNumerals compares numerals by their values, exactly. Other texts follow them, in the order
// of their bytes.
func compareNumerals(a, b []byte) int {
	x, isX := parseNumeral(a)
	y, isY := parseNumeral(b)
	switch {
	case isX && isY:
		return cmp.Or(cmp.Compare(x.sign, y.sign),
			x.sign*cmp.Or(cmp.Compare(x.exponent, y.exponent), strings.Compare(x.digits, y.digits)))
	case isX:
		return -1
	case isY:
		return 1
	}
	return bytes.Compare(a, b)
}

// numeral is the number sign × 0.digits × 10^exponent.
type numeral struct {
	sign     int
	digits   string // without zeros at either end
	exponent int
}

// numeralPattern leaves out codes such as 007 and 12e4, which must not equal 7 and 120000.
var numeralPattern = regexp.MustCompile(`^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][-+]\d{1,4})?$`)

func parseNumeral(text []byte) (n numeral, ok bool) {
	if !numeralPattern.Match(text) {
		return n, false
	}
	amount, isNegative := strings.CutPrefix(string(text), "-")
	if at := strings.IndexAny(amount, "eE"); at >= 0 {
		n.exponent, _ = strconv.Atoi(amount[at+1:])
		amount = amount[:at]
	}
	whole, fraction, _ := strings.Cut(amount, ".")
	n.digits = strings.TrimLeft(whole+fraction, "0")
	n.exponent += len(n.digits) - len(fraction)
	n.digits = strings.TrimRight(n.digits, "0")
	switch {
	case n.digits == "":
	case isNegative:
		n.sign = -1
	default:
		n.sign = 1
	}
	return n, true
}
