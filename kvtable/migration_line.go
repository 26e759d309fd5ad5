package kvtable

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
)

// This file puts the migrations of all of a node's tables into one line, of which only the first
// may run. Outdated ones are at its head, and hold it up. Then come those that have begun, and then
// the rest, each in the order in which they are written. The migrations for expiries are not in it.

// place says where a migration is declared.
type place struct {
	file string // empty unless that is during the initialization of a package
	line int
	call int64 // rises with each call of NewMigration
}

// placeOfCall goes by the source during initialization, because Go initializes a variable only
// after those that it uses. It takes the outermost frame, because a helper may make the call.
func placeOfCall() place {
	p := place{call: nextDeclaration()}
	stack := make([]uintptr, 256)
	frames := runtime.CallersFrames(stack[:runtime.Callers(1, stack)])
	var inner runtime.Frame
	for more := true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		if strings.HasPrefix(frame.Function, "runtime.doInit") {
			p.file, p.line = inner.File, inner.Line
			break
		}
		inner = frame
	}
	return p
}

func (p place) compare(other place) int {
	if p.file == "" || other.file == "" {
		return cmp.Compare(p.call, other.call)
	}
	return cmp.Or(cmp.Compare(p.file, other.file), cmp.Compare(p.line, other.line),
		cmp.Compare(p.call, other.call))
}

// queued is a migration in the line.
type queued struct {
	table *table
	name  string
	place place
	stage format.Stage

	// accepted is the start that runs it. It is nil until the node has accepted one.
	accepted *startup
	// isRequired says that the program only requires it. It is then in the line if it is outdated:
	// the others rely on it, and the start that has checked it may have come before that write.
	isRequired bool
	// isForeign says that its table is not prepared on this node. It is then in the line unless that
	// table is empty, because nobody may be there to note it as done.
	isForeign bool
}

// candidates returns the migrations of the node's tables, and all others of their files. Those may
// be prepared next, or by another program that shares the file.
func (s *startup) candidates() []queued {
	var all []queued
	prepared := map[string]bool{}
	for _, k := range upkeepOf(s.n).byName() {
		start := k.running
		if len(k.starting) > 0 {
			start = k.starting[len(k.starting)-1]
		}
		if start == nil {
			continue
		}
		if start.name == s.name {
			start = s
		}
		prepared[start.name] = true
		for _, name := range start.options.Requires {
			all = append(all, queued{table: start.table, name: name, isRequired: true})
		}
		for _, m := range start.toRun {
			q := queued{table: m.table, name: m.name, place: m.place}
			if start == k.running {
				q.accepted = start
			}
			all = append(all, q)
		}
	}
	var files []string
	for _, q := range all {
		if !slices.Contains(files, q.place.file) {
			files = append(files, q.place.file)
		}
	}
	for _, file := range files {
		for _, m := range migrationsInFile(file) {
			if !prepared[m.table.name] {
				all = append(all, queued{table: m.table, name: m.name, place: m.place, isForeign: true})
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
		if q.stage == format.StageDone || (q.isRequired && q.stage != format.StageOutdated) {
			continue
		}
		if q.isForeign {
			last, err := q.table.lastID(peek(r))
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
		return cmp.Or(cmp.Compare(a.stage, b.stage), a.place.compare(b.place))
	})
	return line, nil
}

// readLists reads what the tables of some migrations have stored, in one request. In a table whose
// lists are garbled none counts as done, so those behind them wait.
func readLists(r kv.Reader, of []queued) (map[*table]format.Migrations, error) {
	var tables []*table
	var keys [][]byte
	for _, q := range of {
		if !slices.Contains(tables, q.table) {
			tables = append(tables, q.table)
			keys = append(keys, q.table.keys.MigrationKeys()...)
		}
	}
	if len(tables) == 0 {
		return nil, nil
	}
	items, err := r.GetMany(keys)
	if err != nil {
		return nil, err
	}
	lists := map[*table]format.Migrations{}
	each := len(items) / len(tables)
	for i, t := range tables {
		lists[t], _ = t.keys.DecodeMigrations(items[i*each : (i+1)*each])
	}
	return lists, nil
}

// behind returns the migration that this one waits for, as TABLE/NAME, or "". The one for expiries
// waits only for its own table.
func (m *migrator) behind(r kv.Reader) (string, error) {
	line, err := m.start.readLine(r)
	if err != nil {
		return "", err
	}
	if format.IsExpires(m.name) {
		line = slices.DeleteFunc(line, func(q queued) bool { return q.table != m.table })
	}
	if len(line) == 0 || (line[0].table == m.table && line[0].name == m.name) {
		return "", nil
	}
	return line[0].table.name + "/" + line[0].name, nil
}

// noteBehind tells the status what the migration waits for, because only a program knows its line.
func (m *migrator) noteBehind(ctx context.Context, b migrationBatch) error {
	// One that is done takes its note away, which would otherwise count for the next.
	isConcerned := b.isFirst || b.stage == format.StageDone
	if !isConcerned || b.wait.For == format.WaitsForProgram || b.wait.Migration == b.noted {
		return nil
	}
	return m.start.editNotes(ctx, m.n, func(_ *kv.Tx, all *notes) {
		all.roster.Behind = b.wait.Migration
	})
}

// checkOrder refuses migrations in different files that have yet to begin, and have records to
// change. Nothing says which of them is written first.
func (s *startup) checkOrder(ctx context.Context) error {
	if len(s.toRun) == 0 {
		return nil
	}
	return persist(ctx, func() error {
		r := s.n.Reader(ctx)
		line, err := s.readLine(r)
		if err != nil {
			return err
		}
		var first *queued
		for _, q := range line {
			if q.stage != format.StageNew || q.place.file == "" {
				continue
			}
			last, err := q.table.lastID(r)
			switch {
			case err != nil:
				return err
			case last == nil:
			case first == nil:
				first = &q
			case first.place.file != q.place.file:
				return fmt.Errorf("%w: the migrations %q in %s and %q in %s have yet to begin, and "+
					"have no order; declare them in one file", ErrSchema, first.name,
					first.place.file, q.name, q.place.file)
			}
		}
		return nil
	})
}
