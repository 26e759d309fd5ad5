package sqlengine

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/ncruces/go-sqlite3"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/table/format"
)

// Copy reads what the statement needs, from one new snapshot of each source. It drops the earlier
// copy, and the changes that were found in it.
func (s *Statement) Copy(ctx context.Context) error {
	defer s.interruptBy(ctx)()
	s.failure = nil
	if err := s.reset(); err != nil {
		return err
	}
	// The past comes first, so that the present is as recent as it can be.
	for _, schema := range []string{pastSchema, mainSchema} {
		err := s.copySchema(ctx, schema)
		if hasSnapshotEnded(err) {
			err = s.copySchema(ctx, schema)
		}
		if err != nil {
			return s.explain(ctx, err)
		}
	}
	return nil
}

// hasSnapshotEnded looks at the message, because that is all that a host sends of this error.
func hasSnapshotEnded(err error) bool {
	kind := admin.KindOf(err)
	return kind == admin.Passing ||
		(kind != "" && strings.Contains(err.Error(), kv.ErrVersionGone.Error()))
}

// copySchema reads all tables of a source with one request.
func (s *Statement) copySchema(ctx context.Context, schema string) (err error) {
	transaction := s.scratch.Begin()
	loaders := map[string]*loader{}
	defer func() {
		for _, l := range loaders {
			err = errors.Join(err, l.insert.Close())
		}
		// Nothing can be rolled back without a journal. The next copy begins by dropping this one.
		if failed := transaction.Commit(); err == nil {
			err = failed
		}
	}()
	q := admin.Query{Export: true, NoIndexes: true}
	for _, t := range s.tables {
		if t.Schema != schema || t.prefixes == nil {
			continue
		}
		l, err := t.newLoader()
		if err != nil {
			return err
		}
		loaders[t.Name] = l
		q.Prefixes = append(q.Prefixes, t.keyPrefixes()...)
	}
	if q.Prefixes == nil {
		return nil
	}
	return s.source(schema)(ctx, q, func(p admin.Page) error { return s.load(p, loaders) })
}

func (s *Statement) load(p admin.Page, loaders map[string]*loader) error {
	var l *loader
	for _, e := range p.List {
		layout, _ := format.Locate(e.Key)
		l = loaders[layout.Name()]
		if err := l.add(layout, e); err != nil {
			return err
		}
	}
	if l != nil && s.options.Progress != nil {
		s.options.Progress(l.label(), l.count, l.isWhole())
	}
	return nil
}

// copiedName returns the name that a column has in the copy.
func copiedName(column int) string { return "c" + strconv.Itoa(column) }

// copied returns the positions of the columns that the copy has.
func (t *virtualTable) copied() (columns []int) {
	for i, isUsed := range t.used {
		if isUsed {
			columns = append(columns, i)
		}
	}
	return columns
}

// newLoader makes an empty copy of the table. Its first three columns have the stored entry, if
// the statement writes to the table.
func (t *virtualTable) newLoader() (*loader, error) {
	t.outdated = nil
	l := &loader{virtualTable: t, columns: t.copied(), keepsEntries: t.statement.isTarget(t)}
	definitions := []string{"key", "value", "expires"}
	for _, i := range l.columns {
		definitions = append(definitions, copiedName(i)+" "+declaration(t.Columns[i].Kind))
	}
	var err error
	l.insert, err = recreate(t.statement.scratch, t.copyName, definitions)
	return l, err
}

// recreate makes an empty table, and returns the statement that inserts or replaces a row.
func recreate(db *sqlite3.Conn, table string, definitions []string) (*sqlite3.Stmt, error) {
	err := db.Exec(fmt.Sprintf("DROP TABLE IF EXISTS %s; CREATE TABLE %[1]s(%s)", table,
		strings.Join(definitions, ", ")))
	if err != nil {
		return nil, err
	}
	insert, _, err := db.Prepare(fmt.Sprintf("REPLACE INTO %s VALUES(?%s)", table,
		strings.Repeat(", ?", len(definitions)-1)))
	return insert, err
}

// Outdated returns a sentence for each table of which the last copy has records that the service
// would read differently. Only the service can run Upgrade, so a price in euros could pass for one
// in cents.
func (s *Statement) Outdated() (sentences []string) {
	for _, t := range s.tables {
		if t.outdated != nil {
			sentences = append(sentences, fmt.Sprintf("table %s has version %d, but records of "+
				"version %d; they are read as stored, without Upgrade, until a migration has "+
				"rewritten them", t.label(), t.Version, *t.outdated))
		}
	}
	return sentences
}
