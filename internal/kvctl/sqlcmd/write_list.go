package sqlcmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/ncruces/go-sqlite3"

	"github.com/hessonite/kv/internal/table/format"
)

// This file keeps the rows that a statement writes, and what has become of each. They are in the
// encrypted temporary database, because there may be more of them than fit in memory.

// rowState says what has become of a row. The operator sees those of the remaining rows.
type rowState string

const (
	pending rowState = "not sent"
	written rowState = "written"
	same    rowState = "same"    // it had nothing to do
	ignored rowState = "ignored" // by INSERT OR IGNORE
	skipped rowState = "changed meanwhile"
	refused rowState = "refused"
	unknown rowState = "unknown"
	partly  rowState = "cascade partly deleted"
	// unagreed is a row that only the run after the question has selected.
	unagreed rowState = "selected after the question"
)

// listedRow is a row with its place in the list, which counts from 1.
type listedRow struct {
	format.Row
	place int64
	// id is Row.ID. For an insertion it is the ID that the try has found, and empty before that.
	id string
	// example describes the change, in the first rows of a list.
	example string
}

// rowList is the list of rows. After the first failure, which err returns, its methods do nothing.
type rowList struct {
	db      *sqlite3.Conn
	queries map[string]*sqlite3.Stmt
	failure error
}

func newRowList(db *sqlite3.Conn) *rowList {
	l := &rowList{db: db, queries: map[string]*sqlite3.Stmt{}}
	l.failure = db.Exec(`
		CREATE TABLE write_rows(place INTEGER PRIMARY KEY, was, value, example);
		CREATE TABLE write_states(place INTEGER PRIMARY KEY, id, state);
		CREATE INDEX write_states_by_id ON write_states(id);
		CREATE TABLE write_claims(claim PRIMARY KEY, id) WITHOUT ROWID;
		CREATE TABLE write_agreed(id PRIMARY KEY) WITHOUT ROWID`)
	return l
}

func (l *rowList) err() error { return l.failure }

func (l *rowList) close() {
	for _, query := range l.queries {
		_ = query.Close() // it would repeat an error that the list has had
	}
}

// query runs SQL, and calls f for each row of the result until that returns false. f may be nil.
// The arguments are int64, string or rowState.
func (l *rowList) query(sql string, f func(*sqlite3.Stmt) bool, args ...any) {
	if l.failure != nil {
		return
	}
	// After Ctrl-C, the list must still tell what is done.
	defer l.db.SetInterrupt(l.db.SetInterrupt(context.Background()))
	query := l.queries[sql]
	if query == nil {
		query, _, l.failure = l.db.Prepare(sql)
		if l.failure != nil {
			return
		}
		l.queries[sql] = query
	}
	var err error
	for i, arg := range args {
		switch arg := arg.(type) {
		case int64:
			err = errors.Join(err, query.BindInt64(i+1, arg))
		case string:
			err = errors.Join(err, query.BindText(i+1, arg))
		case rowState:
			err = errors.Join(err, query.BindText(i+1, string(arg)))
		}
	}
	for err == nil && query.Step() {
		if !f(query) {
			break
		}
	}
	l.failure = errors.Join(err, query.Reset())
}

// inTransaction calls f, whose changes of the list then cost no write of the file each.
func (l *rowList) inTransaction(f func()) {
	l.query(`SAVEPOINT write_list`, nil)
	f()
	l.query(`RELEASE write_list`, nil)
}

// add appends a pending row.
func (l *rowList) add(r listedRow) {
	l.query(`INSERT INTO write_rows VALUES(?, ?, ?, ?)`, nil, r.place, r.Was, r.Value, r.example)
	l.query(`INSERT INTO write_states VALUES(?, ?, ?)`, nil, r.place, r.ID, pending)
}

// set stores the state of a row.
func (l *rowList) set(r listedRow, state rowState) {
	l.query(`UPDATE write_states SET state = ? WHERE place = ?`, nil, state, r.place)
}

