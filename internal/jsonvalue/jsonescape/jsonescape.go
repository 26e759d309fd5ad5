package jsonescape

import (
	"bytes"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Undo replaces all escapes.
func Undo(b []byte) []byte { return replace(b, func(rune) bool { return true }) }

// Readable replaces the escapes that JSON does not need, such as \u003c for "<". Valid JSON stays
// valid, and means the same.
func Readable(b []byte) []byte {
	return replace(b, func(r rune) bool { return r != '"' && r != '\\' && unicode.IsPrint(r) })
}

// replace replaces the escapes of the characters that are wanted.
func replace(b []byte, wanted func(rune) bool) []byte {
	out := make([]byte, 0, len(b))
	for {
		i := bytes.IndexByte(b, '\\')
		if i < 0 || i == len(b)-1 {
			return append(out, b...)
		}
		out = append(out, b[:i]...)
		r, size := escapeAt(b[i:])
		if wanted(r) {
			out = utf8.AppendRune(out, r)
		} else {
			out = append(out, b[i:i+size]...)
		}
		b = b[i+size:]
	}
}

// escapeAt decodes what b begins with, which is a backslash and at least one more byte.
func escapeAt(b []byte) (r rune, size int) {
	const letters, meanings = `"\/bfnrt`, "\"\\/\b\f\n\r\t"
	if letter := strings.IndexByte(letters, b[1]); letter >= 0 {
		return rune(meanings[letter]), 2
	}
	unit := codeUnit(b)
	if unit < 0 {
		return '\\', 1
	} else if pair := utf16.DecodeRune(unit, codeUnit(b[unitSize:])); pair != utf8.RuneError {
		return pair, 2 * unitSize
	}
	return unit, unitSize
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
