package sqlcmd

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/internal/kvctl/sqlengine"
)

// This file turns the values of SQL into those of JSON. SQLite lets any column hold any value, so
// most of it refuses what a field could only take by guessing or by rounding.

// exactDigits is how many decimal digits a float64 always keeps.
const exactDigits = 15

// toJSON returns the JSON for a value of SQL, which is nil, int64, float64, string or []byte. old
// is the value that it replaces, or nil.
func toJSON(column sqlengine.Column, v, old any) ([]byte, error) {
	text, err := encodeValue(column.Column, v, old)
	if err != nil {
		return nil, fmt.Errorf("column %s cannot take %s: %w", column.SQLName, showValue(v), err)
	}
	return text, nil
}

// showValue returns a value for a message. Text has quotes, to tell '1' from 1.
func showValue(v any) string {
	if text, isText := v.(string); isText {
		return "'" + data.Shorten(text, 60) + "'"
	}
	return data.Shorten(sqlengine.Show(v, jsonvalue.BytesColumn), 60)
}

func encodeValue(column jsonvalue.Column, v, old any) ([]byte, error) {
	if v == nil && column.Nullable() {
		return []byte("null"), nil
	}
	if v == nil {
		return nil, errors.New("its field cannot be NULL; coalesce() gives another value")
	}
	if text, isText := v.(string); isText && !utf8.ValidString(text) {
		return nil, errors.New("it is not UTF-8")
	}
	var text []byte
	var err error
	switch column.Kind {
	case jsonvalue.IntegerColumn:
		text, err = encodeInteger(v)
	case jsonvalue.FloatColumn:
		text, err = encodeFloat(v)
	case jsonvalue.BoolColumn:
		text, err = encodeBool(v)
	case jsonvalue.TextColumn:
		text, err = encodeText(v)
	case jsonvalue.DecimalColumn:
		text, err = encodeDecimal(v, old, column.Quoted)
	case jsonvalue.TimeColumn:
		return encodeTime(v)
	case jsonvalue.BytesColumn:
		return encodeBytes(v)
	default:
		return encodeNested(v)
	}
	if err != nil {
		return nil, err
	}
	if column.Quoted {
		return jsontext.AppendQuote(nil, text)
	}
	return text, nil
}

func encodeInteger(v any) ([]byte, error) {
	switch v := v.(type) {
	case int64:
		return strconv.AppendInt(nil, v, 10), nil
	case []byte:
		if n, ok := sqlengine.Uint(v); ok {
			return strconv.AppendUint(nil, n, 10), nil
		}
	case float64: // the column's affinity has made an integer of each float that equals one
		if v != math.Trunc(v) {
			return nil, errors.New("it holds integers; round() removes the fraction")
		}
		return nil, errors.New("the result overflows 64 bits, so SQLite has rounded it")
	}
	return nil, errors.New("it holds integers")
}

func encodeFloat(v any) ([]byte, error) {
	switch v := v.(type) {
	case int64:
		return strconv.AppendInt(nil, v, 10), nil
	case float64:
		if math.IsInf(v, 0) {
			return nil, errors.New("JSON has no infinity")
		}
		return json.Marshal(v)
	}
	return nil, errors.New("it holds numbers")
}

func encodeBool(v any) ([]byte, error) {
	if n, isInteger := v.(int64); isInteger && (n == 0 || n == 1) {
		return strconv.AppendBool(nil, n == 1), nil
	}
	return nil, errors.New("it holds true or false, without quotes, which are 1 and 0")
}

func encodeText(v any) ([]byte, error) {
	text, isText := v.(string)
	if !isText {
		return nil, errors.New("it holds text; CAST(… AS TEXT) converts to that")
	}
	return jsontext.AppendQuote(nil, text)
}

