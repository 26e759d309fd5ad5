package resp

import (
	"strconv"
	"strings"
)

// Clean makes a client's bytes fit for an error, which is one line.
func Clean(b []byte) string {
	return strings.Map(func(r rune) rune {
		if r == '\r' || r == '\n' {
			return ' '
		}
		return r
	}, string(b))
}

// ParseInt reads an integer as Redis does: no sign of plus, no leading zeros, nothing around it.
func ParseInt(b []byte) (int64, error) {
	if n, ok := shortInt(b); ok {
		return n, nil
	}
	if len(b) == 0 || len(b) > 20 {
		return 0, strconv.ErrSyntax
	}
	n, err := strconv.ParseInt(string(b), 10, 64)
	if err != nil {
		return 0, err
	}
	if strconv.FormatInt(n, 10) != string(b) {
		return 0, strconv.ErrSyntax
	}
	return n, nil
}

// shortInt reads what is most of what a client sends: up to nine digits.
func shortInt(b []byte) (n int64, ok bool) {
	if len(b) == 0 || len(b) > 9 || b[0] == '0' {
		return 0, false
	}
	for _, c := range b {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = 10*n + int64(c-'0')
	}
	return n, true
}
