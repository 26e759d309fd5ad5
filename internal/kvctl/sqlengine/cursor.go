package sqlengine

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ncruces/go-sqlite3"
)

// This file reads the copy for the virtual tables. SQLite checks each row against the statement's
// conditions again. So a lookup may return too many rows, but must never miss one.

// search is the conditions that one plan passes to a table.
type search []condition

// condition compares a column with a value that Filter gets.
type condition struct {
	column    int
	operator  string
	collation string
}

// lookupPool has the idle statements of one query of the copy. A correlated subquery opens a cursor
// for each row, and must not compile anything then.
type lookupPool struct {
	idle []*sqlite3.Stmt
	uses int
}

// indexAfter is the number of lookups for which a scan of the copy is cheaper than an index.
const indexAfter = 3

func (t *virtualTable) closeLookups() (err error) {
	for _, pool := range t.lookups {
		for _, lookup := range pool.idle {
			err = errors.Join(err, lookup.Close())
		}
	}
	t.lookups = map[string]*lookupPool{}
	return err
}

// Open implements sqlite3.VTab.
func (t *virtualTable) Open() (sqlite3.VTabCursor, error) {
	return &cursor{table: t, columns: t.copied()}, nil
}

// cursor is a position in the copy of a table.
type cursor struct {
	table   *virtualTable
	columns []int
	pool    *lookupPool
	lookup  *sqlite3.Stmt // selects the rowid, and then the columns
	hasRow  bool
}

// Filter implements sqlite3.VTabCursor.
func (c *cursor) Filter(number int, _ string, arguments ...sqlite3.Value) error {
	if err := c.Close(); err != nil {
		return err
	}
	var keys []string
	var values []any
	where := "true"
	for i, condition := range c.table.searches[number] {
		value := valueOf(arguments[i])
		if key := c.table.keyFor(condition, value); key != "" {
			keys = append(keys, key)
			values = append(values, value)
			where += " AND " + key + " " + condition.operator + " ?"
		}
	}
	if err := c.takeLookup(where, keys); err != nil {
		return c.table.statement.fail(err)
	}
	for i, value := range values {
		if err := bind(c.lookup, i+1, value); err != nil {
			return err
		}
	}
	return c.Next()
}

// keyFor returns the expression by which to look up a value, or "" if there is none.
func (t *virtualTable) keyFor(c condition, value any) string {
	name := copiedName(c.column)
	if !isNumeric(t.Columns[c.column].Kind) {
		// Whether the text '7.0' equals the number 7 depends on where the number comes from.
		switch value.(type) {
		case int64:
			return "CAST(" + name + " AS NUMERIC) COLLATE binary"
		case float64:
			return ""
		}
	}
	return name + " COLLATE " + sqlite3.QuoteIdentifier(c.collation)
}

// takeLookup gives the cursor a statement with a condition, and indexes the keys once that pays.
func (c *cursor) takeLookup(where string, keys []string) (err error) {
	t := c.table
	db := t.statement.scratch
	if t.lookups[where] == nil {
		t.lookups[where] = &lookupPool{}
	}
	c.pool = t.lookups[where]
	c.pool.uses++
	if c.pool.uses == indexAfter+1 && keys != nil {
		list := strings.Join(keys, ", ")
		err := db.Exec(fmt.Sprintf("CREATE INDEX IF NOT EXISTS %s ON %s(%s)",
			sqlite3.QuoteIdentifier(t.copyName+" "+list), t.copyName, list))
		if err != nil {
			return err
		}
	}
	if last := len(c.pool.idle) - 1; last >= 0 {
		c.lookup = c.pool.idle[last]
		c.pool.idle = c.pool.idle[:last]
		return nil
	}
	selected := "rowid"
	for _, column := range c.columns {
		selected += ", " + copiedName(column)
	}
	c.lookup, _, err = db.Prepare("SELECT " + selected + " FROM " + t.copyName + " WHERE " + where)
	return err
}

// Next implements sqlite3.VTabCursor. It also ends the statement soon after a collation has failed.
func (c *cursor) Next() error {
	c.hasRow = c.lookup.Step()
	if err := c.lookup.Err(); err != nil {
		return err
	}
	return c.table.statement.failure
}

// EOF implements sqlite3.VTabCursor.
func (c *cursor) EOF() bool { return !c.hasRow }

// RowID implements sqlite3.VTabCursor.
func (c *cursor) RowID() (int64, error) { return c.lookup.ColumnInt64(0), nil }

// Column implements sqlite3.VTabCursor. An UPDATE also asks for the columns that it neither reads
// nor sets, and gets NULL for those.
func (c *cursor) Column(result sqlite3.Context, column int) error {
	at, isCopied := slices.BinarySearch(c.columns, column)
	if !isCopied {
		return nil
	}
	at++
	switch c.lookup.ColumnType(at) {
	case sqlite3.INTEGER:
		result.ResultInt64(c.lookup.ColumnInt64(at))
	case sqlite3.FLOAT:
		result.ResultFloat(c.lookup.ColumnFloat(at))
	case sqlite3.TEXT:
		result.ResultText(c.lookup.ColumnText(at))
	case sqlite3.BLOB:
		result.ResultBlob(c.lookup.ColumnBlob(at, []byte{}))
	}
	return nil
}

// Close returns the cursor's statement to its pool.
func (c *cursor) Close() error {
	lookup := c.lookup
	if lookup == nil {
		return nil
	}
	c.lookup = nil
	c.pool.idle = append(c.pool.idle, lookup)
	return lookup.Reset()
}