// encodeDecimal is for a type that decodes itself. It returns the text without its quotes. SQLite
// computes with floats, so a float counts only if neither it nor old needs more digits than a float
// has.
func encodeDecimal(v, old any, quoted bool) ([]byte, error) {
	var text string
	switch v := v.(type) {
	case string:
		text = v
	case int64:
		text = strconv.FormatInt(v, 10)
	case float64:
		text = strconv.FormatFloat(v, 'f', -1, 64)
		was, _ := old.(string)
		if math.IsInf(v, 0) || math.Abs(v) >= 1e15 ||
			max(countDigits(text), countDigits(was)) > exactDigits {
			return nil, fmt.Errorf("SQLite computes with floats, which keep only %d digits; use "+
				"round() or printf('%%.2f', …), or give the digits in quotes", exactDigits)
		}
	default:
		return nil, errors.New("it holds text or a numeral")
	}
	if !quoted && !json.Valid([]byte(text)) {
		return nil, errors.New("it holds numbers, as JSON writes them")
	}
	return []byte(text), nil
}

// countDigits returns the number of significant digits in a numeral, or 0 for other text.
func countDigits(numeral string) int {
	if _, err := strconv.ParseFloat(numeral, 64); err != nil {
		return 0
	}
	mantissa, _, _ := strings.Cut(strings.ToLower(numeral), "e")
	return len(strings.Trim(strings.Replace(mantissa, ".", "", 1), "+-0"))
}

func encodeTime(v any) ([]byte, error) {
	text, _ := v.(string)
	t, err := sqlengine.ParseTime(text)
	if err != nil {
		return nil, errors.New("it holds times such as '2027-01-31 23:00:00'; " +
			"datetime(…, 'unixepoch') converts seconds")
	}
	return t.UTC().MarshalJSON()
}

func encodeBytes(v any) ([]byte, error) {
	blob, isBlob := v.([]byte)
	if !isBlob {
		return nil, errors.New("it holds blobs such as x'00ff'; CAST(… AS BLOB) converts text")
	}
	return json.Marshal(append([]byte{}, blob...)) // an empty blob is not NULL
}

func encodeNested(v any) ([]byte, error) {
	text, isText := v.(string)
	if !isText {
		return nil, errors.New("it holds JSON as text; json() converts to that")
	}
	value := jsontext.Value(text)
	if err := value.Format(); err != nil {
		return nil, fmt.Errorf("it holds JSON, and json_quote() makes that of text: %.200w", err)
	}
	return value, nil
}

// member is the new JSON of a column.
type member struct {
	column sqlengine.Column
	value  []byte
}

// patch gives some members of a JSON object new values, and keeps the bytes of all others. So
// unknown fields survive, and so do the offsets of times.
func patch(t *sqlengine.Table, object []byte, members []member) ([]byte, error) {
	values := map[int][]byte{} // by the index of the column
	for _, m := range members {
		values[t.Field(m.column.Name)] = m.value
	}
	d := jsontext.NewDecoder(bytes.NewBuffer(object), jsontext.AllowDuplicateNames(true))
	if begin, err := d.ReadToken(); err != nil || begin.Kind() != '{' {
		return nil, errors.New("it is no JSON object; set _json")
	}
	var parts [][]byte
	found := map[int]bool{}
	for d.PeekKind() != '}' {
		name, value, err := readMember(d)
		if err != nil {
			return nil, fmt.Errorf("its JSON has a flaw, which `kvctl record edit` can repair: %w",
				err)
		}
		field := t.Field(name)
		if next, isSet := values[field]; isSet {
			value = next
			found[field] = true
		}
		parts = append(parts, joinMember(name, value))
	}
	for _, m := range members {
		if !found[t.Field(m.column.Name)] {
			parts = append(parts, joinMember(m.column.Name, m.value))
		}
	}
	return fmt.Appendf(nil, "{%s}", bytes.Join(parts, []byte(","))), nil
}

// readMember reads the next member of an object. The value is valid until the next read.
func readMember(d *jsontext.Decoder) (name string, value []byte, _ error) {
	token, err := d.ReadToken()
	if err != nil {
		return "", nil, err
	}
	name = token.String()
	value, err = d.ReadValue()
	return name, value, err
}

func joinMember(name string, value []byte) []byte {
	text, _ := jsontext.AppendQuote(nil, name) // the name comes from valid JSON
	return append(append(text, ':'), value...)
}
