package load

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
)

// maxRefusedBytes limits the refused records that a rewind keeps for another try.
const maxRefusedBytes = 16 << 20

// carryOut does what the plan has announced. Each record changes in a transaction with its index
// entries and sums, so a break leaves every table usable.
func (r *rewindJob) carryOut(ctx context.Context) error {
	r.loader.Console = r.Console
	if err := r.review(ctx); err != nil {
		return err
	}
	if err := r.settleMigrations(ctx); err != nil {
		return err
	}
	// If this fails, the records that follow may be the cure. The last check tells.
	if _, err := r.checkTables(ctx, (*tablePlan).lacksIndexes); err != nil {
		return err
	}
	total := r.plan.total()
	w := rewindWriter{rewindJob: r, due: console.EveryFewSeconds(),
		planned: total.add + total.change + total.delete}
	err := w.changeAll(ctx, total)
	fmt.Fprintf(r.Out, "Written: %d\nDeleted: %d\n", w.written, w.deleted)
	if w.restored+w.cancelled > 0 {
		fmt.Fprintf(r.Out, "Jobs restored: %d\nJobs cancelled: %d\n", w.restored, w.cancelled)
	}
	if err == nil { // the account below is printed after a failure too
		err = w.finish(ctx)
	}
	lacking := r.loader.Print(r.Out, "Left out") || w.missesTimers
	if w.taken {
		console.PrintParagraphs(r.Out, []string{"If records have swapped their keys in a unique " +
			"index, delete them with `kvctl delete -record`, and repeat the rewind."})
	}
	console.PrintParagraphs(r.Out, r.loader.reviewer.unreviewed())
	if err != nil {
		return err
	}
	// Whatever has destroyed the records may have left index entries or sums behind.
	checked, err := r.checkTables(ctx,
		func(t *tablePlan) bool { return t.lacksIndexes() || t.state.schema.Last > 0 })
	if err != nil {
		return err
	}
	for _, t := range checked {
		trouble := t.check.trouble()
		if trouble == "" {
			fmt.Fprintf(r.Out, "The service has checked table %s.\n",
				console.Escape(t.layout.Name()))
			continue
		}
		console.PrintParagraphs(r.Out, []string{trouble})
		lacking = lacking || t.check.answered || t.lacksIndexes() || w.unindexed > 0
	}
	if err := r.reportReferences(ctx); err != nil {
		return err
	}
	if lacking {
		return console.ExitLacking
	}
	return nil
}

// finish does what must follow the last record: it begins the schedules, and lets migrations run.
func (w *rewindWriter) finish(ctx context.Context) error {
	if w.plan.schedules.toBegin() > 0 {
		if err := w.beginSchedules(ctx); err != nil {
			return err
		}
	}
	if err := w.loader.migrations.recheck(ctx, w.Console, w.client, w.loader.Lacks); err != nil {
		return err
	}
	return w.loader.releaseMigrations(ctx, w.Console, w.client)
}

// reportReferences prints how many records of the changed tables refer to a missing one.
func (r *rewindJob) reportReferences(ctx context.Context) error {
	changed := map[string]*checkRequest{}
	for _, t := range r.plan.tables {
		changed[t.layout.Name()] = t.check
	}
	text, err := checkReferences(ctx, r.Console, r.client, changed)
	console.PrintParagraphs(r.Out, text)
	return err
}

