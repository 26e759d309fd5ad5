package sqlengine

import (
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/kvctl/console"
)

// declaredTypes has the type in SQL of each kind of column. SQLite takes one with "TEXT" in it for
// text, and converts no value for one with "BLOB".
var declaredTypes = map[jsonvalue.ColumnKind]string{
	jsonvalue.TextColumn:    "TEXT",
	jsonvalue.IntegerColumn: "INTEGER",
	jsonvalue.FloatColumn:   "REAL",
	jsonvalue.BoolColumn:    "BOOLEAN",
	jsonvalue.BytesColumn:   "BLOB",
	jsonvalue.TimeColumn:    "TIME_TEXT",
	jsonvalue.JSONColumn:    "JSON_TEXT",
	jsonvalue.DecimalColumn: "DECIMAL_TEXT",
	keyColumn:               "ANY_BLOB",
}

// declaration returns what follows the name of a column in CREATE TABLE.
func declaration(kind jsonvalue.ColumnKind) string {
	switch kind {
	case jsonvalue.TimeColumn:
		return declaredTypes[kind] + " COLLATE " + timeCollation
	case jsonvalue.DecimalColumn:
		return declaredTypes[kind] + " COLLATE " + numeralCollation
	}
	return declaredTypes[kind]
}

// kindOf undoes declaredTypes.
func kindOf(declared string) jsonvalue.ColumnKind {
	for kind, name := range declaredTypes {
		if strings.EqualFold(name, declared) {
			return kind
		}
	}
	return ""
}

func isNumeric(kind jsonvalue.ColumnKind) bool {
	return kind == jsonvalue.IntegerColumn || kind == jsonvalue.FloatColumn ||
		kind == jsonvalue.BoolColumn
}

// valueOf returns nil, an int64, a float64, a string or a []byte.
func valueOf(v sqlite3.Value) any {
	switch v.Type() {
	case sqlite3.INTEGER:
		return v.Int64()
	case sqlite3.FLOAT:
		return v.Float()
	case sqlite3.TEXT:
		return v.Text()
	case sqlite3.BLOB:
		return v.Blob([]byte{})
	}
	return nil
}

// bind undoes valueOf.
func bind(s *sqlite3.Stmt, parameter int, value any) error {
	switch v := value.(type) {
	case int64:
		return s.BindInt64(parameter, v)
	case float64:
		return s.BindFloat(parameter, v)
	case string:
		return s.BindText(parameter, v)
	case []byte:
		return s.BindBlob(parameter, v)
	}
	return s.BindNull(parameter)
}

func boolValue(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// uintDigits is the length of the largest uint64.
const uintDigits = 20

// uintValue returns a number that SQLite's integers cannot hold as a blob of its digits. Such blobs
// sort by value, and after all numbers.
func uintValue(n uint64) any {
	if n <= math.MaxInt64 {
		return int64(n)
	}
	return fmt.Appendf(nil, "%0*d", uintDigits, n)
}

// Uint returns the integer from 2⁶³ on that a blob represents.
func Uint(blob []byte) (n uint64, ok bool) {
	if len(blob) != uintDigits {
		return 0, false
	}
	n, err := strconv.ParseUint(string(blob), 10, 64)
	return n, err == nil && n > math.MaxInt64
}

// uintFunction is uint('…') in SQL.
func uintFunction(result sqlite3.Context, arguments ...sqlite3.Value) {
	if arguments[0].Type() == sqlite3.NULL {
		return
	}
	text := arguments[0].Text()
	n, err := strconv.ParseUint(text, 10, 64)
	switch blob, isLarge := uintValue(n).([]byte); {
	case err != nil:
		result.ResultError(fmt.Errorf("uint: %.40q is no integer from 0 to 2^64-1", text))
	case isLarge:
		result.ResultBlob(blob)
	default:
		result.ResultInt64(int64(n))
	}
}

// Typed returns a value with the type that it has in its column. That is nil, a bool, a
// json.Number, a string, a []byte, a time.Time, or a json.RawMessage with a nested value.
func Typed(value any, kind jsonvalue.ColumnKind) any {
	switch v := value.(type) {
	case int64:
		if kind == jsonvalue.BoolColumn && (v == 0 || v == 1) {
			return v == 1
		}
		return json.Number(strconv.FormatInt(v, 10))
	case float64:
		return formatFloat(v)
	case []byte:
		if n, isUint := Uint(v); isUint && kind != jsonvalue.BytesColumn {
			return json.Number(strconv.FormatUint(n, 10))
		}
	case string:
		if kind == jsonvalue.JSONColumn && jsontext.Value(v).IsValid() {
			return json.RawMessage(v)
		}
		if kind != jsonvalue.TimeColumn {
			return v
		}
		if t, err := ParseTime(v); err == nil {
			return t.UTC()
		}
	}
	return value
}

// formatFloat returns the shortest number that is read as f again.
func formatFloat(f float64) json.Number {
	if math.IsInf(f, 0) { // SQLite writes it so in JSON, and has no NaN
		return json.Number(fmt.Sprintf("%.0fe999", math.Copysign(9, f)))
	}
	return json.Number(jsontext.AppendFloat(nil, f, 64))
}

// Show returns a value as a terminal may show it.
func Show(value any, kind jsonvalue.ColumnKind) string {
	switch v := Typed(value, kind).(type) {
	case nil:
		return "NULL"
	case []byte:
		return fmt.Sprintf("x'%x'", v)
	case time.Time:
		return v.Format(TimeLayout)
	case json.RawMessage:
		return console.Escape(string(v))
	default:
		return console.Escape(fmt.Sprint(v))
	}
}
