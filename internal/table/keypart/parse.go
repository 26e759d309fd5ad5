package keypart

import (
	"encoding/hex"
	"math"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// Split returns the parts of a key as they are encoded. Joined, they are the key again.
func Split(key string) (parts []string) {
	for part := range strings.SplitAfterSeq(key, string(endOfPart)) {
		if part != "" {
			parts = append(parts, part)
		}
	}
	return parts
}

// Parse returns the value of an encoded part. It returns some value for any text. To find a fault,
// encode that again.
func Parse(part string) any { return parsePart(strings.TrimSuffix(part, string(endOfPart))) }

// parsePart undoes appendPart.
func parsePart(part string) any {
	if len(part) < 2 || part[0] != tagged {
		text, _ := url.PathUnescape(part)
		return strings.ReplaceAll(strings.ReplaceAll(text, "|0", "{"), "|1", "|")
	}
	body := part[2:]
	switch part[1] {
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

// parseInteger undoes appendInteger. It returns an int64, or a uint64 for a number beyond those.
func parseInteger(text string) any {
	if text == "" {
		return int64(0)
	}
	negative := text[0] < 'a'
	digits := []byte(text[1:])
	if negative {
		complement(digits)
	}
	amount, _ := strconv.ParseUint(string(digits), 10, 64)
	switch {
	case negative:
		return -int64(amount)
	case amount <= math.MaxInt64:
		return int64(amount)
	default:
		return amount
	}
}

// Type is the type of a part. The parts of one type sort together.
type Type uint8

// The types, in the order in which they sort.
const (
	Bool Type = iota
	Time
	Integer
	UUID
	Float
	Text
)

func (t Type) String() string {
	return [...]string{"bool", "time.Time", "integer", "[16]byte", "float", "string"}[t]
}

// Lowest sorts before every part, and after the space that ends a key in an index.
const Lowest = string(tagged)

// TypeOf returns the type of an encoded part.
func TypeOf(part string) Type {
	if len(part) < 2 || part[0] != tagged {
		return Text
	}
	switch part[1] {
	case tagFalse, tagTrue:
		return Bool
	case tagTime:
		return Time
	case tagUUID:
		return UUID
	case tagFloat:
		return Float
	}
	return Integer
}
