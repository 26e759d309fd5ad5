package kvtable

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"uuid"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/keypart"
)

// ParseKey returns the key of a text that Key.String or Key.MarshalText has made. Its error matches
// kv.ErrInvalid.
func ParseKey(text string) (Key, error) {
	k, err := coreParseKey(text)
	return publicKey(k), err
}

// ParseKey undoes String and MarshalText. Its error matches kv.ErrInvalid.
func coreParseKey(text string) (coreKey, error) {
	k := newKey(coreKey{text}.Parts()...)
	if ascii, _ := k.MarshalText(); k.text != text && string(ascii) != text {
		return coreKey{}, fmt.Errorf("%w: %.100q is no key of a table", kv.ErrInvalid, text)
	}
	return k, nil
}

// Parts returns the fields of the key, as string, int64, float64, bool, time.Time in UTC, or
// [16]byte. Byte slices come back as strings. An integer is a uint64 only if no int64 holds it.
func (k Key) Parts() (parts []any) { return k.core().Parts() }

// Parts returns the parts of the key, as keypart.Parse does.
func (k coreKey) Parts() (parts []any) {
	if k == absent {
		return nil
	}
	for _, part := range keypart.Split(k.text) {
		parts = append(parts, keypart.Parse(part))
	}
	return parts
}

// quoted returns the key for a message, such as ("rock night", 12). Each part is as kvctl takes it.
func (k coreKey) quoted() string {
	var words []string
	for _, part := range k.Parts() {
		switch v := part.(type) {
		case string:
			part = strconv.Quote(v)
		case [16]byte:
			part = uuid.UUID(v)
		case time.Time:
			part = v.Format(time.RFC3339Nano)
		}
		words = append(words, fmt.Sprint(part))
	}
	return "(" + strings.Join(words, ", ") + ")"
}
