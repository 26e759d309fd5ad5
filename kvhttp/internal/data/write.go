package data

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
)

// Write carries out a write. If one with several entries fails, some of them may be written.
func Write(ctx context.Context, n *kv.Node, request admin.Write) (admin.Outcome, error) {
	w := &writing{Write: request, n: n}
	var err error
	switch one := len(w.List) == 1; {
	case len(w.List) > admin.MaxEntries || !one && (w.Action == admin.Set || w.IfVersion != nil):
		err = fmt.Errorf("%w: the write has %d entries", kv.ErrInvalid, len(w.List))
	case w.Action == admin.Set && w.Records:
		err = w.correct(ctx, w.List[0])
	case w.Action == admin.Set:
		err = w.set(ctx, w.List[0])
	case w.Action == admin.Delete && w.Records:
		err = w.inWholeSteps(ctx, w.List, w.deleteRecords)
	case w.Action == admin.Delete:
		err = w.inSteps(ctx, w.List, w.delete)
	case jobActions[w.Action] != nil:
		err = w.steerAll(ctx)
	case w.Action == admin.DropIndex && one:
		err = w.dropIndex(ctx, w.List[0])
	case w.Action == admin.Migrate && w.Migration != nil:
		command := rawtable.MigrationCommand{MigrationCommand: *w.Migration, Node: n}
		w.outcome.Migration, err = command.Run(ctx)
	case w.Action == admin.Revive:
		err = w.inSteps(ctx, w.List, revive)
	case w.Action == admin.RestoreTimer:
		err = w.inSteps(ctx, w.List, restoreTimer)
	case w.Action == admin.Import:
		err = w.load(ctx)
	default:
		err = fmt.Errorf("this release has no action %.40q", w.Action)
	}
	if c, ok := errors.AsType[*kv.ConflictError](err); ok && c.Current.IsZero() {
		err = errors.New("nothing was changed: the key holds nothing")
	} else if ok {
		err = fmt.Errorf("nothing was changed: the key is at version %s", c.Current)
	}
	return w.outcome, err
}

type writing struct {
	admin.Write
	n       *kv.Node
	outcome admin.Outcome
	// noIndexer says that no program has indexed a marked record in time.
	noIndexer bool
}

func (w *writing) set(ctx context.Context, e admin.Entry) error {
	opts := []kv.WriteOption{kv.WriteVersion(&w.outcome.Version)}
	if w.IfVersion != nil {
		opts = append(opts, kv.IfVersion(*w.IfVersion))
	}
	if w.TTL > 0 {
		opts = append(opts, kv.TTL(time.Duration(w.TTL)*time.Millisecond))
	}
	if w.KeepTTL {
		opts = append(opts, kv.KeepTTL())
	}
	if w.TTL > 0 && format.IsOrder(e.Key) { // a full store must still delete a record
		opts = append(opts, kv.Reserved())
	}
	err := w.n.Set(ctx, e.Key, format.AsUserWrite(e.Key, e.Value), opts...)
	if err == nil {
		w.outcome.Done = 1
	}
	return err
}

func (w *writing) checkVersion(it kv.Item) error {
	if w.IfVersion != nil && *w.IfVersion != it.Version {
		return &kv.ConflictError{Key: it.Key, Current: it.Version}
	}
	return nil
}

func (w *writing) delete(tx *kv.Tx, e admin.Entry, s *step) error {
	items, err := tx.GetMany([][]byte{e.Key})
	if err == nil {
		err = w.checkVersion(items[0])
	}
	if err == nil && items[0].Exists() {
		tx.Delete(e.Key)
		s.Done++
	}
	return err
}

// deleteRecords leaves out the records that others refer to, unless those go too.
func (w *writing) deleteRecords(tx *kv.Tx, entries []admin.Entry, s *step) error {
	var places []*rawtable.Place
	named := map[string]bool{} // a second deletion would lower the sums again
	for _, e := range entries {
		p, err := rawtable.Open(tx, e.Key)
		if err == nil {
			err = w.checkVersion(p.Item)
		}
		if err != nil {
			return err
		} else if p.Old != nil && !named[string(e.Key)] {
			named[string(e.Key)] = true
			places = append(places, p)
		}
	}
	protectors, err := rawtable.Protectors(tx, places)
	for i, table := range protectors {
		if table != "" {
			s.LeftOut = append(s.LeftOut, admin.LeftOut{Key: places[i].Item.Key,
				Why: "records of table " + table + " refer to it"})
			continue
		}
		places[i].Delete()
		s.Done++
	}
	return err
}

// step is what one transaction has done.
type step struct {
	admin.Outcome
	marked []tentative
}

// stepSize is how many entries a transaction takes at first. It is below the number of marked
// records at which the queries of an index fail.
const stepSize = 256

