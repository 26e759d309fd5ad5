package jsonvalue

import (
	"encoding/json"
	"encoding/json/jsontext"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"
)

// This file describes the outermost fields of a type as columns, for a reader without the type.

// Column is a member of the JSON object of a struct. Tables store it as JSON.
type Column struct {
	Name string     `json:"name"`
	Kind ColumnKind `json:"kind"`
	// Zero is what an absent member means.
	Zero json.RawMessage `json:"zero"`
	// Quoted says that the value stands in a JSON string: the field has the option "string", or it
	// is a DecimalColumn that does not encode itself as a number.
	Quoted bool `json:"quoted,omitempty"`
}

// Nullable reports whether the field can hold null, as pointers, maps and slices can.
func (c Column) Nullable() bool { return string(c.Zero) == "null" }

// ColumnKind is what a Column holds.
type ColumnKind string

// The kinds of columns.
const (
	TextColumn    ColumnKind = "text"
	IntegerColumn ColumnKind = "integer"
	FloatColumn   ColumnKind = "float"
	BoolColumn    ColumnKind = "bool"
	TimeColumn    ColumnKind = "time"
	BytesColumn   ColumnKind = "bytes"
	JSONColumn    ColumnKind = "json"
	// DecimalColumn is of any type that decodes itself from a string or a number. Decimals are such
	// types, but so are UUIDs and many enumerations.
	DecimalColumn ColumnKind = "decimal"
)

const zeroTime = `"0001-01-01T00:00:00Z"`

// ColumnsOf returns the columns of a type in the order of its fields. A type that is no struct has
// none. It calls the methods with which zero values encode themselves.
func ColumnsOf(t reflect.Type) []Column {
	t = withoutPointer(t)
	var columns []Column
	for _, m := range membersOf(t) {
		if m.isRest {
			continue
		}
		c := columnOf(m.Type)
		c.Name = m.name
		if m.hasOption("string") && isQuotable(withoutPointer(m.Type)) {
			c.Quoted = true
			c.Zero = quoteUnlessNull(c.Zero)
		}
		if m.behindPointer {
			c.Zero = json.RawMessage("null")
		}
		columns = append(columns, c)
	}
	if encodes(t) {
		return asEncoded(t, columns)
	}
	return columns
}

func isQuotable(t reflect.Type) bool {
	kind := kindOf(t)
	return !encodes(t) && (t.Kind() == reflect.String || slices.Contains(quotable, kind))
}

func quoteUnlessNull(value json.RawMessage) json.RawMessage {
	if string(value) == "null" {
		return value
	}
	quoted, _ := json.Marshal(string(value))
	return quoted
}

// asEncoded corrects the columns of a type that encodes itself by the JSON of its zero value. A
// field that the type stores under another name must not pass for an empty one.
func asEncoded(t reflect.Type, fields []Column) (columns []Column) {
	var members map[string]json.RawMessage
	if json.Unmarshal(encodeZero(t), &members) != nil || members == nil {
		return nil
	}
	omitted := map[string]bool{}
	for _, m := range membersOf(t) {
		omitted[m.name] = m.behindPointer || m.hasOption("omitempty") || m.hasOption("omitzero")
	}
	for _, c := range fields {
		zero, found := members[c.Name]
		if (found && string(zero) == string(c.Zero)) || (!found && omitted[c.Name]) {
			columns = append(columns, c)
			delete(members, c.Name)
		}
	}
	var others []Column
	for name, zero := range members {
		c := columnLike(zero)
		c.Name = name
		others = append(others, c)
	}
	slices.SortFunc(others, func(a, b Column) int { return strings.Compare(a.Name, b.Name) })
	return append(columns, others...)
}

// encodeZero returns the JSON of a zero value, or null if the type's own method refuses that value.
func encodeZero(t reflect.Type) (zero json.RawMessage) {
	defer func() {
		if recover() != nil {
			zero = json.RawMessage("null")
		}
	}()
	zero, err := json.Marshal(reflect.New(t).Interface())
	if err != nil {
		return json.RawMessage("null")
	}
	return zero
}

// columnOf returns the column of a field with some type, without its name.
func columnOf(field reflect.Type) Column {
	t := withoutPointer(field)
	c := Column{Kind: JSONColumn}
	switch kind := exactKindOf(t); {
	case kind == kindAny:
	case t == reflect.TypeFor[time.Time]():
		c.Kind = TimeColumn
	case encodes(t) || decodes(t) || t == reflect.TypeFor[json.Number]():
		c = columnLike(encodeZero(t))
		if c.Kind == DecimalColumn && !c.Quoted && !c.Nullable() && reflect.Zero(t).CanInt() {
			c.Kind = IntegerColumn
		}
	default:
		c.Kind = columnKindOf(kind)
	}
	c.Zero = encodeZero(field)
	return c
}

// columnLike returns the column of a type that encodes itself, and whose zero value has some JSON.
func columnLike(zero json.RawMessage) Column {
	c := Column{Kind: DecimalColumn, Zero: zero}
	switch jsontext.Value(zero).Kind() {
	case '{', '[':
		c.Kind = JSONColumn
	case 't', 'f':
		c.Kind = BoolColumn
	case '"', 'n':
		c.Quoted = true
	}
	if string(zero) == zeroTime {
		return Column{Kind: TimeColumn, Zero: zero}
	}
	return c
}

// columnKindOf returns the kind of column for a kind, which may be exact.
func columnKindOf(k Kind) ColumnKind {
	switch k = k.unspelled(); {
	case k == kindString:
		return TextColumn
	case k == kindString.with("time.Time"):
		return TimeColumn
	case k.family() == kindString, k.family() == kindOwn:
		return DecimalColumn
	case k.family() == kindInteger:
		return IntegerColumn
	case k.family() == kindFloat:
		return FloatColumn
	case k == kindBool:
		return BoolColumn
	case k == kindBytes:
		return BytesColumn
	}
	return JSONColumn
}

// guessedZeros has what an absent member most likely means. For the other kinds that is null.
var guessedZeros = map[ColumnKind]string{TextColumn: `""`, IntegerColumn: "0", FloatColumn: "0",
	BoolColumn: "false", TimeColumn: zeroTime}

// Columns returns what Fields tell of the result of ColumnsOf. They do not have the order of the
// fields, the case of their names, or which of them are pointers.
func (f Fields) Columns() (columns []Column) {
	for _, path := range f.Paths() {
		if strings.ContainsAny(path, ".[{") {
			continue
		}
		c := Column{Name: path, Kind: columnKindOf(f[path]), Zero: json.RawMessage("null")}
		if name, err := url.PathUnescape(path); err == nil {
			c.Name = name
		}
		if spelling := f[path].spelling(); spelling != "" {
			c.Name = spelling
		}
		if zero, found := guessedZeros[c.Kind]; found {
			c.Zero = json.RawMessage(zero)
		}
		c.Quoted = c.Kind == DecimalColumn
		columns = append(columns, c)
	}
	return columns
}

// IsOfCodec reports whether the fields are a result of CodecFields.
func (f Fields) IsOfCodec() bool { return f[""].family() == kindCodec }
