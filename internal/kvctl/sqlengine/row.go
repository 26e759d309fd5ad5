package sqlengine

import (
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/keypart"
)

// loader adds the records of a table to its copy.
type loader struct {
	*virtualTable
	columns      []int // the positions of those that the copy has
	keepsEntries bool
	insert       *sqlite3.Stmt
	count        int

	decoder jsontext.Decoder
	members [][]byte // of the current record, by column
}

// entryColumns is how many columns of a copy come before those of the table.
const entryColumns = 3

func (l *loader) add(layout format.Layout, e admin.Entry) error {
	r, err := layout.DecodeValue(e.Key, e.Value)
	if err == nil && slices.ContainsFunc(l.columns, func(i int) bool { return i >= firstField }) {
		err = l.split(r.Data)
	}
	if err != nil {
		return fmt.Errorf("the record %q cannot be read: %w", e.Key, err)
	}
	if r.Version > l.Version || (r.Version < l.Version && l.upgrades) {
		l.outdated = &r.Version
	}
	if l.keepsEntries {
		err := errors.Join(l.insert.BindBlob(1, e.Key), l.insert.BindBlob(2, e.Value),
			l.insert.BindInt64(3, e.Expires))
		if err != nil {
			return err
		}
	}
	for at, column := range l.columns {
		if err := bind(l.insert, entryColumns+at+1, l.value(column, r, e.Expires)); err != nil {
			return err
		}
	}
	l.count++
	return l.insert.Exec()
}

// split fills members. Of two members for one column the later counts, as in decoding.
func (l *loader) split(object []byte) error {
	if l.members == nil {
		l.members = make([][]byte, len(l.Columns))
	}
	clear(l.members)
	d := &l.decoder
	d.Reset(bytes.NewBuffer(object), jsontext.AllowDuplicateNames(true),
		jsontext.AllowInvalidUTF8(true))
	if first, err := d.ReadToken(); err != nil || first.Kind() != '{' {
		return errors.New("it is no JSON object; the hidden column _json shows it")
	}
	for d.PeekKind() != '}' {
		name, err := d.ReadValue()
		if err != nil {
			return err
		}
		column, isExact := l.fields[string(name[1:len(name)-1])]
		if !isExact {
			column = l.Field(unquote(name))
		}
		value, err := d.ReadValue()
		if err != nil {
			return err
		}
		if end := int(d.InputOffset()); column >= 0 {
			l.members[column] = object[end-len(value) : end]
		}
	}
	return nil
}

// value returns what a record has in a column.
func (l *loader) value(column int, r *format.Record, expires int64) any {
	switch {
	case column >= firstField:
		c := &l.Columns[column].Column
		member := l.members[column]
		if member == nil || (member[0] == 'n' && !l.Guessed) {
			member = c.Zero
		}
		return fieldValue(c, member)
	case column == idColumn:
		return textOrBlob(r.ID)
	case column == versionColumn:
		return int64(r.Version)
	case column == expiresColumn && expires == 0:
		return nil
	case column == expiresColumn:
		return time.UnixMilli(expires).UTC().Format(TimeLayout)
	case column == jsonColumn:
		return textOrBlob(string(r.Data))
	}
	if id := keypart.Split(r.ID); column <= len(id) {
		return idValue(id[column-1])
	}
	return nil
}

// fieldValue returns a member of a record as SQL has it. One that does not fit its column, as in a
// record of an older version, keeps the type that it has in JSON.
func fieldValue(c *jsonvalue.Column, member []byte) any {
	isDecimal := c.Kind == jsonvalue.DecimalColumn
	if c.Quoted && !isDecimal && jsontext.Value(member).Kind() == '"' {
		if inner := jsontext.Value(unquote(member)); inner.IsValid() {
			member = bytes.TrimSpace(inner)
		}
	}
	switch kind := jsontext.Value(member).Kind(); {
	case kind == 'n' || len(member) == 0:
		return nil
	case kind == '"' && c.Kind != jsonvalue.JSONColumn:
		return stringValue(c.Kind, unquote(member))
	case isDecimal || c.Kind == jsonvalue.JSONColumn:
	case kind == 't' || kind == 'f':
		return boolValue(kind == 't')
	case kind == '0':
		return numberValue(c.Kind, string(member))
	}
	return string(member)
}

// unquote returns a JSON string as Go decodes it, with U+FFFD for bytes that are no UTF-8.
func unquote(quoted []byte) string {
	text, _ := jsontext.AppendUnquote(make([]byte, 0, 64), quoted)
	return string(text)
}

func stringValue(kind jsonvalue.ColumnKind, text string) any {
	switch kind {
	case jsonvalue.BytesColumn:
		if blob, err := base64.StdEncoding.DecodeString(text); err == nil {
			return blob
		}
	case jsonvalue.TimeColumn:
		if t, err := time.Parse(time.RFC3339, text); err == nil {
			return t.UTC().Format(TimeLayout)
		}
	}
	return text
}

func numberValue(kind jsonvalue.ColumnKind, number string) any {
	if kind != jsonvalue.FloatColumn {
		if n, err := strconv.ParseInt(number, 10, 64); err == nil {
			return n
		}
		if n, err := strconv.ParseUint(number, 10, 64); err == nil {
			return uintValue(n)
		}
	}
	f, _ := strconv.ParseFloat(number, 64) // one out of range becomes infinite
	return f
}
