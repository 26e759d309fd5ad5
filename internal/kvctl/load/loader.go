package load

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/internal/kvctl/source"
	"github.com/hessonite/kv/internal/table/format"
)

// loader is the source.Sink that writes to a cluster, and keeps the account of an import.
type loader struct {
	ctx context.Context
	*console.Console
	client *client.Data

	overwrite, raw, dryRun bool
	prefix                 string
	skip                   uint
	percent                func() int64 // of the source; nil if that is not known
	due                    func() bool

	tables   map[string]*importedTable // by their prefixes
	reviewer reviewer
	orphans  []string // what the service says of the references of the tables

	migrations migrationGuard

	batch, copies admin.Entries // copies are the keys of tables that -raw copies as they are
	read, settled uint          // entries; the settled ones are not waiting in the batch
	failed        bool          // a batch

	data.Omissions
	// These count entries by what has become of them. report names them.
	done, same, expired, derived, notes, ofArchive, unindexed int
}

// isArchiveKey reports whether package kvarchive keeps its state in a key.
func isArchiveKey(key []byte) bool {
	return bytes.HasPrefix(key, []byte("kvarchive:")) ||
		bytes.HasPrefix(key, []byte(admin.LockRoot+"{kvarchive}"))
}

// isNoteOfPrepare reports whether a key is about the programs that use a table, and not its data.
func isNoteOfPrepare(key []byte) bool {
	table, _ := format.Locate(key)
	return table.Prefix != "" &&
		(table.IsNote(key) || bytes.HasPrefix(key, []byte(table.OldReferences())))
}

// Put adds an entry of the source to the batch, or counts why it is not imported. It writes the
// batch when that is full.
func (l *loader) Put(e admin.Entry) error {
	l.read++
	if l.prefix != "" {
		e.Key = append([]byte(l.prefix), e.Key...)
	}
	if isOfMigrations(e.Key) { // also with -skip, because the records that follow need it
		return l.migrations.noteSource(e)
	}
	if l.read <= l.skip {
		return l.ctx.Err()
	}
	e.Version = ""
	if isNoteOfPrepare(e.Key) {
		l.notes++
		return l.ctx.Err()
	}
	admitted, err := l.admitRecord(e.Key)
	if !admitted {
		l.failed = err != nil
		return cmp.Or(err, l.ctx.Err())
	}
	copied, err := l.prepareTable(e)
	l.failed = err != nil
	if err != nil {
		return err
	}
	table, id := format.Locate(e.Key)
	switch {
	case len(e.Key) == 0 || len(e.Key) > kv.MaxKeySize:
		l.LeaveOut(e.Key, "the key is empty, or has more than 32 KiB")
	case len(e.Value) > kv.MaxValueSize:
		l.LeaveOut(e.Key, source.TooLong)
	case e.Expires != 0 && e.Expires <= time.Now().UnixMilli():
		l.expired++
	case isArchiveKey(e.Key):
		l.ofArchive++
	case copied:
		if l.copies.Add(e) {
			return l.flush()
		}
	case table.Prefix != "" && id == "":
		l.derived++
	case !l.raw && bytes.HasPrefix(e.Key, []byte(admin.QueueRoot)):
		l.LeaveOut(e.Key, "the key belongs to a queue, whose jobs may be done by now; -raw "+
			"takes it")
	case !l.raw && bytes.HasPrefix(e.Key, []byte(admin.LockRoot)):
		l.LeaveOut(e.Key, "the key belongs to a lock, whose holder is not here; -raw takes it")
	case l.batch.Add(e):
		return l.flush()
	}
	return l.ctx.Err()
}

// write sends entries. It may repeat that: entries that have arrived then count as the same.
func (l *loader) write(entries admin.Entries, records bool) (err error) {
	w := admin.Write{Action: admin.Import, Entries: entries, Records: records,
		Overwrite: l.overwrite}
	o := admin.Outcome{Done: len(w.List)}
	if !l.dryRun && len(w.List) > 0 {
		o, err = l.client.WriteWithRetry(l.ctx, l.Console, w)
		l.failed = err != nil
		if err != nil {
			return err
		}
	}
	l.done += o.Done
	l.same += o.Same
	l.unindexed += o.Unindexed
	for _, left := range o.LeftOut {
		l.LeaveOut(left.Key, left.Why)
	}
	return nil
}

// flush writes the entries that are waiting.
func (l *loader) flush() error {
	if err := l.write(l.copies, false); err != nil {
		return err
	}
	if err := l.reviewBatch(); err != nil {
		l.failed = true
		return err
	}
	if err := l.write(l.batch, true); err != nil {
		return err
	}
	l.batch = admin.Entries{}
	l.copies = admin.Entries{}
	l.settled = l.read
	if !l.due() {
		return l.ctx.Err()
	}
	if l.percent != nil {
		fmt.Fprintf(l.Errs, "Entries so far: %d (%d %%)\n", l.settled, l.percent())
	} else {
		fmt.Fprintf(l.Errs, "Entries so far: %d\n", l.settled)
	}
	return l.ctx.Err()
}

// report prints the account, and returns whether something was not carried over.
func (l *loader) report() (lacking bool) {
	if l.dryRun {
		fmt.Fprintf(l.Out, "This was a dry run. Entries to import: %d\n", l.done)
	} else {
		fmt.Fprintf(l.Out, "Imported: %d\n", l.done)
	}
	for _, line := range []struct {
		count int
		text  string
	}{
		{l.same, "Already there"},
		{l.expired, "Expired by now"},
		{l.derived, "Keys of indexes, which follow from the records"},
		{l.notes, "Notes of tables, which Prepare writes anew"},
		{l.ofArchive, "Notes of the source's archive, which do not apply here"},
		{l.unindexed, "Records that the service has yet to index"},
	} {
		if line.count > 0 {
			fmt.Fprintf(l.Out, "%s: %d\n", line.text, line.count)
		}
	}
	lacking = l.Print(l.Out, "Left out")
	return l.reportTables() || lacking || l.unindexed > 0
}
