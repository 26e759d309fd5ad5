package kvctl

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/tableformat"
)

// importedTable is what an import knows of a table.
type importedTable struct {
	request *checkRequest // nil if the table has its list of indexes, or has never had one
	// copied says that -raw copies the table's keys as they are. Otherwise the import writes the
	// records together with their index entries.
	copied  bool
	schemas int // copies of the list of indexes that were copied
}

// shortPatience replaces checkPatience once a request has had no answer. The cluster is probably a
// new one then, and each of its tables would cost the whole wait.
const shortPatience = 2 * time.Second

// meetTable makes the table of an entry ready, if that is its first one. It reports whether the
// entry is to be copied as it is.
func (l *loader) meetTable(e admin.Entry) (copied bool, err error) {
	layout, id := tableformat.Locate(e.Key)
	if layout.Prefix == "" {
		return false, nil
	} else if l.dryRun {
		return l.raw, nil
	}
	t := l.tables[layout.Prefix]
	if t == nil {
		if t, err = l.readyTable(layout, id == "", showsIndexes(e)); err != nil {
			return false, err
		} else if l.tables == nil {
			l.tables = map[string]*importedTable{}
		}
		l.tables[layout.Prefix] = t
	}
	if t.copied && bytes.HasPrefix(e.Key, layout.AllSchemas()) {
		t.schemas++
	}
	return t.copied && !bytes.Equal(e.Key, layout.Request()), nil
}

// readyTable has the service give a table its indexes, if it has lost them. whole says that the
// source has more of the table than its records.
func (l *loader) readyTable(
	layout tableformat.Layout, whole, indexed bool,
) (_ *importedTable, err error) {
	t := new(importedTable)
	state, err := l.client.tableState(l.ctx, l.console, layout)
	continues := l.raw && l.skip > 0 && state.asked // a copy that has stopped
	if err != nil || !continues && !state.lacksIndexes(whole || indexed) {
		return t, err
	}
	if t.request, err = l.client.requestCheck(l.ctx, l.console, layout); err != nil {
		return t, err
	}
	for _, other := range l.tables {
		if other.request != nil && !other.request.answered {
			t.request.giveUp = time.Now().Add(shortPatience)
		}
	}
	err = l.client.awaitCheck(l.ctx, l.console, t.request)
	// Copied keys fit neither other indexes nor other counters, and records alone would list
	// entries that do not exist. So only a whole table is copied, which no program uses.
	t.copied = l.raw && !t.request.answered && (whole && state.schema.Format == 0 || continues)
	return t, err
}

// finishTables ends an import that has written all its entries.
func (l *loader) finishTables() error {
	for _, t := range l.tables {
		if !t.copied {
			continue
		}
		layout := t.request.table
		request, err := l.client.readAll(l.ctx, l.console, admin.Query{Key: layout.Request()})
		if err != nil {
			return err
		}
		if len(request) == 1 && request[0].Version == t.request.version.String() &&
			t.schemas == len(layout.Schemas()) { // it is whole, so it needs no check
			w := admin.Write{Action: admin.Delete}
			w.Add(admin.Entry{Key: layout.Request()})
			t.request = nil
			_, err = l.client.writeAgain(l.ctx, l.console, w)
		} else if t.request, err = l.client.requestCheck(l.ctx, l.console, layout); err == nil {
			err = l.client.awaitCheck(l.ctx, l.console, t.request)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// reportTables returns whether the service has failed to repair a table.
func (l *loader) reportTables() (failed bool) {
	for _, prefix := range slices.Sorted(maps.Keys(l.tables)) {
		if r := l.tables[prefix].request; r != nil && r.trouble() != "" {
			printParagraphs(l.out, []string{r.trouble()})
			failed = failed || r.answered
		}
	}
	return failed
}
