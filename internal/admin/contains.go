package admin

import (
	"bytes"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/hessonite/kv/internal/keypart"
)

// Accepts reports whether an entry meets Contains. An operator types a text as its author did, so
// Accepts also looks behind the escapes of JSON, and those in the keys of tables.
func (q Query) Accepts(key, value []byte) bool {
	if bytes.Contains(key, q.Contains) || bytes.Contains(value, q.Contains) {
		return true
	}
	if bytes.HasPrefix(key, []byte(TableRoot)) && bytes.ContainsAny(key, "%|") {
		text, _ := keypart.Parse(string(key)).(string)
		if strings.Contains(text, string(q.Contains)) {
			return true
		}
	}
	for range 2 { // a string of JSON may hold JSON
		if bytes.IndexByte(value, '\\') < 0 {
			break
		} else if value = unescaped(value); bytes.Contains(value, q.Contains) {
			return true
		}
	}
	return false
}

// unescaped replaces the escapes of JSON in any bytes, and leaves all else as it is.
func unescaped(b []byte) []byte {
	const letters, meanings = `"\/bfnrt`, "\"\\/\b\f\n\r\t"
	out := make([]byte, 0, len(b))
	for {
		i := bytes.IndexByte(b, '\\')
		if i < 0 || i == len(b)-1 {
			return append(out, b...)
		}
		out, b = append(out, b[:i]...), b[i:]
		r, size := '\\', 1
		if letter := strings.IndexByte(letters, b[1]); letter >= 0 {
			r, size = rune(meanings[letter]), 2
		} else if unit := codeUnit(b); unit >= 0 {
			r, size = unit, unitSize
			if pair := utf16.DecodeRune(unit, codeUnit(b[size:])); pair != utf8.RuneError {
				r, size = pair, 2*unitSize
			}
		}
		out, b = utf8.AppendRune(out, r), b[size:]
	}
}

const unitSize = len(`\u0000`)

// codeUnit returns the number in an escape like \u0026 that b begins with, or -1.
func codeUnit(b []byte) rune {
	if len(b) >= unitSize && b[0] == '\\' && b[1] == 'u' {
		if unit, err := strconv.ParseUint(string(b[2:unitSize]), 16, 16); err == nil {
			return rune(unit)
		}
	}
	return -1
}
