package sqlcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/internal/kvctl/sqlengine"
	"github.com/hessonite/kv/internal/table/format"
)

// This file has the service try all rows before it writes one. Each batch is tried alone, so what
// depends on the rows of earlier batches is decided here, by their IDs and unique keys.

// maxRefusals is how many refused records kvctl lists.
const maxRefusals = 100

// refusalList has a line for each refused record.
type refusalList []string

func (l *refusalList) isFull() bool { return len(*l) >= maxRefusals }

// add notes a refusal. record is empty if why names it.
func (l *refusalList) add(record, why string) {
	if record != "" {
		why = record + ": " + why
	}
	if !l.isFull() {
		*l = append(*l, strings.ReplaceAll(why, "\n", " "))
	}
}

// err returns nil if nothing was refused.
func (l *refusalList) err() error {
	if len(*l) == 0 {
		return nil
	}
	heading := "these are refused:"
	if l.isFull() {
		heading = fmt.Sprintf("these are the first %d that are refused:", maxRefusals)
	}
	return errors.New(heading + "\n" + strings.Join(*l, "\n"))
}

// forecast is what the tries of all batches have found.
type forecast struct {
	// effects has the sums of the batches' cascades. The target comes first. A record that several
	// batches lead to counts for each.
	effects []format.Effect
	capped  bool

	shortened  int    // records that would expire earlier
	shortening string // describes the first of those

	sequences []string // that would be raised
}

func (f *forecast) add(rows []listedRow, a format.Answer) {
	for _, e := range a.Effects {
		i := f.effectOn(e.Table)
		f.effects[i].Deleted += e.Deleted
		f.effects[i].Detached += e.Detached
	}
	f.capped = f.capped || a.Capped
	if f.shortened == 0 && a.Shortened != nil {
		f.shortening = rows[a.Shortened[0]].name() + ": " + a.Shortening
	}
	f.shortened += len(a.Shortened)
	f.sequences = slices.Compact(slices.Sorted(slices.Values(append(f.sequences, a.Sequences...))))
}

// effectOn returns the index of a table's effect, which it adds if necessary.
func (f *forecast) effectOn(table string) int {
	i := slices.IndexFunc(f.effects, func(e format.Effect) bool { return e.Table == table })
	if i >= 0 {
		return i
	}
	f.effects = append(f.effects, format.Effect{Table: table})
	return len(f.effects) - 1
}

// try has the service try the pending rows. It fails if a record is refused, here or by collect.
func (w *writer) try(ctx context.Context) (*forecast, error) {
	f := new(forecast)
	err := w.inBatches(ctx, true, func(rows []listedRow, a format.Answer) error {
		if a.Refusal != "" {
			return errors.New("the service refuses: " + a.Refusal)
		}
		f.add(rows, a)
		w.list.inTransaction(func() { w.noteTry(rows, a.BatchAnswer) })
		if w.refusals.isFull() {
			return w.refusals.err()
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return f, w.refusals.err()
}

// noteTry applies the answer to one try to the list and the refusals.
func (w *writer) noteTry(rows []listedRow, a format.BatchAnswer) {
	for i, id := range a.IDs {
		rows[i].id = id
		w.list.setID(rows[i])
	}
	isRefused := map[int]bool{}
	for _, refusal := range a.Refused {
		if refusal.Row < 0 {
			w.refusals.add("", refusal.Why)
		} else if !w.fallsAway(rows[refusal.Row], refusal) {
			w.refusals.add(rows[refusal.Row].name(), refusal.Why)
			isRefused[refusal.Row] = true
		}
	}
	inserts := w.target.Action == sqlengine.Insert
	for i, claims := range a.Claims {
		switch r := rows[i]; {
		case isRefused[i]:
		case inserts && slices.Contains(a.Same, i):
			w.list.set(r, same)
		case inserts && slices.Contains(a.Skipped, i):
			w.list.set(r, ignored)
		case !inserts || w.checkInsertion(r):
			w.checkClaims(r, claims)
		}
	}
}

// checkClaims refuses or ignores a row that has a unique key of an earlier row.
func (w *writer) checkClaims(r listedRow, claims []format.Claim) {
	index, holder := w.list.claim(r, claims)
	switch {
	case index == "":
	case w.order.Ignore:
		w.list.set(r, ignored)
	default:
		w.refusals.add(r.name(), fmt.Sprintf("%s would have the same key in the unique index %q",
			listedRow{id: holder}.name(), index))
	}
}

// fallsAway reports whether earlier rows write all the records that stand in the way of a row.
func (w *writer) fallsAway(r listedRow, refusal format.RowRefusal) bool {
	for _, id := range refusal.Unless {
		if _, found := w.list.earlier(id, r.place); !found {
			return false
		}
	}
	return refusal.Unless != nil
}

// checkInsertion checks what only the ID of a new record tells: its tenant, and whether an earlier
// row has it too. It reports whether the row is still to be written.
func (w *writer) checkInsertion(r listedRow) bool {
	key := data.RecordsOf(w.target.Table.Name, parseID(r.id))
	if tenant, _ := w.tenancy.Match(key); tenant == nil && w.tenancy.Tenants != nil {
		w.refusals.add(r.name(), "it does not belong to the tenant of -tenant")
		return false
	}
	first, found := w.list.earlier(r.id, r.place)
	switch {
	case !found:
	case first.Value == r.Value:
		w.list.set(r, same)
	case w.order.Ignore:
		w.list.set(r, ignored)
	default:
		w.refusals.add(r.name(), fmt.Sprintf("the rows %d and %d both have this ID", first.place,
			r.place))
	}
	return !found
}
