package kvtable

import (
	"encoding/hex"
	"fmt"
	"math"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv"
)

// ParseKey returns the key of a text that Key.String or Key.MarshalText has made. Its error matches
// kv.ErrInvalid.
func ParseKey(text string) (Key, error) {
	k := K(Key{text}.Parts()...)
	if ascii, _ := k.MarshalText(); k.text != text && string(ascii) != text {
		return Key{}, fmt.Errorf("%w: %.100q is no key of a table", kv.ErrInvalid, text)
	}
	return k, nil
}

// Parts returns the parts of the key, as string, int64, float64, bool, time.Time in UTC, or
// [16]byte. Byte slices come back as strings. An integer is a uint64 only if no int64 holds it.
func (k Key) Parts() (parts []any) {
	for rest := k.text; rest != ""; {
		var part string
		part, rest, _ = strings.Cut(rest, string(endOfPart))
		parts = append(parts, parsePart(part))
	}
	return parts
}

// parsePart returns some value for any text. ParseKey finds the faults, by encoding that again.
func parsePart(part string) any {
	if len(part) < 2 || part[0] != tagged {
		text, _ := url.PathUnescape(part)
		return strings.ReplaceAll(strings.ReplaceAll(text, "|0", "{"), "|1", "|")
	}
	switch body := part[2:]; part[1] {
	case tagFalse, tagTrue:
		return part[1] == tagTrue
	case tagUUID:
		var id [16]byte
		b, _ := hex.DecodeString(body)
		copy(id[:], b)
		return id
	case tagFloat:
		bits, _ := strconv.ParseUint(body, 16, 64)
		if bits>>63 == 0 {
			return math.Float64frombits(^bits)
		}
		return math.Float64frombits(bits &^ (1 << 63))
	case tagTime:
		cut := max(0, len(body)-len(timeOfYear))
		year, _ := parseInteger(body[:cut]).(int64)
		t, _ := time.Parse(timeOfYear, body[cut:]) // in the year 0, which has a 29 February
		return t.AddDate(int(year), 0, 0)
	}
	return parseInteger(part[1:])
}

func parseInteger(text string) any {
	if text == "" {
		return int64(0)
	}
	negative, digits := text[0] < 'a', []byte(text[1:])
	if negative {
		complement(digits)
	}
	switch amount, _ := strconv.ParseUint(string(digits), 10, 64); {
	case negative:
		return -int64(amount)
	case amount <= math.MaxInt64:
		return int64(amount)
	default:
		return amount
	}
}

// quoted returns the key for a message, such as ("rock night", 12).
func (k Key) quoted() string {
	var words []string
	for _, part := range k.Parts() {
		if text, is := part.(string); is {
			part = strconv.Quote(text)
		}
		words = append(words, fmt.Sprint(part))
	}
	return "(" + strings.Join(words, ", ") + ")"
}