// setID stores the ID of an insertion.
func (l *rowList) setID(r listedRow) {
	l.query(`UPDATE write_states SET id = ? WHERE place = ?`, nil, r.id, r.place)
}

const selectRows = `SELECT place, id, was, value, example
	FROM write_states JOIN write_rows USING (place) `

func readRow(s *sqlite3.Stmt) listedRow {
	r := listedRow{place: s.ColumnInt64(0), id: s.ColumnText(1), example: s.ColumnText(4)}
	r.Row = format.Row{Was: s.ColumnText(2), Value: s.ColumnText(3)}
	if r.Kind() != format.Insertion {
		r.ID = r.id
	}
	return r
}

// next returns the pending rows after a place: at most limit, and as many as one batch takes.
func (l *rowList) next(after int64, limit int) (rows []listedRow) {
	size := 0
	l.query(selectRows+`WHERE place > ? AND state = ? ORDER BY place`, func(s *sqlite3.Stmt) bool {
		r := readRow(s)
		size += len(r.ID) + len(r.Was) + len(r.Value)
		if rows != nil && size > format.MaxBatchBytes {
			return false
		}
		rows = append(rows, r)
		return len(rows) < limit
	}, after, pending)
	return rows
}

// earlier returns the first pending row that has an ID, if that stands before a place.
func (l *rowList) earlier(id string, place int64) (r listedRow, found bool) {
	const where = `WHERE id = ? AND place < ? AND state = ? ORDER BY place`
	l.query(selectRows+where, func(s *sqlite3.Stmt) bool {
		r, found = readRow(s), true
		return false
	}, id, place, pending)
	return r, found
}

// claim notes that a row has some keys of unique indexes. If an earlier row has one of them, it
// notes none, and returns that index and the ID of that row.
func (l *rowList) claim(r listedRow, claims []format.Claim) (index, holder string) {
	keyOf := func(c format.Claim) string { return fmt.Sprintf("%s %x", c.Index, c.Hash) }
	for _, c := range claims {
		l.query(`SELECT id FROM write_claims WHERE claim = ?`, func(s *sqlite3.Stmt) bool {
			index, holder = c.Index, s.ColumnText(0)
			return false
		}, keyOf(c))
	}
	if index != "" {
		return index, holder
	}
	for _, c := range claims {
		l.query(`INSERT OR IGNORE INTO write_claims VALUES(?, ?)`, nil, keyOf(c), r.id)
	}
	return "", ""
}

// counts returns how many rows have each state.
func (l *rowList) counts() map[rowState]int {
	counts := map[rowState]int{}
	l.query(`SELECT state, count(*) FROM write_states GROUP BY state`, func(s *sqlite3.Stmt) bool {
		counts[rowState(s.ColumnText(0))] = s.ColumnInt(1)
		return true
	})
	return counts
}

// eachRemaining calls f for the rows that are not done for certain, until that returns false.
func (l *rowList) eachRemaining(f func(id string, state rowState) bool) {
	l.query(`SELECT id, state FROM write_states WHERE state NOT IN (?, ?, ?) ORDER BY place`,
		func(s *sqlite3.Stmt) bool { return f(s.ColumnText(0), rowState(s.ColumnText(1))) },
		written, same, ignored)
}

// rememberAgreed notes the IDs of the pending rows, and empties the list for the second run.
func (l *rowList) rememberAgreed() {
	l.query(`INSERT INTO write_agreed SELECT id FROM write_states WHERE state = ?`, nil, pending)
	l.query(`DELETE FROM write_states`, nil)
	l.query(`DELETE FROM write_rows`, nil)
	l.query(`DELETE FROM write_claims`, nil)
}

// keepAgreed sets aside the pending rows whose IDs rememberAgreed has not noted.
func (l *rowList) keepAgreed() {
	l.query(`UPDATE write_states SET state = ? WHERE state = ? AND id NOT IN write_agreed`, nil,
		unagreed, pending)
}
