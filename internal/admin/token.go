package admin

import (
	"encoding/binary"
	"strings"
	"unicode/utf16"
)

// TokenIn returns the token in the content of a file. It drops the white space at the ends, and a
// byte-order mark. It also decodes UTF-16, which `>` of PowerShell writes.
func TokenIn(content string) string {
	switch {
	case strings.HasPrefix(content, "\xff\xfe"):
		content = fromUTF16([]byte(content), binary.LittleEndian)
	case strings.HasPrefix(content, "\xfe\xff"):
		content = fromUTF16([]byte(content), binary.BigEndian)
	}
	return strings.TrimSpace(strings.TrimPrefix(content, "\ufeff"))
}

// fromUTF16 ignores an odd byte at the end. One is left if the caller has trimmed a line end.
func fromUTF16(b []byte, order binary.ByteOrder) string {
	units := make([]uint16, len(b)/2)
	for i := range units {
		units[i] = order.Uint16(b[2*i:])
	}
	return string(utf16.Decode(units))
}
