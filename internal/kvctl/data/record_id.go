package data

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"uuid"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/source"
	"github.com/hessonite/kv/internal/table/keypart"
)

// This file turns the parts of an ID, as a person types them, into what a table stores, and back.
// kvctl does not know their types, so it tries each that a word can have.

const aboutParts = `

Each PART is tried as text, integer, UUID, time, float and bool. A time is
2027-01-31T14:05:00Z or a date, and is in UTC unless it has a zone. To allow
only one type, write '"1603"' for text, and otherwise int:1603, uuid:, time:,
float: or bool:. Words such as 007 and +49 are no integers.`

// maxReadings bounds the IDs that one command line stands for. Six numbers have 729.
const maxReadings = 1000

// partTypes has the names with which a word can ask for one type.
var partTypes = map[string]keypart.Type{"int": keypart.Integer, "uuid": keypart.UUID,
	"time": keypart.Time, "float": keypart.Float, "bool": keypart.Bool}

// These leave out "007" and "+4930123", which are codes. They must not find the record 7.
var (
	plainInteger = regexp.MustCompile(`^(0|-?[1-9][0-9]*)$`)
	plainFloat   = regexp.MustCompile(`^(-?(0|[1-9][0-9]*)(\.[0-9]+)?(e[-+]?[0-9]+)?|NaN|[-+]Inf)$`)
)

// idsFor returns the encoded IDs that some words can stand for.
func idsFor(words []string) ([]string, error) {
	ids := []string{""}
	for _, word := range words {
		var longer []string
		for _, part := range partsFor(word) {
			for _, id := range ids {
				longer = append(longer, id+part)
			}
		}
		ids = longer
		if len(ids) > maxReadings {
			return nil, console.Usagef(
				"the parts can be read in too many ways; give some with their " +
					`type, such as int:1603 or '"1603"'`)
		}
	}
	return ids, nil
}

// partsFor returns the encoded parts that a word can stand for.
func partsFor(word string) []string {
	if text, err := strconv.Unquote(word); err == nil && word[0] == '"' {
		return encodeParts(text)
	}
	name, rest, _ := strings.Cut(word, ":")
	if only, named := partTypes[name]; named {
		parts := slices.DeleteFunc(encodeParts(valuesOf(rest)...),
			func(part string) bool { return keypart.TypeOf(part) != only })
		if len(parts) > 0 {
			return parts
		}
	}
	return encodeParts(append([]any{word}, valuesOf(word)...)...)
}

func encodeParts(values ...any) (parts []string) {
	for _, v := range values {
		parts = append(parts, string(keypart.Append(nil, v)))
	}
	return slices.Compact(parts)
}

// valuesOf returns what a word can be, besides a text.
func valuesOf(word string) (values []any) {
	if plainInteger.MatchString(word) {
		if n, err := strconv.ParseInt(word, 10, 64); err == nil {
			values = append(values, n)
		} else if n, err := strconv.ParseUint(word, 10, 64); err == nil {
			values = append(values, n)
		}
	}
	if id, err := uuid.Parse(word); err == nil {
		values = append(values, [16]byte(id))
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05",
		"2006-01-02T15:04", time.DateTime, time.DateOnly} {
		if t, err := time.Parse(layout, word); err == nil {
			values = append(values, t)
		}
	}
	if f, err := strconv.ParseFloat(word, 64); err == nil && plainFloat.MatchString(word) {
		values = append(values, f)
		// The key of a float32 field has the nearest float32, which prints as this word.
		if short, _ := strconv.ParseFloat(fmt.Sprint(float32(f)), 64); short == f {
			values = append(values, float32(f))
		}
	}
	if word == "true" || word == "false" {
		values = append(values, word == "true")
	}
	return values
}

// typedID returns an ID as the words of a shell that name it. If they are to be exact, they fit no
// other ID. Otherwise they may fit one with other types, which few tables have.
func typedID(id string, exact bool) string {
	var words []string
	for _, part := range keypart.Split(id) {
		words = append(words, admin.Quote(wordFor(part, exact)))
	}
	return strings.Join(words, " ")
}

// TypedID returns an ID as an operator would type it.
func TypedID(id string) string { return typedID(id, false) }

// wordFor returns the word that names one encoded part. For exact, see typedID.
func wordFor(part string, exact bool) string {
	var word string
	switch v := keypart.Parse(part).(type) {
	case string:
		return wordForText(v, part, exact)
	case [16]byte:
		word = uuid.UUID(v).String()
	case time.Time:
		word = v.Format(time.RFC3339Nano)
	default:
		word = fmt.Sprint(v)
	}
	for name, t := range partTypes {
		if t == keypart.TypeOf(part) && (exact || word[0] == '-') { // a dash would begin a flag
			return name + ":" + word
		}
	}
	return word
}

// wordForText leaves out the quotes if a text can be taken literally, and looks like no number.
func wordForText(text, part string, exact bool) string {
	if text == "" || text[0] == '-' || !source.IsText([]byte(text)) ||
		console.Escape(text) != text {
		return strconv.Quote(text)
	}
	readings := partsFor(text)
	if readings[0] != part || (len(readings) > 1 && (exact || plainFloat.MatchString(text))) {
		return strconv.Quote(text)
	}
	return text
}
