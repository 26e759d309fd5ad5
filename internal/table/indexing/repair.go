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

// This file repairs what an audit suspects.
//
// If up to MaxSuspects listings do not fit their values, transactions repair those records. If more
// do not, or the hashes of entries or claims differ, transactions pass over all records, and in the
// second case over all those entries or claims too. If the hashes of a sum differ, a second
// comparison holds all keys of the sums in memory (sum_check.go).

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
}

// Run repairs the sums, then the records, and then removes the keys that no record needs.
func (r *Repairer) Run(ctx context.Context, a *Audit) error {
	r.Records = int(a.Records.Load())
	// Sums come first, because a counter that is no number would fail the repair of records.
	isWrongSum := func(x *IndexAudit) bool { return x.Sum && x.WrongEntries }
	if slices.ContainsFunc(a.Indexes, isWrongSum) {
		if err := checkSums(ctx, r.N, r.Table, r.Pace, &r.Totals); err != nil {
			return err
		}
	}
	if err := r.RepairRecords(ctx, a); err != nil {
		return err
	}
	for _, x := range a.Indexes {
		if x.Sum && x.hasZero {
			if err := TidySum(ctx, r.N, r.Table, x.Name, r.Pace); err != nil {
				return err
			}
		}
		if !x.Sum && x.WrongEntries {
			if err := removeStrays(ctx, r.N, x.Index, r.Pace, false, &r.Removed); err != nil {
				return err
			}
		}
		if !x.Sum && x.WrongClaims {
			if err := removeStrays(ctx, r.N, x.Index, r.Pace, true, &r.Removed); err != nil {
				return err
			}
		}
	}
	return nil
}

// RepairRecords passes the suspects, or all records if it cannot tell which need it.
func (r *Repairer) RepairRecords(ctx context.Context, a *Audit) error {
	t := r.Table
	ids := slices.Clone(a.Unreadable)
	passesAll := len(a.Unreadable) > MaxSuspects
	for _, x := range a.Indexes {
		ids = append(ids, x.Suspects...)
		if x.lacksKeys() || len(x.Suspects) > MaxSuspects {
			passesAll = true
		}
	}
	p := steps.NewProgress(r.N, t, "repair")
	defer p.End()
	step := steps.Paced(ctx, r.Pace, func(ids []table.Key) (int, error) {
		done, err := steps.Run(ctx, r.N, t, ids, r.repairRecord)
		p.Add(done.Passed)
		r.addResult(done)
		return done.Passed, err
	})
	if passesAll {
		defer func() { r.Records = p.Count }()
		return steps.EachID(ctx, r.N, t.Keys.Records(), step)
	}
	slices.SortFunc(ids, func(a, b table.Key) int { return cmp.Compare(a.Text, b.Text) })
	ids = slices.Compact(ids)
	for len(ids) > 0 {
		passed, err := step(ids[:min(len(ids), steps.Size)])
		if err != nil {
			return err
		}
		ids = ids[passed:]
	}
	return nil
}

// repairRecord repairs one record. It skips one that cannot be repaired, so that it does not hold
// up the others.
func (r *Repairer) repairRecord(tx *kv.Tx, s format.Schema, rec *format.Record) (bool, error) {
	repaired, err := repairTakingKeys(tx, r.Table, s, rec)
	if steps.IsFinal(err) {
		return false, steps.SkipError{Cause: err}
	}
	return repaired, err
}

