package sqlcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/internal/kvctl/sheet"
	"github.com/hessonite/kv/internal/table/format"
)

// This file sends the rows to the service, one batch at a time, and reports the outcome.

// exitUnknown is the exit status after a batch that may or may not have been written.
const exitUnknown console.ExitStatus = 3

// inBatches sends the pending rows, and calls settle with each answer. It halves a batch that was
// too much for one transaction, so settle gets such an answer only for a single row.
func (w *writer) inBatches(
	ctx context.Context, try bool, settle func([]listedRow, format.Answer) error,
) error {
	total := w.list.counts()[pending]
	due := console.EveryFewSeconds()
	size, done := format.MaxBatchRows, 0
	var after int64
	for {
		rows := w.list.next(after, size)
		if rows == nil {
			return w.list.err()
		}
		order := w.order
		order.Try = try
		for _, r := range rows {
			order.Rows = append(order.Rows, r.Row)
		}
		a, err := w.send(ctx, order, rows)
		if err != nil {
			return err
		}
		if a.Split && len(rows) > 1 {
			if !try && after == 0 && len(rows) == total {
				w.c.Complain("one transaction cannot take all records, so they go in several")
			}
			size = len(rows) / 2
			continue
		}
		if err := settle(rows, a); err != nil {
			return err
		}
		after = rows[len(rows)-1].place
		size = min(format.MaxBatchRows, size+size/4+1)
		done += len(rows)
		if due() {
			verb := map[bool]string{true: "Tried", false: "Sent"}[try]
			fmt.Fprintf(w.c.Errs, "%s so far: %d of %d\n", verb, done, total)
		}
	}
}

// send sends one order about some rows. It marks them if their outcome is unknown.
func (w *writer) send(
	ctx context.Context, order format.Order, rows []listedRow,
) (format.Answer, error) {
	a, err := w.orders.Send(ctx, order)
	if admin.KindOf(err) == admin.Unknown {
		for _, r := range rows {
			w.list.set(r, unknown)
		}
	}
	if errors.Is(err, data.ErrNotTaken) {
		err = fmt.Errorf("%w, with this release: a service of v0.9 ignores SQL", err)
	}
	return a, err
}

// writeAll has the service write the pending rows. It stops at the first batch that fails.
func (w *writer) writeAll(ctx context.Context) error {
	return w.inBatches(ctx, false, func(rows []listedRow, a format.Answer) error {
		if a.TooLarge && rows[0].Kind() == format.Deletion {
			return w.deleteInSteps(ctx, rows[0])
		}
		if a.Refusal != "" {
			return errors.New("the service refuses: " + a.Refusal)
		}
		if a.Refused != nil {
			for _, refusal := range a.Refused {
				w.list.set(rows[refusal.Row], refused)
				w.refusals.add(rows[refusal.Row].name(), refusal.Why)
			}
			return w.refusals.err()
		}
		w.list.inTransaction(func() {
			for i, r := range rows {
				w.list.set(r, w.stateOf(i, a.BatchAnswer))
			}
		})
		return w.list.err()
	})
}

// stateOf returns what has become of a row in a batch that is written.
func (w *writer) stateOf(row int, a format.BatchAnswer) rowState {
	switch {
	case slices.Contains(a.Same, row):
		return same
	case !slices.Contains(a.Skipped, row):
		return written
	case w.order.Ignore:
		return ignored
	}
	return skipped
}

// deleteInSteps deletes a record whose cascade no transaction can hold, as `record delete` does.
func (w *writer) deleteInSteps(ctx context.Context, r listedRow) error {
	a, err := w.send(ctx, format.Order{Action: format.Delete, ID: r.ID, Was: r.Was}, []listedRow{r})
	switch {
	case err != nil:
		return err
	case a.Missing:
		w.list.set(r, same)
	case a.Changed:
		w.list.set(r, skipped)
	case a.Partly:
		w.list.set(r, partly)
		return fmt.Errorf("the deletion of %s has stopped half-way: %s", r.name(), a.Refusal)
	case a.Refusal != "":
		w.list.set(r, refused)
		return fmt.Errorf("the service refuses %s: %s", r.name(), a.Refusal)
	default:
		w.list.set(r, written)
	}
	return nil
}

// report tells what has become of the rows, and returns the error of the command. stopped is why
// writeAll has ended early, or nil.
func (w *writer) report(stopped error) error {
	counts := w.list.counts()
	if err := w.list.err(); err != nil {
		return admin.Errorf(admin.Unknown, "kvctl has lost its account of the records: %v", err)
	}
	inDoubt := counts[unknown] + counts[partly]
	if stopped != nil && counts[written]+inDoubt == 0 {
		return unchangedError(stopped)
	}
	if stopped != nil {
		w.c.Complain(stopped.Error())
	}
	remaining := inDoubt + counts[pending] + counts[skipped] + counts[refused] + counts[unagreed]
	w.printCounts(wordsOf[w.target.Action].done, counts[written], counts)
	if remaining == 0 {
		return nil
	}
	if err := w.printRemaining(); err != nil {
		w.c.Complain("the list of the remaining records is not complete: " + err.Error())
	}
	w.c.Complain("the output lists the remaining records; before you repeat the statement, " +
		"note that one like SET n = n + 1 would count twice in the others")
	if inDoubt == 0 {
		return console.ExitLacking
	}
	w.c.Complain(fmt.Sprintf("THE OUTCOME IS UNKNOWN for %d of them; look at them before you "+
		"repeat anything", inDoubt))
	return exitUnknown
}

// printCounts prints a heading with its count, and then the other counts that are not zero.
func (w *writer) printCounts(heading string, count int, counts map[rowState]int) {
	fmt.Fprintf(w.c.Errs, "%s: %d\n", heading, count)
	for _, line := range []struct {
		text  string
		count int
	}{
		{wordsOf[w.target.Action].same, counts[same] + w.unchanged},
		{"Ignored, because another record has the ID or a unique key", counts[ignored]},
		{"Left out, because the statement no longer changes them", w.dropped},
		{"Left out, because they were selected only after the question", counts[unagreed]},
		{"Left out, because they have changed meanwhile", counts[skipped]},
		{"Refused", counts[refused]},
		{"Unknown", counts[unknown] + counts[partly]},
		{"Not sent", counts[pending]},
	} {
		if line.count > 0 {
			fmt.Fprintf(w.c.Errs, "%s: %d\n", line.text, line.count)
		}
	}
}

// printRemaining writes the IDs of the rows that are not done as CSV, which -attach can read.
func (w *writer) printRemaining() error {
	out := sheet.NewWriter(w.c.Out, ',')
	out.WriteHeader([]string{"_id", "state"})
	var err error
	w.list.eachRemaining(func(id string, state rowState) bool {
		row := []sheet.Cell{sheet.Text("_id", parseID(id)), sheet.Text("state", string(state))}
		err = out.Write(row)
		return err == nil
	})
	return errors.Join(err, out.Close(), w.list.err())
}
