package indexing

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// Check reads each record, entry, claim and counter once, all as of one moment, and looks up none.
// For each index it adds up a random 128-bit hash of each key that the records list, and subtracts
// those of the stored keys. The hash of a counter's key counts as often as its value says. It also
// decodes each record, and compares its listings with its value. A sound table needs no more, and
// little memory.
//
// If up to 10,000 listings do not fit their values, transactions repair those records. If more do
// not, or the hashes of entries or claims differ, transactions pass over all records, and in the
// second case over all those entries or claims too. If the hashes of a sum differ, a second
// comparison holds all keys of the sums in memory.
//
// Every writer changes listings and counters alike. So what they differ by at one moment can be
// added to the counters later. A counter of repairs keeps two checks from adding it twice.
//
// One snapshot cannot last for a large table in use, because the primary keeps all that is
// overwritten meanwhile. So Check moves to a new snapshot after a few thousand writes. It asks the
// log which keys have changed, subtracts what the old snapshot has for those that it has read, and
// adds what the new one has. Its totals are then those of the new moment. It does not decode those
// records again. After a failover it starts over.
//
// A record expires without a write, and its entries and claims outlive it. So the hashes are added
// up by the record's expiry, in spans that grow by up to an eighth. Spans that have begun by the
// end of the comparison do not count.

// Report is kvtable.Report, which explains its fields.
type Report struct {
	Records  int
	Repaired int
	Removed  int
	Totals   int
	Dangling int
	Expiries int
}

// Repairer mends what an audit suspects.
type Repairer struct {
	Table *table.Table // it gives records their keys in the indexes that this declares
	N     *kv.Node
	Pace  steps.Pace
	Report
	// These are the errors of the first records that cannot be repaired.
	Duplicate, Unfit error
	Taken            []string // the indexes that have duplicates

	Late      int  // records that stay too long
	EarlyWait bool // records expire too early, but the migration comes first
}

func (r *Repairer) Run(ctx context.Context, a *Audit) (err error) {
	r.Records = int(a.Records.Load())
	// Sums come first, because a counter that is no number would fail the repair of records.
	if slices.ContainsFunc(a.Indexes, func(x *IndexAudit) bool { return x.Sum && x.WrongEntries }) {
		err = checkSums(ctx, r.N, r.Table, r.Pace, &r.Totals)
	}
	if err == nil {
		err = r.RepairRecords(ctx, a)
	}
	for _, x := range a.Indexes {
		if err == nil && x.Sum && x.hasZero {
			err = TidySum(ctx, r.N, r.Table, x.Name, r.Pace)
		}
		if err == nil && !x.Sum && x.WrongEntries {
			err = removeStrays(ctx, r.N, x.Index, r.Pace, false, &r.Removed)
		}
		if err == nil && !x.Sum && x.WrongClaims {
			err = removeStrays(ctx, r.N, x.Index, r.Pace, true, &r.Removed)
		}
	}
	return err
}

// RepairRecords passes the suspects, or all records if it cannot tell which need it.
func (r *Repairer) RepairRecords(ctx context.Context, a *Audit) error {
	t := r.Table
	ids, all := slices.Clone(a.Unreadable), len(a.Unreadable) > MaxSuspects
	for _, x := range a.Indexes {
		ids = append(ids, x.Suspects...)
		all = all || x.lacksKeys() || len(x.Suspects) > MaxSuspects
	}
	p := steps.NewProgress(r.N, t, "repair")
	defer p.End()
	step := steps.Paced(ctx, r.Pace, func(ids []table.Key) (int, error) {
		done, err := steps.Run(ctx, r.N, t, ids, r.repairRecord)
		p.Add(done.Passed)
		r.note(done)
		return done.Passed, err
	})
	if all {
		defer func() { r.Records = p.Count }()
		return steps.EachID(ctx, r.N, t.Keys.Records(), step)
	}
	slices.SortFunc(ids, func(a, b table.Key) int { return cmp.Compare(a.Text, b.Text) })
	for ids = slices.Compact(ids); len(ids) > 0; {
		passed, err := step(ids[:min(len(ids), steps.Size)])
		if err != nil {
			return err
		}
		ids = ids[passed:]
	}
	return nil
}

// repairRecord lets no record hold up the others.
func (r *Repairer) repairRecord(tx *kv.Tx, s format.Schema, rec *format.Record) (bool, error) {
	repaired, err := repairTakingKeys(tx, r.Table, s, rec)
	if steps.IsFinal(err) {
		return false, steps.SkipError{Cause: err}
	}
	return repaired, err
}

