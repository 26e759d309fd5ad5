package sqlengine

import (
	"slices"
	"strings"
	"time"
	"unicode/utf8"
	"uuid"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/table/keypart"
)

// This file has the values of _id1, _id2 and so on, and the way back from a value to the keys.

// idValue returns an encoded field of an ID as SQL has it. fieldsEqualTo must undo it.
func idValue(field string) any {
	switch v := keypart.Parse(field).(type) {
	case bool:
		return boolValue(v)
	case uint64:
		return uintValue(v)
	case [16]byte:
		return uuid.UUID(v).String()
	case time.Time:
		return v.UTC().Format(TimeLayout)
	case string:
		return textOrBlob(v)
	default:
		return v
	}
}

// textOrBlob returns a blob for bytes that are no UTF-8.
func textOrBlob(text string) any {
	if utf8.ValidString(text) {
		return text
	}
	return []byte(text)
}

// fieldsEqualTo returns all encoded fields of IDs whose value may equal a constant. It returns nil
// if it cannot list them.
func (s *Statement) fieldsEqualTo(constant any) (fields []string) {
	add := func(v any) { fields = append(fields, string(keypart.Append(nil, v))) }
	switch v := constant.(type) {
	case int64:
		if hasWord(s.tokens, "cast") {
			return nil // CAST(7 AS INTEGER) also equals the texts '7' and '07.0'
		}
		add(v)
		add(float64(v))
		if v == 0 || v == 1 {
			add(v == 1)
		}
	case string:
		add(v)
		if id, err := uuid.Parse(v); err == nil {
			add([16]byte(id))
		}
		if t, err := time.Parse(TimeLayout, v); err == nil {
			add(t)
		}
	case []byte:
		add(v)
		if n, isUint := Uint(v); isUint {
			add(n)
		}
	}
	return fields
}

// maxPrefixes bounds the prefixes of one use of a table. Further fields of the ID do not narrow.
const maxPrefixes = 64

// prefixesOf returns the prefixes of the IDs whose fields are among those listed for each position.
func prefixesOf(id [][]string) []string {
	prefixes := []string{""}
	for _, fields := range id {
		if fields == nil || len(prefixes)*len(fields) > maxPrefixes {
			break
		}
		var longer []string
		for _, prefix := range prefixes {
			for _, field := range fields {
				longer = append(longer, prefix+field)
			}
		}
		prefixes = longer
	}
	return prefixes
}

// isWhole reports whether nothing narrows the read of the table.
func (t *virtualTable) isWhole() bool {
	return t.statement.options.Tenants == nil && slices.Contains(t.prefixes, "")
}

// keyPrefixes returns what to read of the table. It asks for both layouts, because a table whose
// records were imported may have no schema that tells.
func (t *virtualTable) keyPrefixes() (keys []admin.KeyPrefix) {
	records := layoutOf(t.Name).Records()
	for _, prefix := range withinTenants(t.prefixes, t.statement.options.Tenants) {
		keys = append(keys, []byte(records+prefix), []byte(records+keypart.Tagged(prefix)))
	}
	return keys
}

// withinTenants returns the part of some prefixes that belongs to the tenants, if there are any.
func withinTenants(prefixes, tenants []string) []string {
	switch {
	case tenants == nil:
		return prefixes
	case slices.Contains(prefixes, ""):
		return tenants
	}
	return slices.DeleteFunc(slices.Clone(prefixes), func(prefix string) bool {
		return !slices.ContainsFunc(tenants, func(tenant string) bool {
			return strings.HasPrefix(prefix, tenant)
		})
	})
}
