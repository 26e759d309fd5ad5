package sqlengine

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ncruces/go-sqlite3"

	"github.com/hessonite/kv/internal/table/keypart"
)

// This file has what an INSERT needs to know about the tables that it reads, and about sequences.

// ReadsStore reports whether the statement reads records of the schema main.
func (s *Statement) ReadsStore() bool {
	return slices.ContainsFunc(s.tables, func(t *virtualTable) bool {
		return t.Schema == mainSchema && t.prefixes != nil
	})
}

// fileTable is a table of an attached SQLite file.
type fileTable struct{ schema, name string }

// noteRead takes what the authorizer hears of a read.
func (s *Statement) noteRead(schema, table string) {
	isFile := slices.ContainsFunc(s.options.Files, func(f File) bool { return f.Name == schema })
	if t := (fileTable{schema, table}); isFile && !slices.Contains(s.fileTables, t) {
		s.fileTables = append(s.fileTables, t)
	}
}

// Counter is the highest number that AUTOINCREMENT has given in a table of a file. Its row may be
// deleted by now.
type Counter struct {
	Schema, Table string
	Last          int64
}

// Counters returns those of the tables that the statement reads.
func (s *Statement) Counters() (counters []Counter, _ error) {
	for _, t := range slices.Clone(s.fileTables) { // the queries below are reads too
		last, err := s.counterOf(t)
		if err != nil {
			return nil, fmt.Errorf("%s.sqlite_sequence: %w", t.schema, err)
		}
		if last > 0 {
			counters = append(counters, Counter{t.schema, t.name, last})
		}
	}
	return counters, nil
}

// counterOf returns 0 for a table without AUTOINCREMENT.
func (s *Statement) counterOf(t fileTable) (int64, error) {
	schema := sqlite3.QuoteIdentifier(t.schema)
	found, err := s.integer("SELECT count(*) FROM " + schema +
		".sqlite_schema WHERE name = 'sqlite_sequence'")
	if err != nil {
		return 0, err
	}
	if found == 0 {
		return 0, nil
	}
	return s.integer("SELECT max(seq) FROM " + schema + ".sqlite_sequence WHERE name = " +
		sqlite3.Quote(t.name))
}

// integer returns the one value of a query.
func (s *Statement) integer(sql string) (n int64, _ error) {
	query, _, err := s.db.Prepare(sql)
	if err != nil {
		return 0, err
	}
	if query.Step() {
		n = query.ColumnInt64(0)
	}
	return n, query.Close()
}

// keyFunction is kv_key(…) in SQL. It returns the text that a record has for a kvtable.Key with
// these fields, such as the scope of a sequence.
func keyFunction(result sqlite3.Context, arguments ...sqlite3.Value) {
	var key []byte
	for _, argument := range arguments {
		switch v := valueOf(argument).(type) {
		case int64, string:
			key = keypart.Append(key, v)
		case []byte:
			if len(v) != 16 {
				result.ResultError(errKeyField)
				return
			}
			key = keypart.Append(key, [16]byte(v))
		default:
			result.ResultError(errKeyField)
			return
		}
	}
	result.ResultText(string(keypart.ASCII(string(key))))
}

var errKeyField = errors.New("kv_key takes texts, integers, and UUIDs as blobs of 16 bytes")
