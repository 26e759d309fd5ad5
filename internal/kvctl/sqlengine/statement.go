package sqlengine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/ncruces/go-sqlite3"
	_ "github.com/ncruces/go-sqlite3/vfs/xts" // encrypts the temporary files

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/jsonvalue"
)

// Source calls a function with the pages of the answer to a query.
type Source func(context.Context, admin.Query, func(admin.Page) error) error

// Options say what a statement reads. Only Main is required.
type Options struct {
	Main  Source
	Past  Source // the schema past
	Files []File

	// Tenants has encoded fields of IDs. If there are any, each table has only the records whose ID
	// begins with one of them.
	Tenants []string
	// Check may refuse a table that the statement uses.
	Check func(*Table) error
	// Progress is called while records are copied, with their number so far. isWhole says that
	// nothing narrows the read of the table that is being copied.
	Progress func(table string, records int, isWhole bool)
}

const mainSchema, pastSchema = "main", "past"

// Statement is a compiled statement. It is not safe for concurrent use.
type Statement struct {
	options Options
	text    string
	tokens  []token

	db       *sqlite3.Conn // has the virtual tables and the files, and runs the statement
	scratch  *sqlite3.Conn // has the copy
	compiled *sqlite3.Stmt
	tables   []*virtualTable
	target   *Target
	changes  changeList
	// fileTables are the tables of SQLite files that the statement reads.
	fileTables []fileTable

	// renamed explains, by their names in the files, the columns of CSV files that have other names.
	renamed map[string]string
	// readsColumnOf has the tables of files that the statement names, and whether it reads a column.
	readsColumnOf map[string]bool
	// failure is the first error of a callback. A collation has no other way to fail.
	failure error
}

// Prepare compiles one SELECT, INSERT, UPDATE or DELETE. It reads the files and the descriptions of
// the tables, but no records. The caller must close the result.
func Prepare(ctx context.Context, text string, o Options) (*Statement, error) {
	s := &Statement{options: o, text: text, tokens: tokenize(text), renamed: map[string]string{},
		readsColumnOf: map[string]bool{}}
	if err := checkText(text, s.tokens); err != nil {
		return nil, err
	}
	if err := s.prepare(ctx); err != nil {
		return nil, errors.Join(s.explain(ctx, err), s.Close())
	}
	return s, nil
}

func (s *Statement) prepare(ctx context.Context) (err error) {
	s.db, err = s.open()
	if err != nil {
		return err
	}
	s.scratch, err = s.open()
	if err != nil {
		return err
	}
	defer s.interruptBy(ctx)()
	if err := s.createTables(ctx); err != nil {
		return err
	}
	for _, f := range s.options.Files {
		if err := s.attach(f); err != nil {
			return fmt.Errorf("%s: %w", f.Path, s.explain(ctx, err))
		}
	}
	if err := s.listColumns(); err != nil {
		return err
	}
	for {
		cause := s.compile()
		if cause == nil {
			return nil
		}
		if created, err := s.createUnprepared(ctx, cause); !created || err != nil {
			return cmp.Or(err, cause)
		}
	}
}

