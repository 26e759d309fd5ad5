package admin

import (
	"bytes"
	"strings"

	"github.com/hessonite/kv/internal/jsonvalue/jsonescape"
	"github.com/hessonite/kv/internal/table/keypart"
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
		} else if value = jsonescape.Undo(value); bytes.Contains(value, q.Contains) {
			return true
		}
	}
	return false
}
