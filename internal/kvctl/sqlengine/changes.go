package sqlengine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/ncruces/go-sqlite3"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/jsonvalue"
)

// Action is what a statement does to its target.
type Action string

// The actions.
const (
	Insert Action = "INSERT"
	Update Action = "UPDATE"
	Delete Action = "DELETE"
)

// Target is what a statement writes to.
type Target struct {
	Table  *Table
	Action Action
	// Columns are those that an UPDATE sets or an INSERT fills.
	Columns []Column
	// Conflict is the word after OR, such as "IGNORE", or empty. It has no effect on the changes.
	Conflict string

	table     *virtualTable
	positions []int // of Columns, in the table
}

// Change is a row that a statement would write.
type Change struct {
	// Stored has the key, the value and the expiry of the record. It is zero for an INSERT.
	Stored admin.Entry
	// Old and New have a value for each of Target.Columns, with the types of Rows. They may be
	// equal. Old is nil for an INSERT. A new value of a decimal is not converted to text, so a
	// float64 there is a result of arithmetic, or a literal.
	Old, New []any
}

// Target returns nil for a SELECT.
func (s *Statement) Target() *Target { return s.target }

func (s *Statement) isTarget(t *virtualTable) bool { return s.target != nil && s.target.table == t }

var actions = map[sqlite3.AuthorizerActionCode]Action{
	sqlite3.AUTH_INSERT: Insert, sqlite3.AUTH_UPDATE: Update, sqlite3.AUTH_DELETE: Delete,
}

// noteWrite takes what the authorizer hears of a write. Only an UPDATE has a column.
func (s *Statement) noteWrite(
	code sqlite3.AuthorizerActionCode, schema, table, column string,
) error {
	t := s.table(schema, table)
	if t == nil || schema != mainSchema {
		return fmt.Errorf("%s.%s can only be read", schema, table)
	}
	if s.target == nil {
		s.target = &Target{Table: t.Table, Action: actions[code], table: t}
	}
	if code != sqlite3.AUTH_UPDATE {
		return nil
	}
	return s.target.add(column)
}

func (target *Target) add(name string) error {
	i := target.Table.named(name)
	if i < 0 {
		return fmt.Errorf("table %s has no column named %s", target.Table.Name, name)
	}
	if !slices.Contains(target.positions, i) {
		target.positions = append(target.positions, i)
		target.Columns = append(target.Columns, target.Table.Columns[i])
	}
	if target.Action == Update {
		target.table.used[i] = true // for the old value
	}
	return nil
}

// completeTarget adds to the target what only the text of the statement tells.
func (s *Statement) completeTarget() error {
	if s.target == nil {
		return nil
	}
	s.target.Conflict = conflictClause(s.tokens)
	if s.target.Action != Insert {
		return nil
	}
	names, hasList := insertedNames(s.tokens)
	for i, c := range s.target.Table.Columns {
		if !hasList && s.target.Table.isListed(i) {
			names = append(names, c.SQLName)
		}
	}
	for _, name := range names {
		if err := s.target.add(name); err != nil {
			return err
		}
	}
	return nil
}

// changeList is the table in which the writes of a run are listed. Its columns have the types of
// the target's, so that SQLite converts the values as it does for any table.
type changeList struct {
	insert     *sqlite3.Stmt
	isComplete bool
}

func (l *changeList) close() error {
	err := l.insert.Close()
	*l = changeList{}
	return err
}

// Update implements sqlite3.VTabUpdater. Its arguments are the old rowid, which is NULL for an
// INSERT, the new one, and the values of all columns.
func (t *virtualTable) Update(arguments ...sqlite3.Value) (rowid int64, _ error) {
	s := t.statement
	err := bind(s.changes.insert, 1, valueOf(arguments[0]))
	for at, column := range s.target.positions {
		err = errors.Join(err, bind(s.changes.insert, at+2, valueOf(arguments[column+2])))
	}
	if err != nil {
		return 0, err
	}
	return 0, s.changes.insert.Exec()
}

// Changes returns what the statement would write, given the last copy. The first loop runs the
// statement to its end before it yields anything, and further loops yield the same changes. They
// come in the order of the keys, or in which an INSERT makes them.
func (s *Statement) Changes(ctx context.Context) iter.Seq2[Change, error] {
	return func(yield func(Change, error) bool) {
		if err := s.listChanges(ctx); err != nil {
			yield(Change{}, s.explain(ctx, err))
			return
		}
		if err := s.readChanges(ctx, yield); err != nil {
			yield(Change{}, err)
		}
	}
}

func (s *Statement) listChanges(ctx context.Context) (err error) {
	if s.changes.isComplete {
		return nil
	}
	if err := s.reset(); err != nil {
		return err
	}
	defer s.interruptBy(ctx)()
	definitions := []string{"record INTEGER PRIMARY KEY"}
	for at, c := range s.target.Columns {
		definition := copiedName(at)
		if c.Kind != jsonvalue.DecimalColumn {
			definition += " " + declaration(c.Kind)
		}
		definitions = append(definitions, definition)
	}
	s.changes.insert, err = recreate(s.scratch, "changes", definitions)
	if err != nil {
		return err
	}
	// A savepoint, unlike BEGIN, also works within a transaction of the user of Scratch.
	if err := s.scratch.Exec("SAVEPOINT changes"); err != nil {
		return err
	}
	err = cmp.Or(s.compiled.Exec(), s.failure)
	s.scratch.SetInterrupt(context.Background())
	err = cmp.Or(err, s.scratch.Exec("RELEASE changes"))
	s.changes.isComplete = err == nil
	return err
}

// changesQuery selects the new values. Unless the statement is an INSERT, the old values and the
// entry follow.
func (target *Target) changesQuery() string {
	selected := "record"
	for at := range target.positions {
		selected += ", changes." + copiedName(at)
	}
	if target.Action == Insert || target.table.prefixes == nil {
		return "SELECT " + selected + " FROM changes ORDER BY record"
	}
	for _, column := range target.positions {
		selected += ", old." + copiedName(column)
	}
	return "SELECT " + selected + ", key, value, expires FROM changes CROSS JOIN " +
		target.table.copyName + " AS old ON old.rowid = record ORDER BY record"
}

func (s *Statement) readChanges(ctx context.Context, yield func(Change, error) bool) error {
	query, _, err := s.scratch.Prepare(s.target.changesQuery())
	if err != nil {
		return err
	}
	defer query.Close()
	count := len(s.target.positions)
	for ctx.Err() == nil && query.Step() {
		row := make([]any, query.ColumnCount())
		if err := query.Columns(row...); err != nil {
			return err
		}
		change := Change{New: row[1 : 1+count : 1+count]}
		if rest := row[1+count:]; s.target.Action != Insert {
			change.Old = rest[:count:count]
			change.Stored = admin.Entry{Key: rest[count].([]byte), Value: rest[count+1].([]byte),
				Expires: rest[count+2].(int64)}
		}
		if !yield(change, nil) {
			return nil
		}
	}
	return cmp.Or(query.Err(), context.Cause(ctx))
}
