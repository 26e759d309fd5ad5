package sqlcmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/internal/kvctl/sqlengine"
	"github.com/hessonite/kv/internal/table/format"
)

// This file has the steps of an INSERT, UPDATE or DELETE:
//
//  1. collect runs the statement on a snapshot, and lists its rows.
//  2. try has the service check them all, without writing any.
//  3. The operator reads what would change, and agrees.
//  4. The first two steps are repeated, because the operator may have thought for minutes. Only
//     the records that were agreed to stay in the list.
//  5. writeAll sends the rows in batches. Each is a transaction of the service, which skips the
//     records that have changed since the snapshot.

const aboutWriting = `

INSERT, UPDATE and DELETE need a running program that has prepared the table. It
stores each record as Put or Delete would, so indexes, sums and foreign keys
hold. It first tries them all, and if it refuses one, nothing changes. kvctl
then shows what would change, and asks. After your answer it runs the statement
again, and keeps the records that you have agreed to.

Each batch of up to 250 records is a transaction, so a larger statement is not
atomic. A record that changes meanwhile is left out. INSERT skips a record that
is there with the same value, and OR IGNORE also one with another value.

The exit status is 1 if a failure has changed nothing, 3 if the outcome of a
batch is unknown, and 4 if records were left out. With 3 and 4, the output has
the remaining IDs as CSV.`

const examplesOfWriting = `
kvctl sql "UPDATE users SET Email = lower(Email) WHERE Team = 'red'"
kvctl sql -dry-run "DELETE FROM users WHERE Age > 150"
kvctl sql -attach old=app.db "INSERT INTO users SELECT * FROM old.users"`

const (
	maxExamples   = 5
	exampleLength = 200 // in characters
)

// wordsOf has the words with which messages speak of an action.
var wordsOf = map[sqlengine.Action]struct{ verb, done, same string }{
	sqlengine.Insert: {"insert", "Inserted", "Already there"},
	sqlengine.Update: {"update", "Updated", "Already as wanted"},
	sqlengine.Delete: {"delete", "Deleted", "Already gone"},
}

// writer is one run of a statement that writes.
type writer struct {
	*job
	c         *console.Console
	statement *sqlengine.Statement
	target    *sqlengine.Target
	orders    *data.Orders
	// order has what all batches have in common.
	order format.Order
	// counter is that of the file's table from which an INSERT takes its numbers, or zero.
	counter sqlengine.Counter

	list     *rowList
	refusals refusalList
	// unchanged counts the records that an UPDATE gives the values they have.
	unchanged int
	// dropped counts the records that were agreed to, and that the second run does not change.
	dropped int
}

// write carries out a statement that has a target.
func (j *job) write(ctx context.Context, c *console.Console, s *sqlengine.Statement) error {
	w := &writer{job: j, c: c, statement: s, target: s.Target(), list: newRowList(s.Scratch())}
	defer w.list.close()
	f, err := w.prepare(ctx)
	if err != nil {
		return unchangedError(err)
	}
	count := w.list.counts()[pending]
	if j.dryRun {
		console.PrintParagraphs(c.Errs, append(w.describe(f), "This was a dry run."))
		return w.list.err()
	}
	if count == 0 {
		return w.report(nil)
	}
	if err := c.Confirm(ctx, w.describe(f)...); err != nil {
		return err
	}
	if !c.Agrees() {
		if err := w.runAgain(ctx, f, count); err != nil {
			return unchangedError(err)
		}
	}
	w.order.Shorten = f.shortened > 0
	return w.report(w.writeAll(ctx))
}

// unchangedError returns the error of a statement that has written nothing. It hides the kind
// admin.Unknown, which a read may have.
func unchangedError(cause error) error {
	if errors.As(cause, new(console.UsageError)) {
		return cause
	}
	return fmt.Errorf("nothing was changed: %v", cause)
}

