package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file puts the migrations of all of a node's tables into one line, of which only the first
// may run. Those that have begun or must catch up are at its head, and the rest follow, each in the
// order in which they are written.

// queued is a migration in the line.
type queued struct {
	table *table.Table
	name  string
	place table.DeclarationSite
	stage format.Stage

	// accepted is the start that runs it. It is nil until the node has accepted one.
	accepted *startup
	// isForeign says that its table is not prepared on this node. It is then in the line unless
	// that table is empty, because nobody may be there to note it as done.
	isForeign bool
}

// candidates returns the migrations of the node's tables, and all others of their files. Those may
// be prepared next, or by another program that shares the file.
func (s *startup) candidates() []queued {
	var all []queued
	prepared := map[string]bool{}
	for _, k := range UpkeepOf(s.n).copyTables() {
		start := k.running
		if len(k.starting) > 0 {
			start = k.starting[len(k.starting)-1]
		}
		if start == nil {
			continue
		}
		if start.Name == s.Name {
			start = s
		}
		prepared[start.Name] = true
		for _, m := range start.toRun {
			q := queued{table: m.Table, name: m.Name, place: m.Site}
			if start == k.running {
				q.accepted = start
			}
			all = append(all, q)
		}
	}
	var files []string
	for _, q := range all {
		if !slices.Contains(files, q.place.File) {
			files = append(files, q.place.File)
		}
	}
	for _, file := range files {
		for _, m := range table.MigrationsInFile(file) {
			if !prepared[m.Table.Name] {
				q := queued{table: m.Table, name: m.Name, place: m.Site, isForeign: true}
				all = append(all, q)
			}
		}
	}
	return all
}

// readLine returns the migrations that are not done, in the order in which they run.
func (s *startup) readLine(r kv.Reader) ([]queued, error) {
	candidates := s.candidates()
	lists, err := readLists(r, candidates)
	if err != nil {
		return nil, err
	}
	var line []queued
	for _, q := range candidates {
		q.stage = lists[q.table].StageOf(q.name)
		if q.stage >= format.StageDone {
			continue
		}
		if q.isForeign {
			last, err := lastID(table.Peek(r), q.table)
			if err != nil {
				return nil, err
			}
			if last == nil {
				continue
			}
		}
		line = append(line, q)
	}
	slices.SortStableFunc(line, func(a, b queued) int {
		return cmp.Or(cmp.Compare(a.stage, b.stage), a.place.Compare(b.place))
	})
	return line, nil
}

// readLists reads what the tables of some migrations have stored, in one request. In a table whose
// lists are garbled none counts as done, so those behind them wait.
func readLists(r kv.Reader, of []queued) (map[*table.Table]format.Migrations, error) {
	var tables []*table.Table
	var keys [][]byte
	for _, q := range of {
		if !slices.Contains(tables, q.table) {
			tables = append(tables, q.table)
			keys = append(keys, q.table.Keys.MigrationKeys()...)
		}
	}
	if len(tables) == 0 {
		return nil, nil
	}
	items, err := r.GetMany(keys)
	if err != nil {
		return nil, err
	}
	lists := map[*table.Table]format.Migrations{}
	each := len(items) / len(tables)
	for i, t := range tables {
		lists[t], _ = t.Keys.DecodeMigrations(items[i*each : (i+1)*each])
	}
	return lists, nil
}

// findBlocker returns the migration that this one waits for, as TABLE/NAME, or "". It takes what
// the migration's own table has stored.
func (m *migrator) findBlocker(r kv.Reader, own format.Migrations) (string, error) {
	if name := own.FirstToAccept(); name != "" {
		return m.Table.Name + "/" + name, nil
	}
	line, err := m.start.readLine(r)
	if err != nil {
		return "", err
	}
	if len(line) == 0 || (line[0].table == m.Table && line[0].name == m.Name) {
		return "", nil
	}
	return line[0].table.Name + "/" + line[0].name, nil
}

// noteBehind tells the status what the migration waits for, because only a program knows its line.
func (m *migrator) noteBehind(ctx context.Context, b migrationBatch) error {
	// One that is done takes its note away, which would otherwise count for the next.
	isConcerned := b.isFirst || b.stage == format.StageDone
	if !isConcerned || b.wait.For == format.WaitsForProgram || b.wait.Migration == b.noted {
		return nil
	}
	return editNotes(ctx, m.n, m.start.Table, func(_ *kv.Tx, all *notes) {
		all.roster.Behind = b.wait.Migration
	})
}

// checkOrder refuses migrations in different files that have yet to begin, and have records to
// change. Nothing says which of them is written first.
func (s *startup) checkOrder(ctx context.Context) error {
	if len(s.toRun) == 0 {
		return nil
	}
	return steps.Persist(ctx, func() error {
		r := s.n.Reader(ctx)
		line, err := s.readLine(r)
		if err != nil {
			return err
		}
		var first *queued
		for _, q := range line {
			if q.stage != format.StageNew || q.place.File == "" {
				continue
			}
			last, err := lastID(r, q.table)
			if err != nil {
				return err
			}
			if last == nil {
				continue
			}
			if first == nil {
				first = &q
				continue
			}
			if first.place.File != q.place.File {
				return fmt.Errorf("%w: the migrations %q in %s and %q in %s have yet to begin, "+
					"and have no order; declare them in one file", table.ErrSchema, first.name,
					first.place.File, q.name, q.place.File)
			}
		}
		return nil
	})
}
