package load

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hessonite/kv/internal/table/format"
)

// admitRecord reports whether an import may go on with a key. It leaves out the records of a table
// whose migrations differ.
func (l *loader) admitRecord(key []byte) (bool, error) {
	table, id := format.Locate(key)
	if id == "" || l.dryRun {
		return true, nil
	}
	g := &l.migrations
	verdict, err := g.compare(l.ctx, l.Console, l.client, table.Name(), "source")
	if err != nil {
		return false, err
	}
	if err := g.storeSourceLists(l.ctx, l.Console, l.client); err != nil {
		return false, err
	}
	if verdict != "" && !g.off {
		l.LeaveOut(key, fmt.Sprintf("the migrations of table %s differ: %s; -%s takes the "+
			"records as they are", table.Name(), verdict, otherMigrationsFlag))
		return false, nil
	}
	g.filled[table.Name()] = true
	return true, nil
}

// settleRemainingMigrations handles the lists that no record has followed. The records may come
// with a later import, as from a file that was split.
func (l *loader) settleRemainingMigrations() error {
	g := &l.migrations
	for _, table := range slices.Sorted(maps.Keys(g.source)) {
		if _, isCompared := g.verdicts[table]; isCompared || l.dryRun {
			continue
		}
		verdict, err := g.compare(l.ctx, l.Console, l.client, table, "source")
		if err != nil {
			return err
		}
		if verdict != "" && !g.off {
			l.Lacks(fmt.Sprintf("the migrations of table %s, which differ: %s", table, verdict))
		}
	}
	return g.storeSourceLists(l.ctx, l.Console, l.client)
}

// BeginExport ends the export before it, whose migrations say nothing about the next one's records.
func (l *loader) BeginExport() error {
	if l.read == 0 {
		return nil
	}
	if err := l.flush(); err != nil {
		l.failed = true
		return err
	}
	if err := l.settleRemainingMigrations(); err != nil {
		l.failed = true
		return err
	}
	clear(l.migrations.source)
	clear(l.migrations.verdicts)
	return nil
}

func (l *loader) recheckMigrations() error {
	return l.migrations.recheck(l.ctx, l.Console, l.client, l.Lacks)
}
