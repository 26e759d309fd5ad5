package rawqueue

import (
	"strings"
	"unicode/utf8"

	"github.com/hessonite/kv/internal/table/keypart"
)

// SeriesName is the name under which a series is stored, and which its runs carry. A text that
// IsName accepts stands for itself. Any other name is the hash tag of its lane, if it has one, and
// an encoded part of a key.
type SeriesName string

// NameSeries returns the name for an encoded part in a lane, which may be "".
func NameSeries(l Lane, part string) SeriesName {
	if text, is := keypart.Parse(part).(string); is && l == "" && IsName(text) {
		return SeriesName(text)
	}
	return SeriesName(forJSON(string(l)) + forJSON(part))
}

// forJSON escapes encoded parts that JSON would change.
func forJSON(parts string) string {
	if utf8.ValidString(parts) {
		return parts
	}
	return string(keypart.ASCII(parts))
}

// split returns the hash tag, which may be empty, and the rest.
func (n SeriesName) split() (tag, rest string) {
	end := 0
	if keypart.IsTagged(string(n)) {
		end = strings.IndexByte(string(n), '}') + 1
	}
	return string(n[:end]), string(n[end:])
}

// Lane returns the lane of the series' runs, or "".
func (n SeriesName) Lane() Lane {
	tag, _ := n.split()
	if !strings.HasSuffix(tag, "#}") {
		return ""
	} else if text, is := Lane(tag).Part().(string); is { // forJSON may have escaped it
		tag = keypart.Tag(string(keypart.Append(nil, text)))
	}
	if !IsLane(tag) {
		return ""
	}
	return Lane(tag)
}

// Part returns the name as it was given.
func (n SeriesName) Part() any {
	if n == "" || IsName(string(n)) {
		return string(n)
	}
	_, rest := n.split()
	return keypart.Parse(rest)
}

// Text returns the name for people, without its lane.
func (n SeriesName) Text() string { return partText(n.Part()) }
