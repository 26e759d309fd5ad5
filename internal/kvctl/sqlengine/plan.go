package sqlengine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ncruces/go-sqlite3"

	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/table/format"
)

// virtualTable is a Table as one statement uses it.
type virtualTable struct {
	*Table
	statement *Statement
	copyName  string // of its table in the temporary database

	// The planner fills these. A table without prefixes is not read.
	used     []bool   // by column
	prefixes []string // of IDs, without hash tags

	searches []search               // by the number that BestIndex gives to SQLite
	lookups  map[string]*lookupPool // by their SQL
	outdated *int                   // the version of a copied record that needs Upgrade
}

// createTables makes a virtual table for each table of the sources.
func (s *Statement) createTables(ctx context.Context) error {
	if err := s.db.CreateModule("kv", s.connect, s.connect); err != nil {
		return err
	}
	if err := s.createSchema(ctx, mainSchema); err != nil {
		return err
	}
	if s.options.Past == nil {
		return nil
	}
	if err := s.db.Exec("ATTACH ':memory:' AS " + pastSchema); err != nil {
		return err
	}
	return s.createSchema(ctx, pastSchema)
}

func (s *Statement) createSchema(ctx context.Context, schema string) error {
	tables, err := readCatalog(ctx, schema, s.source(schema))
	if err != nil {
		return err
	}
	for _, t := range tables {
		if err := s.createTable(t); err != nil {
			return err
		}
	}
	return nil
}

// source returns nil for a schema that is none of the store.
func (s *Statement) source(schema string) Source {
	return map[string]Source{mainSchema: s.options.Main, pastSchema: s.options.Past}[schema]
}

func (s *Statement) createTable(t *Table) error {
	s.tables = append(s.tables, &virtualTable{Table: t, statement: s,
		copyName: "copy" + strconv.Itoa(len(s.tables)), used: make([]bool, len(t.Columns))})
	return s.db.Exec(fmt.Sprintf("CREATE VIRTUAL TABLE %s.%s USING kv", t.Schema,
		sqlite3.QuoteIdentifier(t.sqlName)))
}

// createUnprepared makes the table that an error of SQLite misses, if that has records. A table
// without indexes works without Prepare, and the catalog does not list it then.
func (s *Statement) createUnprepared(ctx context.Context, cause error) (created bool, _ error) {
	_, name, _ := strings.Cut(cause.Error(), "no such table: ")
	schema, rest, _ := strings.Cut(name, ".")
	if s.source(schema) != nil {
		name = rest
	} else {
		schema = mainSchema
	}
	if !format.IsName(name) || s.table(schema, name) != nil {
		return false, nil
	}
	t, err := findUnprepared(ctx, schema, name, s.source(schema))
	if t == nil || err != nil {
		return false, err
	}
	if err := s.db.SetAuthorizer(nil); err != nil {
		return false, err
	}
	return true, s.createTable(t)
}

// table returns the virtual table with a name in SQL, or nil.
func (s *Statement) table(schema, name string) *virtualTable {
	for _, t := range s.tables {
		if t.Schema == schema && fold(t.sqlName) == fold(name) {
			return t
		}
	}
	return nil
}

func (s *Statement) connect(
	db *sqlite3.Conn, _, schema, name string, _ ...string,
) (*virtualTable, error) {
	t := s.table(schema, name)
	if t == nil {
		return nil, fmt.Errorf("no such table: %s", name)
	}
	definitions := make([]string, len(t.Columns))
	for i, c := range t.Columns {
		definitions[i] = sqlite3.QuoteIdentifier(c.SQLName) + " "
		if !t.isListed(i) {
			definitions[i] += "HIDDEN "
		}
		definitions[i] += declaration(c.Kind)
	}
	return t, db.DeclareVTab("CREATE TABLE x(" + strings.Join(definitions, ", ") + ")")
}

