package source

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
)

// maxLine has room for the largest value, even if each of its bytes needs a backslash.
const maxLine = 2*kv.MaxValueSize + 1<<20

// line is an entry as JSON Lines have it. docs/reference/formats.md has the format.
type line struct {
	Key         *string        `json:"key,omitempty"`
	KeyBase64   []byte         `json:"key_base64,omitempty"`
	Value       *string        `json:"value,omitempty"`
	ValueBase64 []byte         `json:"value_base64,omitempty"`
	Expires     string         `json:"expires,omitempty"`
	Indexes     map[int]string `json:"indexes,omitempty"`
	Version     string         `json:"version,omitempty"` // an import ignores it
	Deleted     bool           `json:"deleted,omitempty"` // only from a watch
	Expired     bool           `json:"expired,omitempty"`
}

// Lines reads JSON Lines. It stops at the first bad line, and names it. An export that lacks its
// last line ends with ErrBrokenOff.
func Lines(file io.Reader, to Sink) error {
	r, wide, err := text(file)
	if err != nil {
		return err
	}
	var b []byte
	var exports frames
	atEnd := false
	for number := 1; !atEnd; number++ {
		b, err = readLine(r, b[:0])
		atEnd = err == io.EOF
		if err != nil && !atEnd {
			return fmt.Errorf("line %d: %w", number, err)
		}
		// Files that were joined have a byte-order mark within, and DOS ends a file with Ctrl-Z.
		content := bytes.TrimFunc(b, func(r rune) bool {
			return unicode.IsSpace(r) || r == '\ufeff' || r == '\x1a'
		})
		if len(content) == 0 {
			continue
		}
		if wide && bytes.Contains(content, []byte(replacement)) {
			return fmt.Errorf("line %d: %w", number, errHalfCharacter)
		}
		begun := exports.begun
		e, fault := parseLine(content)
		switch {
		case fault == nil:
			exports.entries++
			if err := to.Put(e); err != nil {
				return err
			}
		case exports.note(content):
			if exports.begun > begun {
				if err := to.BeginExport(); err != nil {
					return err
				}
			}
		case atEnd && exports.open():
			return fmt.Errorf("line %d: %w", number, ErrBrokenOff)
		default:
			return fmt.Errorf("line %d: %w", number, fault)
		}
	}
	return exports.check(to)
}

// readLine appends the next line to b. It ends with LF, CRLF or CR, or with io.EOF.
func readLine(r *bufio.Reader, b []byte) ([]byte, error) {
	for {
		if _, err := r.Peek(1); err != nil {
			return b, err
		}
		part, _ := r.Peek(r.Buffered())
		end := bytes.IndexAny(part, "\r\n")
		if end >= 0 {
			part = part[:end]
		}
		if len(b)+len(part) > maxLine {
			return b, fmt.Errorf("it has more than %d MiB", maxLine>>20)
		}
		b = append(b, part...)
		// A file of another kind may have no line end for a long time.
		start := bytes.TrimLeft(b, " \t")
		if len(b) > 1<<20 && len(start) > 0 && start[0] != '{' && start[0] != byteOrderMark[0] {
			return b, noObjectError(start)
		}
		_, _ = r.Discard(len(part))
		if end < 0 {
			continue
		}
		if c, _ := r.ReadByte(); c == '\r' {
			if next, _ := r.Peek(1); string(next) == "\n" {
				_, _ = r.Discard(1)
			}
		}
		return b, nil
	}
}

var errNoObject = errors.New(`it is not one whole JSON object, such as {"key":"a","value":"b"}; ` +
	"`jq -c` puts each object on a line, and -from reads other formats")

var errArray = errors.New("it begins a JSON array, as sqlite3 -json and mongoexport --jsonArray " +
	`write; jq -c '.[]' puts each element on a line, which needs the form ` +
	`{"key":"a","value":"b"}. ` + "For the rows of a table, use `kvctl sql -attach`")

var errDoubledBackslashes = errors.New(`it has doubled backslashes, as psql's \copy and COPY ` +
	"write them. That also changes lines that stay valid, so export again with psql -At -c " +
	"'SELECT …'")

// noObjectError returns the error for a line that is not one JSON object.
func noObjectError(line []byte) error {
	if line[0] == '[' {
		return errArray
	}
	return errNoObject
}

