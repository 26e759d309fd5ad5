package table

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"uuid"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/keypart"
)

// Key is an ID or a key in an index, as the text that package keypart makes of its parts.
type Key struct{ Text string }

// AbsentKey is the key that has a nil pointer among its parts. No stored key has this text.
var AbsentKey = Key{"!-#"}

// NewKey makes a key of plain parts. Unlike kvtable.K, it takes no pointer and no key.
func NewKey(parts ...any) Key { return Key{}.with(parts...) }

// with returns the key with further plain parts at its end.
func (k Key) with(parts ...any) Key {
	b := []byte(k.Text)
	for _, part := range parts {
		b = keypart.Append(b, part)
	}
	return Key{string(b)}
}

// refuseUnsupportedPart is deferred in a write. It turns the panic of kvtable.K into an error,
// because no start can notice such a function before the table has a record.
func (t *Table) refuseUnsupportedPart(err *error) {
	p := recover()
	if p == nil {
		return
	}
	unsupported, ok := p.(keypart.UnsupportedError)
	if !ok {
		panic(p)
	}
	*err = fmt.Errorf("%w: table %q: %w", kv.ErrInvalid, t.Name, unsupported)
}

// IsZero reports whether the key has no parts.
func (k Key) IsZero() bool { return k.Text == "" }

// IsNone reports whether a key leaves a record out of an index.
func (k Key) IsNone() bool { return k.IsZero() || k == AbsentKey }

// IsTooLong reports whether a key is longer than any that a record can have.
func (k Key) IsTooLong() bool { return len(k.Text) > MaxKeySize }

// String returns the key as it stands in the store.
func (k Key) String() string { return k.Text }

// MarshalText implements encoding.TextMarshaler. It returns only ASCII.
func (k Key) MarshalText() ([]byte, error) { return keypart.ASCII(k.Text), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (k *Key) UnmarshalText(text []byte) (err error) {
	*k, err = ParseKey(string(text))
	return err
}

// ParseKey undoes String and MarshalText. Its error matches kv.ErrInvalid.
func ParseKey(text string) (Key, error) {
	k := NewKey(Key{text}.Parts()...)
	ascii, _ := k.MarshalText()
	if k.Text != text && string(ascii) != text {
		return Key{}, fmt.Errorf("%w: %.100q is no key of a table", kv.ErrInvalid, text)
	}
	return k, nil
}

// Parts returns the parts of the key, as keypart.Parse does.
func (k Key) Parts() (parts []any) {
	if k == AbsentKey {
		return nil
	}
	for _, part := range keypart.Split(k.Text) {
		parts = append(parts, keypart.Parse(part))
	}
	return parts
}

// Quoted returns the key for a message, such as ("rock night", 12). Each part is as kvctl takes it.
func (k Key) Quoted() string {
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

// FirstPart returns the text of a key's first part, or "".
func FirstPart(k Key) string { return k.Text[:strings.IndexByte(k.Text, '#')+1] }

// HasPrefix is strings.HasPrefix for a string or for bytes, which it does not copy.
func HasPrefix[S string | []byte](s S, prefix string) bool {
	return len(s) >= len(prefix) && string(s[:len(prefix)]) == prefix
}
