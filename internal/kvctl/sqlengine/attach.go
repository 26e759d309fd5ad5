package sqlengine

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ncruces/go-sqlite3"

	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/kvctl/sheet"
)

// File is a file that a statement may read. An SQLite database becomes a schema with the name, and
// a CSV file a table.
type File struct{ Name, Path string }

const sqliteHeader = "SQLite format 3\x00"

// columnList is the table that lists the columns of all others.
const columnList = "kv_columns"

func (s *Statement) attach(f File) error {
	if info, err := os.Stat(f.Path); err != nil {
		return errors.Unwrap(err) // the caller names the file
	} else if !info.Mode().IsRegular() {
		return errors.New("it is no regular file")
	}
	file, err := os.Open(f.Path)
	if err != nil {
		return err
	}
	defer file.Close()
	header := make([]byte, len(sqliteHeader))
	_, _ = file.ReadAt(header, 0) // a CSV file may be shorter
	if string(header) == sqliteHeader {
		// Closing any descriptor of a file would drop the locks that SQLite may take on it.
		return errors.Join(file.Close(), s.attachDatabase(f))
	}
	if s.table(mainSchema, f.Name) != nil || fold(f.Name) == columnList {
		return fmt.Errorf("there is a table %s already; attach the file under another name", f.Name)
	}
	table, err := sheet.Inspect(file)
	if err != nil {
		return err
	}
	return s.attachSheet(f, table)
}

func (s *Statement) attachDatabase(f File) error {
	path, err := filepath.Abs(f.Path)
	if err != nil {
		return err
	}
	address := url.URL{Scheme: "file", Path: filepath.ToSlash(path), RawQuery: "mode=ro&vfs=os"}
	return s.db.Exec("ATTACH " + sqlite3.Quote(address.String()) + " AS " +
		sqlite3.QuoteIdentifier(f.Name))
}

var sheetKinds = map[sheet.Kind]jsonvalue.ColumnKind{
	sheet.Texts:    jsonvalue.TextColumn,
	sheet.Integers: jsonvalue.IntegerColumn,
	sheet.Decimals: jsonvalue.DecimalColumn,
	sheet.Bools:    jsonvalue.BoolColumn,
	sheet.Times:    jsonvalue.TimeColumn,
}

// attachSheet loads a CSV file into a temporary table. A column of numbers or dates that cannot be
// read gets another name, so that a statement cannot use them by mistake, but can have their text.
func (s *Statement) attachSheet(f File, table *sheet.Table) error {
	var definitions []string
	names := Names{}
	for _, c := range table.Columns {
		name := c.Name
		if c.Doubt != "" {
			name += ":text"
			s.renamed[fold(c.Name)] = fmt.Sprintf("in %s, %s; save them in a plain form, such as "+
				"1234.5 or 2024-03-01, or read their text from the column %s", f.Path, c.Doubt,
				sqlite3.QuoteIdentifier(name))
		}
		definitions = append(definitions,
			sqlite3.QuoteIdentifier(names.Unique(name))+" "+declaration(sheetKinds[c.Kind]))
	}
	insert, err := recreate(s.db, "temp."+sqlite3.QuoteIdentifier(f.Name), definitions)
	if err != nil {
		return err
	}
	defer insert.Close()
	if err := s.db.Exec("BEGIN"); err != nil {
		return err
	}
	for row, err := range table.Rows() {
		if err != nil {
			return err
		}
		if err := insertRow(insert, row...); err != nil {
			return err
		}
	}
	return s.db.Exec("COMMIT")
}

func insertRow(insert *sqlite3.Stmt, row ...any) error {
	for i, value := range row {
		if b, isBool := value.(bool); isBool {
			value = boolValue(b)
		}
		if err := bind(insert, i+1, value); err != nil {
			return err
		}
	}
	return insert.Exec()
}

// noteFileColumn notes that the statement reads a column of a table. SQLite reports a table of
// which it reads no column with an empty name.
func (s *Statement) noteFileColumn(schema, table, column string) {
	isFile := slices.ContainsFunc(s.options.Files, func(f File) bool {
		return fold(f.Name) == fold(schema) || fold(f.Name) == fold(table)
	})
	if isFile {
		s.readsColumnOf[fold(table)] = s.readsColumnOf[fold(table)] || column != ""
	}
}

// checkFilesAreRead refuses a statement that names the table of a file and none of its columns.
// In `email IN (SELECT email FROM file)`, a column that the file is missing means that of the outer
// table, and so the condition holds for every row.
func (s *Statement) checkFilesAreRead() error {
	if s.target == nil && hasWord(s.tokens, "count") && !hasWord(s.tokens, "where") {
		return nil
	}
	for table, isRead := range s.readsColumnOf {
		if !isRead {
			return fmt.Errorf("the statement reads no column of %s, so it takes their names from "+
				"another table; see them with SELECT * FROM kv_columns, and remove any title above "+
				"the names in a CSV file", table)
		}
	}
	return nil
}

// listColumns makes the table kv_columns, if the statement has that name and the store has not.
func (s *Statement) listColumns() error {
	isNamed := slices.ContainsFunc(s.tokens, func(t token) bool {
		return strings.Contains(fold(string(t)), columnList)
	})
	if !isNamed || s.table(mainSchema, columnList) != nil {
		return nil
	}
	insert, err := recreate(s.db, "temp."+columnList, []string{"schema_name TEXT COLLATE nocase",
		"table_name TEXT COLLATE nocase", "column_name TEXT COLLATE nocase", "type TEXT",
		"nullable BOOLEAN"})
	if err != nil {
		return err
	}
	defer insert.Close()
	for _, t := range s.tables {
		for i, c := range t.Columns {
			if !t.isListed(i) {
				continue
			}
			err := insertRow(insert, t.Schema, t.sqlName, c.SQLName, string(c.Kind), c.Nullable())
			if err != nil {
				return err
			}
		}
	}
	return s.db.Exec(`INSERT INTO temp.kv_columns
		SELECT t.schema, t.name, c.name, replace(lower(c.type), '_text', ''), NOT c."notnull"
		FROM pragma_table_list AS t, pragma_table_info(t.name, t.schema) AS c
		WHERE t.type = 'table' AND t.name NOT LIKE 'sqlite\_%' ESCAPE '\' AND t.name != 'kv_columns'
		ORDER BY t.schema, t.name, c.cid`)
}
