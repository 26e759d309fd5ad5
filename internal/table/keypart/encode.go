package keypart

import (
	"encoding/hex"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"time"
)

// The characters that structure a key. They sort below all that a part contains, so a key sorts
// before the keys that it is a prefix of.
const (
	tagged    = '!' // begins a part that is no text
	endOfPart = '#'
	escape    = '%' // for itself and all bytes below it
	// A brace would make the text behind it a hash tag, and so put many keys into one slot. Its
	// escape is its neighbour, which keeps the order.
	braceEscape = '|'
)

// The tags of parts. Integers have the letters from 'H' to 't', which tell their length.
const (
	tagFalse = '0'
	tagTrue  = '1'
	tagTime  = '@'
	tagUUID  = 'u'
	tagFloat = 'x'
)

const timeOfYear = "-01-02T15:04:05.000000000"

// Append appends one part to a key. It panics for a type that no part can have.
func Append(key []byte, part any) []byte { return append(appendPart(key, part), endOfPart) }

// Beginning returns what the parts begin with whose text begins with text.
func Beginning(text string) string { return string(appendText(nil, text)) }

// ASCII returns a key with all other bytes escaped. Parse takes that too.
func ASCII(key string) []byte {
	b := make([]byte, 0, len(key))
	for _, c := range []byte(key) {
		if c >= 0x7f {
			b = appendEscaped(b, c)
		} else {
			b = append(b, c)
		}
	}
	return b
}

// appendPart appends a part without its end. A named type is encoded as its underlying one.
func appendPart(b []byte, part any) []byte {
	if t, isTime := part.(time.Time); isTime { // the conversion below allocates
		return appendTime(b, t)
	}
	v := reflect.ValueOf(part)
	switch {
	case !v.IsValid(): // nil, which no key can have
	case v.Kind() == reflect.String:
		return appendText(b, v.String())
	case v.CanInt() && v.Int() < 0:
		return appendInteger(append(b, tagged), true, -uint64(v.Int()))
	case v.CanInt():
		return appendInteger(append(b, tagged), false, uint64(v.Int()))
	case v.CanUint():
		return appendInteger(append(b, tagged), false, v.Uint())
	case v.CanFloat():
		return fmt.Appendf(append(b, tagged, tagFloat), "%016x", orderedBits(v.Float()))
	case v.Kind() == reflect.Bool && v.Bool():
		return append(b, tagged, tagTrue)
	case v.Kind() == reflect.Bool:
		return append(b, tagged, tagFalse)
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return appendText(b, string(v.Bytes()))
	case v.Kind() == reflect.Array && v.CanConvert(reflect.TypeFor[[16]byte]()):
		id := v.Convert(reflect.TypeFor[[16]byte]()).Interface().([16]byte)
		return hex.AppendEncode(append(b, tagged, tagUUID), id[:])
	case v.CanConvert(reflect.TypeFor[time.Time]()):
		return appendTime(b, v.Convert(reflect.TypeFor[time.Time]()).Interface().(time.Time))
	}
	panic(UnsupportedError{fmt.Sprintf("%T", part)})
}

// UnsupportedError is the value of the panic for a part that no key can have.
type UnsupportedError struct{ Type string }

func (e UnsupportedError) Error() string {
	return "kvtable: a key cannot have a part of type " + e.Type
}

// appendTime writes the year, and then timeOfYear. AppendFormat would take several times as long.
func appendTime(b []byte, t time.Time) []byte {
	t = t.UTC()
	year, month, day := t.Date()
	hour, minute, second := t.Clock()
	b = appendInteger(append(b, tagged, tagTime), year < 0, uint64(max(year, -year)))
	b = appendPadded(b, "-00", int(month))
	b = appendPadded(b, "-00", day)
	b = appendPadded(b, "T00", hour)
	b = appendPadded(b, ":00", minute)
	b = appendPadded(b, ":00", second)
	return appendPadded(b, ".000000000", t.Nanosecond())
}

// appendPadded appends a pattern, and writes a number over the zeros at its end.
func appendPadded(b []byte, pattern string, n int) []byte {
	b = append(b, pattern...)
	for i := len(b) - 1; n > 0; i-- {
		b[i] = '0' + byte(n%10)
		n /= 10
	}
	return b
}

// appendText appends a text, and escapes the characters that structure a key.
func appendText(b []byte, text string) []byte {
	for i := range len(text) {
		switch c := text[i]; {
		case c <= escape:
			b = appendEscaped(b, c)
		case c == '{':
			b = append(b, braceEscape, '0')
		case c == braceEscape:
			b = append(b, braceEscape, '1')
		default:
			b = append(b, c)
		}
	}
	return b
}

func appendEscaped(b []byte, c byte) []byte {
	const digits = "0123456789ABCDEF"
	return append(b, escape, digits[c>>4], digits[c&15])
}

// appendInteger writes a letter for the number of digits, and then the digits. Both run backwards
// for a negative number, so that the greater amount sorts first.
func appendInteger(b []byte, negative bool, amount uint64) []byte {
	at := len(b)
	b = strconv.AppendUint(append(b, 0), amount, 10)
	digits := b[at+1:]
	b[at] = 'a' + byte(len(digits)-1)
	if negative {
		b[at] = 'Z' - byte(len(digits)-1)
		complement(digits)
	}
	return b
}

// complement replaces each digit by its difference from 9, which reverses the order of numbers.
func complement(digits []byte) {
	for i, d := range digits {
		digits[i] = '9' - (d - '0')
	}
}

// orderedBits returns bits that sort as cmp.Compare sorts floats: NaN comes first, and both zeros
// are equal.
func orderedBits(f float64) uint64 {
	switch {
	case math.IsNaN(f):
		return 0
	case f < 0:
		return ^math.Float64bits(f)
	}
	return math.Float64bits(f) | 1<<63
}