// inSteps calls f for each entry, in small transactions.
func (w *writing) inSteps(
	ctx context.Context, entries []admin.Entry, f func(*kv.Tx, admin.Entry, *step) error,
) error {
	return w.inWholeSteps(ctx, entries, func(tx *kv.Tx, some []admin.Entry, s *step) error {
		for _, e := range some {
			if err := f(tx, e, s); err != nil {
				return err
			}
		}
		return nil
	})
}

// inWholeSteps is inSteps for a function that takes all entries of a transaction.
func (w *writing) inWholeSteps(
	ctx context.Context, entries []admin.Entry, f func(*kv.Tx, []admin.Entry, *step) error,
) error {
	for size := stepSize; len(entries) > 0; {
		some, s := entries[:min(size, len(entries))], step{}
		err := w.n.Transact(ctx, func(tx *kv.Tx) error {
			s = step{}
			// The run keeps them, which saves round trips.
			if _, err := tx.GetMany(keysOf(some)); err != nil {
				return err
			}
			return f(tx, some, &s)
		})
		if errors.Is(err, kv.ErrTooLarge) && len(some) > 1 {
			size = len(some) / 2
			continue
		} else if err != nil {
			return err
		}
		entries = entries[len(some):]
		w.outcome.Done, w.outcome.Same = w.outcome.Done+s.Done, w.outcome.Same+s.Same
		w.outcome.LeftOut = append(w.outcome.LeftOut, s.LeftOut...)
		w.outcome.Unindexed += s.Unindexed
		if err := w.awaitIndexes(ctx, s.marked); err != nil {
			return err
		}
	}
	return nil
}

func keysOf(entries []admin.Entry) [][]byte {
	keys := make([][]byte, len(entries))
	for i, e := range entries {
		keys[i] = e.Key
	}
	return keys
}

// load writes the entries of an import. Plain keys go in batches, which cost far less than
// transactions across groups.
func (w *writing) load(ctx context.Context) error {
	view := w.n.View()
	var owners [cluster.NumSlots]uint16
	for i, id := range view.GroupIDs() {
		for slot := range view.Groups[id].Slots.All() {
			owners[slot] = uint16(i)
		}
	}
	var records []admin.Entry
	groups := make([][]admin.Entry, len(view.Groups)+1)
	for _, e := range w.List {
		if w.loadsAsRecord(e) {
			records = append(records, e)
		} else {
			e.Value = format.WithoutProvenance(e.Key, e.Value)
			i := owners[cluster.KeySlot(e.Key)]
			groups[i] = append(groups[i], e)
		}
	}
	for _, entries := range groups {
		if err := w.loadBatch(ctx, entries); err != nil {
			return err
		}
	}
	if err := w.inSteps(ctx, records, w.loadRecord); err != nil || !w.Overwrite {
		return err
	}
	return w.swapRefused(ctx, records)
}

// loadsAsRecord reports whether an entry needs a transaction. That of a sequence does so even in a
// raw import, because the stored number may be higher.
func (w *writing) loadsAsRecord(e admin.Entry) bool {
	if w.Records {
		_, id := format.Locate(e.Key)
		return id != ""
	}
	_, isSequence := format.LastNumber(e.Key, e.Value)
	return isSequence
}

const otherValue = "the key holds something else, which -overwrite would replace"

// loadBatch tries all entries at once. If that cannot work, it takes each half by itself.
func (w *writing) loadBatch(ctx context.Context, entries []admin.Entry) error {
	var b kv.Batch
	for _, e := range entries {
		expires := kv.ExpireAt(expiry(e))
		if w.Overwrite {
			b.Set(e.Key, e.Value, expires)
		} else {
			b.Set(e.Key, e.Value, expires, kv.IfAbsent())
		}
	}
	_, err := w.n.Write(ctx, &b)
	if err == nil {
		w.outcome.Done += len(entries)
		return nil
	}
	if errors.Is(err, kv.ErrConflict) {
		var items []kv.Item
		if items, err = w.n.GetMany(ctx, keysOf(entries), kv.Linearizable()); err == nil {
			missing := w.missing(entries, items)
			if len(missing) < len(entries) || len(missing) == 1 {
				return w.loadBatch(ctx, missing)
			} // else the batch has a key twice
		}
	}
	if err != nil && (len(entries) == 1 ||
		!errors.Is(err, kv.ErrTooLarge) && !errors.Is(err, kv.ErrCrossGroup)) {
		return err
	}
	for half := range slices.Chunk(entries, (len(entries)+1)/2) {
		if err := w.loadBatch(ctx, half); err != nil {
			return err
		}
	}
	return nil
}

// missing returns the entries whose keys hold nothing, and accounts for the others.
func (w *writing) missing(entries []admin.Entry, items []kv.Item) (missing []admin.Entry) {
	for i, e := range entries {
		switch it := items[i]; {
		case !it.Exists():
			missing = append(missing, e)
		case bytes.Equal(format.WithoutProvenance(e.Key, it.Value), e.Value):
			w.outcome.Same++
		default:
			w.outcome.LeftOut = append(w.outcome.LeftOut,
				admin.LeftOut{Key: e.Key, Why: otherValue})
		}
	}
	return missing
}