// repairTakingKeys is repair, but takes a unique key from a record that would get another one. So
// keys that only shift onto each other's, or swap, are no duplicates.
func repairTakingKeys(tx *kv.Tx, t *table.Table, s format.Schema, rec *format.Record) (repaired bool, err error) {
	defer t.RecoverForRecord(rec, &err)
	for {
		repaired, err = repair(tx, t, s, rec)
		taken, isTaken := errors.AsType[*table.TakenError](err)
		if !isTaken {
			return repaired, err
		}
		freed, err := freeKey(tx, t, s, taken.Index, taken.Duplicates[0])
		if err != nil {
			return false, err
		}
		if !freed {
			return false, taken
		}
	}
}

// freeKey ends the claim of the first record of a duplicate, if its value no longer has that key.
// The record keeps its listing and its entry, by which its own repair finds it wrong.
func freeKey(tx *kv.Tx, t *table.Table, s format.Schema, index string, d table.Duplicate) (freed bool, _ error) {
	x, number := t.IndexNamed(index), s.Named(index).Number
	holder, err := t.Read(tx, d.IDs[0], new(format.Record))
	if err != nil || x == nil || holder.In(number) == nil {
		return false, err
	}
	if !holder.In(number).Claimed || holder.Version > t.Options.Version {
		return false, nil
	}
	v, err := t.Decode(holder)
	if err != nil || slices.Contains(x.KeysOf(v), d.Key.Text) {
		return false, nil
	}
	next := *holder
	next.Indexed = slices.Clone(holder.Indexed)
	next.In(number).Claimed = false
	return true, t.Write(tx, s, holder, &next)
}

func (r *Repairer) note(done steps.Result) {
	r.Repaired += done.Changed
	for _, err := range done.Unfit {
		if e, ok := errors.AsType[*table.TakenError](err); ok {
			r.Duplicate = cmp.Or(r.Duplicate, err)
			if i, found := slices.BinarySearch(r.Taken, e.Index); !found {
				r.Taken = slices.Insert(r.Taken, i, e.Index)
			}
		} else {
			r.Unfit = cmp.Or(r.Unfit, err)
		}
	}
}

// repair reindexes a record, unless it has the right keys, and each has its entry and claim.
func repair(tx *kv.Tx, t *table.Table, s format.Schema, rec *format.Record) (bool, error) {
	if rec.Version > t.Options.Version {
		return false, nil
	}
	v, err := t.Decode(rec)
	if err == nil {
		err = t.CheckID(rec, v)
	}
	if err != nil {
		return false, err
	}
	sound, old := true, *rec
	old.Indexed = slices.Clone(rec.Indexed)
	var keys [][]byte
	var claimedIn []*format.Listing // for each of the keys; nil for an entry
	for _, x := range t.Indexes {
		stored := s.Named(x.Name)
		in := old.In(stored.Number)
		if !stored.Kept() || !x.IsKindOf(stored) {
			continue
		} else if in == nil {
			sound = false
			continue
		}
		sound = sound && !in.Marked && in.Claimed == stored.Unique &&
			x.WouldList(rec, in, x.KeysOf(v))
		if x.Sum {
			continue
		}
		for _, key := range in.Keys {
			keys, claimedIn = append(keys, t.Keys.Entry(x.Name, key, rec.ID)), append(claimedIn, nil)
			if in.Claimed {
				keys, claimedIn = append(keys, t.Keys.Claim(x.Name, key)), append(claimedIn, in)
			}
		}
		in.Marked = true // so reindex writes all entries again
	}
	items, err := tx.GetMany(keys)
	for i, it := range items {
		if in := claimedIn[i]; in == nil {
			sound = sound && it.Exists() && len(it.Value) == 0
		} else if string(it.Value) != rec.ID {
			sound, in.Claimed = false, false // so reindex deletes no claim of another record
		}
	}
	if err != nil || sound {
		return false, err
	}
	return true, t.Reindex(tx, s, &old, "")
}

// removeStrays deletes the entries, or the claims, whose records do not have their keys.
func removeStrays(
	ctx context.Context, n *kv.Node, x *table.Index, pace steps.Pace, claims bool, removed *int,
) error {
	t := x.Table
	base := t.Keys.Entries(x.Name)
	if claims {
		base = t.Keys.Claims(x.Name)
	}
	p := steps.NewProgress(n, t, "remove strays", "index", x.Name)
	defer p.End()
	return steps.EachStep(ctx, n, base, steps.Paced(ctx, pace, func(found []string) (int, error) {
		var strays int
		err := steps.Transact(ctx, n, func(tx *kv.Tx) error {
			stored, err := t.ReadStoredIndex(tx, x.Name)
			keys, ids := make([]string, len(found)), make([]table.Key, len(found))
			full := make([][]byte, len(found))
			for i, at := range found {
				keys[i], ids[i].Text = format.ParsePlace(at)
				full[i] = []byte(base + at)
			}
			if claims && err == nil {
				var items []kv.Item
				items, err = tx.GetMany(full)
				for i, it := range items {
					ids[i] = table.Key{Text: string(it.Value)}
				}
			}
			records, recordErr := t.ReadMany(tx, ids)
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
			p.Add(len(found))
		}
		return len(found), err
	}))
}