// hasDoubledBackslashes reports whether a line is JSON only once its backslashes are halved.
func hasDoubledBackslashes(line []byte) bool {
	return !json.Valid(line) && json.Valid(bytes.ReplaceAll(line, []byte(`\\`), []byte(`\`)))
}

var errBareRecord = errors.New(`it has no "key" and no "value", like a line of ` +
	"`kvctl export -records`, and " + recordsAdvice)

// decodeLine takes exactly one JSON object, without unknown fields.
func decodeLine(b []byte) (l line, _ error) {
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	err := d.Decode(&l)
	if b[0] != '{' || err == io.ErrUnexpectedEOF ||
		(err == nil && d.InputOffset() < int64(len(b))) {
		return l, errNoObject
	}
	return l, err
}

// decodeLoosely is for a line that decodeLine has refused with a fault. It tries again without the
// fields that are null, because a tool such as DuckDB writes each column into each line.
func decodeLoosely(b []byte, fault error) (line, error) {
	var fields map[string]json.RawMessage
	if json.Unmarshal(b, &fields) != nil {
		return line{}, fault
	}
	maps.DeleteFunc(fields, func(_ string, v json.RawMessage) bool { return string(v) == "null" })
	rest, err := json.Marshal(fields)
	if err != nil {
		return line{}, fault
	}
	l, err := decodeLine(rest)
	isEntry := slices.ContainsFunc([]string{"key", "key_base64", "value", "value_base64"},
		func(name string) bool { return fields[name] != nil })
	if err != nil && !isEntry {
		return l, errBareRecord
	}
	return l, err
}

// parseLine returns the entry in a line that is not empty, or says what is wrong with it.
func parseLine(b []byte) (e admin.Entry, err error) {
	if !utf8.Valid(b) { // the decoder would replace those bytes
		return e, errors.New("it is not UTF-8; save the file as that, or give -from for " +
			"another format")
	}
	l, err := decodeLine(b)
	if err != nil && !errors.Is(err, errNoObject) {
		l, err = decodeLoosely(b, err)
	}
	wrong, isWrong := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case err != nil && hasDoubledBackslashes(b):
		return e, errDoubledBackslashes
	case errors.Is(err, errNoObject):
		return e, noObjectError(b)
	case isWrong && wrong.Value == "string" && strings.HasSuffix(wrong.Field, "_base64"):
		return e, fmt.Errorf("the field %q is not valid base64; in PostgreSQL, write "+
			"encode(c, 'base64')", wrong.Field)
	case isWrong:
		return e, fmt.Errorf("the field %q cannot be a JSON %.40s; keys, values and times "+
			"are strings",
			wrong.Field, wrong.Value)
	case err != nil && bytes.HasPrefix(b, []byte(`{"header"`)):
		return e, errors.New("this looks like the JSON of etcdctl; give -from etcd")
	case errors.Is(err, errBareRecord):
		return e, err
	case err != nil:
		return e, fmt.Errorf("%.200s", strings.TrimPrefix(err.Error(), "json: "))
	case l.Deleted || l.Expired:
		return e, errors.New("it is a deletion, and an import only adds")
	}
	e.Indexes = l.Indexes
	var badKey, badValue error
	e.Key, badKey = oneOf(b, "key", l.Key, l.KeyBase64)
	e.Value, badValue = oneOf(b, "value", l.Value, l.ValueBase64)
	if err := cmp.Or(badKey, badValue); err != nil {
		return e, err
	}
	if l.Expires == "" {
		return e, nil
	}
	layouts := []string{time.RFC3339, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05Z07"}
	for _, layout := range layouts {
		if t, err := time.Parse(layout, strings.Replace(l.Expires, " ", "T", 1)); err == nil {
			if t.Year() > 1 { // Go writes the year 1 for a time that is not set
				e.Expires = max(t.UnixMilli(), 1)
			}
			return e, nil
		}
	}
	return e, fmt.Errorf(`"expires" is %.60q, and not a time such as 2027-01-31T14:05:00Z`,
		l.Expires)
}

// oneOf returns the bytes of a field that a line has either as text or in base64.
func oneOf(whole []byte, name string, text *string, binary []byte) ([]byte, error) {
	switch {
	case (text == nil) == (binary == nil):
		return nil, fmt.Errorf(`it needs either "%s" or "%[1]s_base64"`, name)
	case text == nil:
		return binary, nil
	case strings.Contains(*text, replacement) &&
		!jsontext.Value(whole).IsValid(jsontext.AllowDuplicateNames(true)):
		return nil, fmt.Errorf(`"%s" has half of a \u pair; put bytes into "%[1]s_base64"`, name)
	}
	return []byte(*text), nil
}
