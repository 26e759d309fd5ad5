package kvtable

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/tableformat"
)

// Report is what Check has found.
type Report struct {
	Records  int // that it has compared
	Repaired int // records whose index keys were wrong or missing
	Removed  int // index entries that belonged to no record, which may have expired just now
	Totals   int // keys of sums whose count or sum was wrong
}

// Check compares every record with the indexes and sums that this program declares, and repairs
// them. Only raw writes to the table's keys, and a function that has changed, make that necessary.
// It works in small transactions, beside other writers, and leaves records of higher versions
// alone. To compare the sums, it holds all their keys in memory.
//
// It fails with ErrSchema for a record that it cannot decode, and with a *TakenError if two records
// have the same key in a unique index. It still repairs the others. Delete or change such a record,
// and call it again.
func (t *Table[T]) Check(ctx context.Context, n *kv.Node) (Report, error) {
	return t.core.check(ctx, n)
}

func (t *table) check(ctx context.Context, n *kv.Node) (Report, error) {
	var report Report
	err := t.mendSchema(ctx, n, true)
	if err == nil { // first, because a counter that is no number would fail the repair of records
		err = t.checkSums(ctx, n, &report.Totals)
	}
	var unfit error // the first record that cannot be repaired
	repair := func(tx *kv.Tx, s schema, rec *record) (bool, error) {
		repaired, err := t.repair(tx, s, rec)
		if isFinal(err) {
			unfit = cmp.Or(unfit, err)
			return false, nil
		}
		return repaired, err
	}
	if err == nil {
		p := t.progress(n, "Check")
		defer p.end()
		err = eachID(ctx, n, t.keys.Records(), func(ids []Key) (int, error) {
			passed, repaired, err := t.step(ctx, n, ids, repair)
			p.add(passed)
			report.Records, report.Repaired = report.Records+passed, report.Repaired+repaired
			return passed, err
		})
	}
	for _, x := range t.indexes {
		for _, claims := range []bool{false, true} {
			if err == nil && !x.sum {
				err = x.removeStrays(ctx, n, claims, &report.Removed)
			}
		}
	}
	err = kverr.AfterCount(report.Repaired+report.Removed+report.Totals, err)
	return report, cmp.Or(err, unfit)
}

// repair reindexes a record, unless it has the right keys, and each has its entry and claim.
func (t *table) repair(tx *kv.Tx, s schema, rec *record) (bool, error) {
	if rec.Version > t.options.Version {
		return false, nil
	}
	v, err := t.decode(rec)
	if err == nil {
		err = t.checkKeys(schema{}, rec, v)
	}
	if err != nil {
		return false, err
	}
	sound, old := true, *rec
	old.Indexed = slices.Clone(rec.Indexed)
	var keys [][]byte
	for _, x := range t.indexes {
		stored := s.Named(x.name)
		in := old.In(stored.Number)
		if !stored.Kept() || !x.isKindOf(stored) {
			continue
		} else if in == nil {
			sound = false
			continue
		}
		sound = sound && !in.Marked && in.Claimed == stored.Unique &&
			slices.Equal(in.Keys, x.keysOf(v))
		if x.sum {
			continue
		}
		for _, key := range in.Keys {
			keys = append(keys, t.keys.Entry(x.name, key, rec.ID))
			if in.Claimed {
				keys = append(keys, t.keys.Claim(x.name, key))
			}
		}
		// So reindex writes all entries again, and deletes no claim that may be another record's.
		in.Marked, in.Claimed = true, false
	}
	items, err := tx.GetMany(keys)
	if err != nil || sound && !slices.ContainsFunc(items, func(it kv.Item) bool {
		return !it.Exists() || len(it.Value) > 0 && string(it.Value) != rec.ID
	}) {
		return false, err
	}
	return true, t.reindex(tx, s, &old, "")
}

// removeStrays deletes the entries, or the claims, whose records do not have their keys.
func (x *index) removeStrays(ctx context.Context, n *kv.Node, claims bool, removed *int) error {
	t := x.table
	base := t.keys.Entries(x.name)
	if claims {
		base = t.keys.Claims(x.name)
	}
	p := t.progress(n, "remove strays", "index", x.name)
	defer p.end()
	return eachStep(ctx, n, base, func(found []string) (int, error) {
		var strays int
		err := transact(ctx, n, func(tx *kv.Tx) error {
			stored, err := t.storedIndex(tx, x.name)
			keys, ids := make([]string, len(found)), make([]Key, len(found))
			full := make([][]byte, len(found))
			for i, at := range found {
				keys[i], ids[i].text = tableformat.ParsePlace(at)
				full[i] = []byte(base + at)
			}
			if claims && err == nil {
				var items []kv.Item
				items, err = tx.GetMany(full)
				for i, it := range items {
					ids[i] = Key{string(it.Value)}
				}
			}
			records, recordErr := t.readMany(tx, ids)
			if err = errors.Join(err, recordErr); err != nil {
				return err
			}
			var suspects [][]byte // they may be gone since the scan
			for i, rec := range records {
				if !rec.In(stored.Number).Has(keys[i]) {
					suspects = append(suspects, full[i])
				}
			}
			items, err := tx.GetMany(suspects)
			strays = 0
			for i, it := range items {
				if it.Exists() {
					tx.Delete(suspects[i])
					strays++
				}
			}
			return err
		})
		if err == nil {
			*removed += strays
			p.add(len(found))
		}
		return len(found), err
	})
}