// review refuses the whole rewind if the service cannot read one of its records. Leaving those out
// could mean that the rewind only deletes.
func (r *rewindJob) review(ctx context.Context) error {
	getsRecords := func(t *tablePlan) bool { return t.add+t.change > 0 }
	if r.loader.reviewer.off || !slices.ContainsFunc(r.plan.tables, getsRecords) {
		return nil
	}
	var batch admin.Entries
	reviewed := 0
	due := console.EveryFewSeconds()
	flush := func() error {
		found, err := r.loader.reviewer.review(ctx, r.Console, r.client, batch.List)
		for i, e := range batch.List {
			if found[i] != "" {
				r.loader.LeaveOut(e.Key, found[i])
			}
		}
		reviewed += len(batch.List)
		batch = admin.Entries{}
		if due() {
			fmt.Fprintf(r.Errs, "Records reviewed: %d\n", reviewed)
		}
		return err
	}
	err := r.eachOlder(ctx, func() {}, func(e admin.Entry) error {
		if _, id := format.Locate(e.Key); id != "" && batch.Add(e) {
			return flush()
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := flush(); err != nil {
		return err
	}
	if refused := r.loader.Print(r.Out, "Refused"); !refused {
		return nil
	}
	r.Complain("nothing was changed: the service cannot read these records; deploy a program " +
		"that can, or give -no-review if you know better")
	return console.ExitLacking
}

// eachOlder calls f with the entries of the backup that are to be written, and passed for each key
// that it compares. The cascade comes first: once its parents are back, a rewind that is repeated
// after a break would not look for it.
func (r *rewindJob) eachOlder(ctx context.Context, passed func(), f func(admin.Entry) error) error {
	if err := r.cascade.eachMissing(ctx, f); err != nil {
		return err
	}
	return r.compare(ctx, r.query, func(p pair) error {
		passed()
		if effect := r.effect(p); effect.add+effect.change > 0 {
			return f(*p.then)
		}
		return nil
	})
}

// checkTables has the service check some tables, all at once.
func (r *rewindJob) checkTables(
	ctx context.Context, which func(*tablePlan) bool,
) (checked []*tablePlan, err error) {
	for _, t := range r.plan.tables {
		if !which(t) {
			continue
		}
		t.check, err = requestCheck(ctx, r.Console, r.client, t.layout)
		if err != nil {
			return nil, err
		}
		checked = append(checked, t)
	}
	for _, t := range checked {
		if err := awaitCheck(ctx, r.Console, r.client, t.check); err != nil {
			return nil, err
		}
	}
	return checked, nil
}

// rewindWriter sends the changes of a rewind in batches.
type rewindWriter struct {
	*rewindJob
	due                                  func() bool
	planned, written, deleted, unindexed int

	restored, cancelled int  // timers
	missesTimers        bool // that have fallen due since the plan

	taken bool // a record was left out because of a unique index
	// undeleted has the causes for which the last pass has not deleted records.
	undeleted data.Omissions

	batch admin.Entries
	// refused are records that may fit once later ones have given up their keys in unique indexes.
	refused      []refusedRecord
	refusedBytes int
}

// refusedRecord is a record that the host has not written, with the cause.
type refusedRecord struct {
	admin.Entry
	why string
}

// changeAll changes the keys, and around them the timers. Those are compared anew, because the
// service may have put some for the records that it has written since the plan.
func (w *rewindWriter) changeAll(ctx context.Context, total changes) error {
	if total == (changes{}) && !w.plan.changesTimers() {
		return nil
	}
	if err := w.cancelTimers(ctx); err != nil {
		return err
	}
	if err := w.change(ctx, total); err != nil {
		return err
	}
	return w.restoreTimers(ctx)
}

// change deletes first, because those records may hold keys of a unique index. It deletes again
// after the writes, which may have turned children back to their earlier parents.
func (w *rewindWriter) change(ctx context.Context, total changes) error {
	defer w.noteLeftOut()
	if total.delete > 0 {
		if err := w.deleteNewer(ctx); err != nil {
			return err
		}
	}
	if total.add+total.change == 0 {
		return nil
	}
	if err := w.writeOlder(ctx); err != nil {
		return err
	}
	if w.undeleted.Causes == nil {
		return nil
	}
	if err := w.deleteNewer(ctx); err != nil {
		return err
	}
	return w.retryRefused(ctx)
}

// noteLeftOut enters the records that were not written or not deleted into the account.
func (w *rewindWriter) noteLeftOut() {
	for _, record := range w.refused {
		w.loader.LeaveOut(record.Key, record.why)
		w.taken = w.taken || strings.Contains(record.why, "unique index")
	}
	w.loader.Causes = append(w.loader.Causes, w.undeleted.Causes...)
}

// deleteNewer deletes the keys that the backup lacks. That takes several passes if records come
// before those that refer to them.
func (w *rewindWriter) deleteNewer(ctx context.Context) error {
	for {
		before := w.deleted
		w.undeleted = data.Omissions{}
		if err := w.deleteOnce(ctx); err != nil {
			return err
		}
		if w.undeleted.Causes == nil || w.deleted == before {
			return nil
		}
	}
}

// deleteOnce is one pass of deleteNewer.
func (w *rewindWriter) deleteOnce(ctx context.Context) error {
	var records bool // a write deletes either records or other keys
	flush := func() error {
		o, err := w.send(ctx, admin.Write{Action: admin.Delete, Records: records})
		w.deleted += o.Done
		for _, left := range o.LeftOut {
			w.undeleted.LeaveOut(left.Key, left.Why+", so it cannot be deleted")
		}
		return err
	}
	err := w.compare(ctx, w.query, func(p pair) error {
		w.progress()
		if w.effect(p).delete == 0 {
			return nil
		}
		_, id := format.Locate(p.key)
		if _, err := rawtable.Decode(p.key, p.now.Value); id != "" && err != nil {
			w.undeleted.LeaveOut(p.key, err.Error())
			return nil
		}
		if records != (id != "") {
			if err := flush(); err != nil {
				return err
			}
			records = !records
		}
		if w.batch.Add(admin.Entry{Key: p.key}) {
			return flush()
		}
		return nil
	})
	if err != nil {
		return err
	}
	return flush()
}

// writeOlder writes the entries of the backup that the cluster lacks, or has with another value.
func (w *rewindWriter) writeOlder(ctx context.Context) error {
	if err := w.recheckCascade(ctx); err != nil {
		return err
	}
	err := w.eachOlder(ctx, w.progress, func(e admin.Entry) error {
		if w.batch.Add(e) {
			return w.flush(ctx)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := w.flush(ctx); err != nil {
		return err
	}
	return w.retryRefused(ctx)
}

// retryRefused sends the refused records again, until a round gets no further one in.
func (w *rewindWriter) retryRefused(ctx context.Context) error {
	for len(w.refused) > 0 {
		again := w.refused
		w.refused = nil
		w.refusedBytes = 0
		for i, record := range again {
			full := w.batch.Add(record.Entry)
			if full || i == len(again)-1 {
				if err := w.flush(ctx); err != nil {
					return err
				}
			}
		}
		if len(w.refused) == len(again) {
			break
		}
	}
	return nil
}

// flush writes the batch. The cascade overwrites nothing, because the flags do not select its keys,
// and another tenant may take one at any moment.
func (w *rewindWriter) flush(ctx context.Context) error {
	var cascade, selected admin.Entries
	for _, e := range w.batch.List {
		if w.cascade.missing[string(e.Key)] {
			cascade.Add(e)
		} else {
			selected.Add(e)
		}
	}
	w.batch = cascade
	if err := w.importBatch(ctx, false); err != nil {
		return err
	}
	w.batch = selected
	return w.importBatch(ctx, !w.onlyAdd)
}

// importBatch sends the batch, and keeps what is refused.
func (w *rewindWriter) importBatch(ctx context.Context, overwrite bool) error {
	sent := w.batch.List
	o, err := w.send(ctx, admin.Write{Action: admin.Import, Records: true, Overwrite: overwrite})
	w.written += o.Done + o.Same
	w.unindexed += o.Unindexed
	why := map[string]string{}
	for _, left := range o.LeftOut {
		why[string(left.Key)] = left.Why
	}
	for _, e := range sent {
		cause, refused := why[string(e.Key)]
		if !refused {
			continue
		}
		if w.refusedBytes >= maxRefusedBytes {
			w.loader.LeaveOut(e.Key, cause+"; a second run may find it free")
			continue
		}
		w.refused = append(w.refused, refusedRecord{e, cause})
		w.refusedBytes += len(e.Key) + len(e.Value) + 200
	}
	return err
}

// send sends the batch with a write, and empties it.
func (w *rewindWriter) send(ctx context.Context, write admin.Write) (admin.Outcome, error) {
	write.Entries = w.batch
	w.batch = admin.Entries{}
	if len(write.List) == 0 {
		return admin.Outcome{}, nil
	}
	return w.client.WriteWithRetry(ctx, w.Console, write)
}

func (w *rewindWriter) progress() {
	if w.due() {
		fmt.Fprintf(w.Errs, "Changes so far: %d of %d\n", w.written+w.deleted, w.planned)
	}
}