// prepare takes the steps before the question.
func (w *writer) prepare(ctx context.Context) (_ *forecast, err error) {
	if err := checkTarget(w.target); err != nil {
		return nil, err
	}
	w.orders, err = data.ConnectOrders(ctx, w.c, data.TableNamed(w.target.Table.Name))
	if err != nil {
		return nil, err
	}
	w.order.Action = format.Batch
	if w.target.Action == sqlengine.Insert {
		w.order.Version = w.target.Table.Version
		w.order.Ignore = ignores(w.target)
		w.counter, err = w.sourceCounter()
		if err != nil {
			return nil, err
		}
		w.order.LastNumber = w.counter.Last
	}
	if err := w.collect(ctx); err != nil {
		return nil, err
	}
	return w.try(ctx)
}

// sourceCounter returns the counter after which the target's sequences must go on. Of the tables
// that the statement reads, the one with the target's name counts, or else the highest counter: one
// that is too high only leaves a gap.
func (w *writer) sourceCounter() (highest sqlengine.Counter, _ error) {
	counters, err := w.statement.Counters()
	if err != nil {
		return highest, err
	}
	for _, c := range counters {
		if strings.EqualFold(c.Table, w.target.Table.Name) {
			return c, nil
		}
		if c.Last > highest.Last {
			highest = c
		}
	}
	return highest, nil
}

// runAgain repeats the statement and the try after the question. It fails if they now do more than
// the forecast that the operator has seen. count is how many rows that had.
func (w *writer) runAgain(ctx context.Context, agreed *forecast, count int) error {
	inserts := w.target.Action == sqlengine.Insert
	if inserts && !w.statement.ReadsStore() {
		return nil // only random() or the time could give other rows
	}
	w.list.rememberAgreed()
	if err := w.collect(ctx); err != nil {
		return err
	}
	if !inserts { // the IDs of insertions are known only after the try
		w.list.keepAgreed()
	}
	now, err := w.try(ctx)
	if err != nil {
		return err
	}
	w.list.keepAgreed()
	w.dropped = count - w.list.counts()[pending]
	if now.shortened > agreed.shortened {
		return fmt.Errorf("%d records would now expire earlier, and not %d; run the statement "+
			"again", now.shortened, agreed.shortened)
	}
	for i, e := range now.effects {
		at := agreed.effectOn(e.Table)
		was := agreed.effects[at]
		if i == 0 { // the target, whose dropped rows must not hide a growth
			was.Deleted -= w.dropped
		}
		if e.Deleted > was.Deleted || e.Detached > was.Detached {
			return fmt.Errorf("the cascade in table %s has grown since the question; run the "+
				"statement again", e.Table)
		}
	}
	return w.list.err()
}

// describe returns what the operator reads before anything is written.
func (w *writer) describe(f *forecast) []string {
	counts := w.list.counts()
	count := counts[pending]
	words := wordsOf[w.target.Action]
	text := []string{fmt.Sprintf("Records to %s in table %s: %d", words.verb, w.target.Table.Name,
		count)}
	for _, r := range w.list.next(0, maxExamples) {
		if w.target.Action == sqlengine.Insert {
			r.example = data.Shorten(r.Value, exampleLength)
		}
		text = append(text, "  "+r.name()+": "+r.example)
	}
	if count > maxExamples {
		text = append(text, "  …")
	}
	if n := counts[same] + w.unchanged; n > 0 {
		text = append(text, fmt.Sprintf("%s: %d", words.same, n))
	}
	if counts[ignored] > 0 {
		text = append(text, fmt.Sprint("To ignore: ", counts[ignored]))
	}
	isAlone := len(f.effects) == 1 && f.effects[0].Deleted == count && f.effects[0].Detached == 0
	if f.effects != nil && !isAlone {
		text = append(text, data.DescribeCascade(f.effects, f.capped)...)
	}
	if f.shortened > 0 {
		text = append(text, fmt.Sprintf("Records that would expire earlier: %d, such as %s.",
			f.shortened, f.shortening))
	}
	if f.sequences != nil {
		text = append(text, fmt.Sprintf("%s.%s has given numbers up to %d, so these sequences go "+
			"on after that: %s.", w.counter.Schema, w.counter.Table, w.counter.Last,
			strings.Join(f.sequences, ", ")))
	}
	if len(w.list.next(0, format.MaxBatchRows)) < count {
		text = append(text, "This takes several transactions, so it is not atomic.")
	} else if f.effects != nil && !isAlone {
		text = append(text, "A large cascade takes several transactions, and is then not atomic.")
	}
	return text
}
