package load

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/table/format"
)

// importedTable is what an import knows of a table.
type importedTable struct {
	layout  format.Layout
	indexed bool          // in the source or in the cluster
	request *checkRequest // the last one
	// copied says that -raw copies the table's keys as they are. Otherwise the import writes the
	// records together with their index entries.
	copied bool
	// lacksSchema says that the cluster had no schema of the table when the import met it.
	lacksSchema bool
}

// prepareTable makes the table of an entry ready, if that is its first one. It reports whether the
// entry is to be copied as it is.
func (l *loader) prepareTable(e admin.Entry) (copied bool, err error) {
	layout, id := format.Locate(e.Key)
	if layout.Prefix == "" {
		return false, nil
	}
	if l.dryRun {
		return l.raw, nil
	}
	t := l.tables[layout.Prefix]
	if t == nil {
		t, err = l.initTable(layout, id == "", showsIndexes(e))
		if err != nil {
			return false, err
		}
		if l.tables == nil {
			l.tables = map[string]*importedTable{}
		}
		l.tables[layout.Prefix] = t
	}
	if l.raw && t.lacksSchema && isSchemaWithoutIndexes(layout, e) {
		return true, nil
	}
	return t.copied && !bytes.Equal(e.Key, layout.Request()), nil
}

// isSchemaWithoutIndexes finds a schema that fits any records. A table without indexes begins with
// its records, so it does not show that it is whole. But its schema has the references to it.
func isSchemaWithoutIndexes(layout format.Layout, e admin.Entry) bool {
	if !bytes.HasPrefix(e.Key, layout.AllSchemas()) {
		return false
	}
	schema, err := format.DecodeSchema(e.Value)
	return err == nil && !slices.ContainsFunc(schema.Indexes, format.Index.Kept)
}

// initTable has the service give a table its indexes, if it has lost them. whole says that the
// source has more of the table than its records.
func (l *loader) initTable(
	layout format.Layout, whole, indexed bool,
) (_ *importedTable, err error) {
	state, err := readTableState(l.ctx, l.Console, l.client, layout)
	t := &importedTable{layout: layout, indexed: whole || indexed || state.schema.Last > 0,
		lacksSchema: state.schema.Format == 0}
	continues := l.raw && l.skip > 0 && state.asked // a copy that has stopped
	if err != nil {
		return t, err
	}
	if !continues && !state.lacksIndexes(whole || indexed) {
		return t, nil
	}
	t.request, err = requestCheck(l.ctx, l.Console, l.client, layout)
	if err != nil {
		return t, err
	}
	for _, other := range l.tables {
		if other.request != nil && !other.request.answered {
			t.request.giveUp = time.Now().Add(shortPatience)
		}
	}
	if err := awaitCheck(l.ctx, l.Console, l.client, t.request); err != nil {
		return t, err
	}
	if t.request.answered {
		return t, nil
	}
	// Copied keys fit neither other indexes nor other counters, and records alone would list
	// entries that do not exist. So only a whole table is copied, which no program uses.
	t.copied = l.raw && ((whole && state.schema.Format == 0) || continues)
	if t.copied || l.reviewer.off {
		return t, nil
	}
	return t, l.reviewer.table(layout).markSilent(l.ctx, l.Console, l.client)
}

// reviewBatch leaves out the records that the service cannot read. One that lists other index keys
// than its value has, as after an edit of the export, is left for the service to index.
func (l *loader) reviewBatch() error {
	if l.dryRun {
		return nil
	}
	found, err := l.reviewer.review(l.ctx, l.Console, l.client, l.batch.List)
	if err != nil {
		return err
	}
	var accepted admin.Entries
	for i, e := range l.batch.List {
		refusal, wrong := found[i]
		if refusal != "" {
			l.LeaveOut(e.Key, refusal)
			continue
		}
		if wrong {
			e.Indexes = nil
		}
		accepted.Add(e)
	}
	l.batch = accepted
	// Records that nobody has reviewed need their check even if the import is interrupted.
	for _, t := range l.tables {
		if t.indexed && t.request == nil && !l.isReviewed(t) {
			t.request, err = requestCheck(l.ctx, l.Console, l.client, t.layout)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// isReviewed reports whether a program reads the records of a table before they are written.
func (l *loader) isReviewed(t *importedTable) bool {
	return !l.reviewer.off && !t.copied && !l.reviewer.table(t.layout).silent
}

// checkTables has the service check the tables, all at once. The index keys and amounts that a
// source lists for a record need not be those of its value.
func (l *loader) checkTables() (err error) {
	for _, t := range l.tables {
		if !t.indexed {
			continue
		}
		t.request, err = requestCheck(l.ctx, l.Console, l.client, t.layout)
		if err != nil {
			return err
		}
		if t.copied || l.reviewer.table(t.layout).silent {
			t.request.giveUp = time.Now().Add(shortPatience)
		}
	}
	changed := map[string]*checkRequest{}
	for _, t := range l.tables {
		if t.indexed {
			if err := awaitCheck(l.ctx, l.Console, l.client, t.request); err != nil {
				return err
			}
		}
		changed[t.layout.Name()] = t.request
	}
	l.orphans, err = checkReferences(l.ctx, l.Console, l.client, changed)
	return err
}

// reportTables returns whether the service has failed to repair a table.
func (l *loader) reportTables() (failed bool) {
	console.PrintParagraphs(l.Out, l.reviewer.unreviewed())
	for _, prefix := range slices.Sorted(maps.Keys(l.tables)) {
		if r := l.tables[prefix].request; r != nil && r.trouble() != "" {
			console.PrintParagraphs(l.Out, []string{r.trouble()})
			failed = failed || r.answered
		}
	}
	console.PrintParagraphs(l.Out, l.orphans)
	return failed
}