// compile plans the statement, and refuses one that does more than read, or write to the store.
func (s *Statement) compile() (err error) {
	if err := s.db.SetAuthorizer(s.authorize); err != nil {
		return err
	}
	s.compiled, _, err = s.db.Prepare(s.text)
	switch {
	case err != nil || s.failure != nil:
		return cmp.Or(err, s.failure)
	case s.target == nil && !s.compiled.ReadOnly(): // the authorizer does not see VACUUM INTO
		return errOtherStatement
	case s.target != nil && s.compiled.ColumnCount() > 0:
		return errors.New("there is no RETURNING; -dry-run shows what would change")
	case s.compiled.BindCount() > 0:
		return errors.New("the statement has a parameter; write its value in its place")
	}
	err = cmp.Or(s.checkQuotedBools(), s.checkDecimalResults(), s.checkFilesAreRead())
	if err != nil {
		return err
	}
	if err := s.completeTarget(); err != nil {
		return err
	}
	for _, t := range s.tables {
		isUsed := t.prefixes != nil || s.isTarget(t)
		if isUsed && s.options.Check != nil {
			if err := s.options.Check(t.Table); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *Statement) authorize(
	action sqlite3.AuthorizerActionCode, table, column, schema, _ string,
) sqlite3.AuthorizerReturnCode {
	switch action {
	case sqlite3.AUTH_SELECT, sqlite3.AUTH_FUNCTION, sqlite3.AUTH_RECURSIVE:
		return sqlite3.AUTH_OK
	case sqlite3.AUTH_READ:
		s.noteRead(schema, table)
		s.noteFileColumn(schema, table, column)
		if t := s.table(schema, table); t != nil && t.named(column) >= 0 {
			t.used[t.named(column)] = true
		}
		return sqlite3.AUTH_OK
	case sqlite3.AUTH_INSERT, sqlite3.AUTH_UPDATE, sqlite3.AUTH_DELETE:
		if s.fail(s.noteWrite(action, schema, table, column)) == nil {
			return sqlite3.AUTH_OK
		}
	}
	return sqlite3.AUTH_DENY
}

// assumedRows is the size that the planner assumes for each table. The true one is not known yet.
const assumedRows = 100_000

// BestIndex implements sqlite3.VTab. It notes the columns and the prefixes that cover this use of
// the table. So the union of all calls covers the statement, whichever plan SQLite takes.
func (t *virtualTable) BestIndex(info *sqlite3.IndexInfo) error {
	for i := range t.used {
		t.used[i] = t.used[i] || info.ColumnsUsed&(1<<min(i, 63)) != 0
	}
	var found search
	var id [maxIDFields][]string
	rows := int64(assumedRows)
	for i, c := range info.Constraint {
		isLimit := c.Op == sqlite3.INDEX_CONSTRAINT_LIMIT || c.Op == sqlite3.INDEX_CONSTRAINT_OFFSET
		if c.Column < 0 || isLimit {
			continue
		}
		constant, err := info.RHSValue(i)
		isConstant := err == nil
		if isConstant && t.Columns[c.Column].Kind == jsonvalue.BoolColumn {
			t.checkBool(c.Column, constant)
		}
		operator := operators[c.Op]
		if !c.Usable || operator == "" || info.In(i, -1) {
			continue
		}
		// Only if a condition is claimed does SQLite ask again without one that it cannot apply after
		// all, such as one in the ON of a LEFT JOIN. It still checks each row itself.
		found = append(found, condition{c.Column, operator, info.Collation(i)})
		info.ConstraintUsage[i].ArgvIndex = len(found)
		if !isConstant {
			rows = min(rows, 10)
			continue
		}
		rows = max(rows/4, 1)
		if 1 <= c.Column && c.Column <= maxIDFields && fold(info.Collation(i)) == "binary" {
			id[c.Column-1] = t.statement.fieldsEqualTo(valueOf(constant))
		}
	}
	for _, prefix := range prefixesOf(id[:]) {
		if !slices.Contains(t.prefixes, prefix) {
			t.prefixes = append(t.prefixes, prefix)
		}
	}
	info.IdxNum = len(t.searches)
	t.searches = append(t.searches, found)
	info.EstimatedRows = rows
	info.EstimatedCost = float64(rows)
	return nil
}

var operators = map[sqlite3.IndexConstraintOp]string{
	sqlite3.INDEX_CONSTRAINT_EQ: "=",
	sqlite3.INDEX_CONSTRAINT_IS: "IS",
}