// open returns a temporary database. Its files are unlinked, and encrypted with a random key. Each
// of the two connections keeps 16 MB of pages in memory, and sorts as much at a time.
func (s *Statement) open() (*sqlite3.Conn, error) {
	db, err := sqlite3.Open("file:?vfs=xts")
	if err != nil {
		return nil, err
	}
	err = errors.Join(
		db.Exec("PRAGMA journal_mode = off; PRAGMA cache_size = -16000"),
		db.CreateCollation(timeCollation, s.compareTimes),
		db.CreateCollation(numeralCollation, compareNumerals),
		db.CreateFunction("kv_key", -1, sqlite3.DETERMINISTIC, keyFunction),
		db.CreateFunction("uint", 1, sqlite3.DETERMINISTIC, uintFunction))
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

// interruptBy lets the end of a context stop SQLite, until the result is called.
func (s *Statement) interruptBy(ctx context.Context) (release func()) {
	s.db.SetInterrupt(ctx)
	s.scratch.SetInterrupt(ctx)
	return func() {
		s.db.SetInterrupt(context.Background())
		s.scratch.SetInterrupt(context.Background())
	}
}

// fail notes the first failure of a callback, and returns err.
func (s *Statement) fail(err error) error {
	s.failure = cmp.Or(s.failure, err)
	return err
}

// explain returns the cause of an error of SQLite, in words for an operator.
func (s *Statement) explain(ctx context.Context, err error) error {
	switch {
	case errors.Is(err, sqlite3.INTERRUPT) && ctx.Err() != nil:
		return context.Cause(ctx)
	case s.failure != nil:
		return s.failure
	case errors.Is(err, sqlite3.AUTH):
		return errOtherStatement
	case errors.Is(err, sqlite3.FULL):
		return fmt.Errorf("%w; set TMPDIR to a directory with room for the records", err)
	}
	if _, isOfSQLite := err.(*sqlite3.Error); !isOfSQLite {
		return err
	}
	message := strings.TrimPrefix(err.Error(), "sqlite3: SQL logic error: ")
	return errors.New(message + s.advise(message))
}

// advise returns what to add to a message of SQLite.
func (s *Statement) advise(message string) string {
	if column, isMissing := strings.CutPrefix(message, "no such column: "); isMissing {
		for name, why := range s.renamed {
			if fold(column) == name || strings.HasSuffix(fold(column), "."+name) ||
				strings.HasPrefix(fold(column), `"`+name+`"`) {
				return "; " + why
			}
		}
		for _, t := range s.tables {
			if len(t.Columns) == firstField && hasWord(s.tokens, fold(t.Name)) {
				return "; table " + t.label() + " has a codec, or no program has prepared it, so its " +
					"fields are no columns: try _json ->> 'Field'"
			}
		}
	}
	switch {
	case strings.HasPrefix(message, "no such column"), strings.HasPrefix(message, "no such table"),
		strings.Contains(message, "has no column named"):
		return "; SELECT * FROM kv_columns lists the tables and their columns"
	case strings.HasSuffix(message, "syntax error"):
		return `; a name that is a keyword, or has a dot or a dash, needs double quotes: "order"`
	case strings.HasPrefix(message, "UPSERT"):
		return "; use INSERT OR IGNORE, and UPDATE"
	}
	return ""
}

// Text returns the statement as it was given.
func (s *Statement) Text() string { return s.text }

// Scratch returns the temporary database. A caller may add tables whose names are not "changes" and
// do not begin with "copy".
func (s *Statement) Scratch() *sqlite3.Conn { return s.scratch }

// Close removes the temporary files.
func (s *Statement) Close() error {
	err := errors.Join(s.reset(), s.compiled.Close())
	return errors.Join(err, s.db.Close(), s.scratch.Close())
}

// reset ends a run, and closes what it has compiled against the copy.
func (s *Statement) reset() (err error) {
	if s.compiled != nil {
		_ = s.compiled.Reset() // this repeats the error of the last step
	}
	for _, t := range s.tables {
		err = errors.Join(err, t.closeLookups())
	}
	return errors.Join(err, s.changes.close())
}

// ResultColumn is a column of the result of a SELECT.
type ResultColumn struct {
	Name string
	Kind jsonvalue.ColumnKind // empty unless it is a column of a table
}

// Columns returns the columns of the result. Their names may repeat.
func (s *Statement) Columns() []ResultColumn {
	columns := make([]ResultColumn, s.compiled.ColumnCount())
	for i := range columns {
		columns[i] = ResultColumn{s.compiled.ColumnName(i), kindOf(s.compiled.ColumnDeclType(i))}
	}
	return columns
}

// Rows runs a SELECT on the last copy. Each value is nil, an int64, a float64, a string or a
// []byte. The next row reuses the slice.
func (s *Statement) Rows(ctx context.Context) iter.Seq2[[]any, error] {
	return func(yield func([]any, error) bool) {
		defer s.interruptBy(ctx)()
		defer s.compiled.Reset()
		row := make([]any, s.compiled.ColumnCount())
		var err error
		for err == nil && s.compiled.Step() && s.failure == nil {
			clear(row)
			err = s.compiled.Columns(row...)
			if err == nil && !yield(row, nil) {
				return
			}
		}
		if err = cmp.Or(err, s.compiled.Err(), s.failure); err != nil {
			yield(nil, s.explain(ctx, err))
		}
	}
}