// repairTakingKeys is repair, but takes a unique key from a record that would get another one. So
// keys that only shift onto each other's, or swap, are no duplicates.
func repairTakingKeys(
	tx *kv.Tx, t *table.Table, s format.Schema, rec *format.Record,
) (repaired bool, err error) {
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
func freeKey(
	tx *kv.Tx, t *table.Table, s format.Schema, index string, d table.Duplicate,
) (freed bool, _ error) {
	x := t.IndexNamed(index)
	number := s.Named(index).Number
	holder, err := t.Read(tx, d.IDs[0], new(format.Record))
	if err != nil {
		return false, err
	}
	if x == nil || holder.In(number) == nil {
		return false, nil
	}
	if !holder.In(number).Claimed || holder.Version > t.Options.Version {
		return false, nil
	}
	v, err := t.Decode(holder)
	if err != nil { // a record that cannot be read keeps its claim
		return false, nil
	}
	if slices.Contains(x.KeysOf(v), d.Key.Text) {
		return false, nil
	}
	next := *holder
	next.Indexed = slices.Clone(holder.Indexed)
	next.In(number).Claimed = false
	return true, t.Maintain(tx, s, holder, &next)
}

// addResult counts the records that a step has repaired, and keeps the errors of those that it has
// skipped.
func (r *Repairer) addResult(done steps.Result) {
	r.Repaired += done.Changed
	for _, err := range done.Unfit {
		taken, isTaken := errors.AsType[*table.TakenError](err)
		if !isTaken {
			r.Unfit = cmp.Or(r.Unfit, err)
			continue
		}
		r.Duplicate = cmp.Or(r.Duplicate, err)
		i, found := slices.BinarySearch(r.Taken, taken.Index)
		if !found {
			r.Taken = slices.Insert(r.Taken, i, taken.Index)
		}
	}
}

// repair reindexes a record, unless it has the right keys, and each has its entry and claim.
func repair(tx *kv.Tx, t *table.Table, s format.Schema, rec *format.Record) (bool, error) {
	if rec.Version > t.Options.Version {
		return false, nil
	}
	v, err := t.Decode(rec)
	if err != nil {
		return false, err
	}
	if err := t.CheckID(rec, v); err != nil {
		return false, err
	}
	sound := true
	old := *rec
	old.Indexed = slices.Clone(rec.Indexed)
	var keys [][]byte
	var claimedIn []*format.Listing // for each of the keys; nil for an entry
	for _, x := range t.Indexes {
		stored := s.Named(x.Name)
		in := old.In(stored.Number)
		if !stored.Kept() || !x.IsKindOf(stored) {
			continue
		}
		if in == nil {
			sound = false
			continue
		}
		sound = sound && !in.Marked && in.Claimed == stored.Unique &&
			x.WouldList(rec, in, x.KeysOf(v))
		if x.Sum {
			continue
		}
		for _, key := range in.Keys {
			keys = append(keys, t.Keys.Entry(x.Name, key, rec.ID))
			claimedIn = append(claimedIn, nil)
			if in.Claimed {
				keys = append(keys, t.Keys.Claim(x.Name, key))
				claimedIn = append(claimedIn, in)
			}
		}
		in.Marked = true // so that Reindex writes all entries again
	}
	items, err := tx.GetMany(keys)
	if err != nil {
		return false, err
	}
	for i, it := range items {
		in := claimedIn[i]
		if in == nil {
			sound = sound && it.Exists() && len(it.Value) == 0
		} else if string(it.Value) != rec.ID {
			sound = false
			in.Claimed = false // so that Reindex deletes no claim of another record
		}
	}
	if sound {
		return false, nil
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
		err := steps.Transact(ctx, n, func(tx *kv.Tx) (err error) {
			strays, err = deleteStrays(tx, x, claims, base, found)
			return err
		})
		if err != nil {
			return 0, err
		}
		*removed += strays
		p.Add(len(found))
		return len(found), nil
	}))
}

// deleteStrays is one step of removeStrays, for the keys that a scan has found after base. It
// returns how many of them it has deleted.
func deleteStrays(
	tx *kv.Tx, x *table.Index, claims bool, base string, found []string,
) (int, error) {
	t := x.Table
	stored, err := t.ReadStoredIndex(tx, x.Name)
	if err != nil {
		return 0, err
	}
	keys := make([]string, len(found))
	ids := make([]table.Key, len(found))
	full := make([][]byte, len(found))
	for i, at := range found {
		keys[i], ids[i].Text = format.ParsePlace(at)
		full[i] = []byte(base + at)
	}
	if claims { // a claim has the ID in its value
		items, err := tx.GetMany(full)
		if err != nil {
			return 0, err
		}
		for i, it := range items {
			ids[i] = table.Key{Text: string(it.Value)}
		}
	}
	records, err := t.ReadMany(tx, ids)
	if err != nil {
		return 0, err
	}
	var suspects [][]byte // they may be gone since the scan
	for i, rec := range records {
		if !rec.In(stored.Number).Has(keys[i]) {
			suspects = append(suspects, full[i])
		}
	}
	items, err := tx.GetMany(suspects)
	if err != nil {
		return 0, err
	}
	deleted := 0
	for i, it := range items {
		if it.Exists() {
			tx.Delete(suspects[i])
			deleted++
		}
	}
	return deleted, nil
}
