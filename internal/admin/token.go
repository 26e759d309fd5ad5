package admin

import (
	"strings"

	"github.com/hessonite/kv/internal/textfile"
)

// TokenIn returns the token in the content of a file, without the white space at its ends. Half a
// character at the end goes too: one is left of UTF-16 if the caller has trimmed a line end.
func TokenIn(content string) string {
	return strings.TrimSpace(strings.TrimSuffix(textfile.Text([]byte(content)), "\ufffd"))
}
