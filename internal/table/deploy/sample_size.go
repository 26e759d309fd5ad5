package deploy

import (
	"context"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file says how many records a start compares with its functions.
//
// All tables get a full sample of the same size, so a verdict does not depend on the order in which
// they are prepared. A build that has passed it reads only a few records at its later starts. That
// ends when another build starts for the first time or repairs an index, because the records may
// list that build's keys from then on.

// These count the records at each end of a table.
const (
	maxSample   = 25_000
	MinSample   = 1000
	KnownSample = 50 // for a build that has passed the full sample; it learns the keys' shapes
)

// sampleBudget is how many records the full samples of all tables may have together, unless that
// leaves each less than MinSample. It bounds how much later a new build starts: in a large store,
// each record costs a lookup of about 30 µs.
const sampleBudget = 60_000

// sampleSize returns how many records the start reads at each end of the table.
func (s *startup) sampleSize(ctx context.Context) (int, error) {
	it, err := table.LookUp(s.n.Reader(ctx, kv.Linearizable()), s.Keys.Roster())
	if err != nil {
		return 0, err
	}
	hasPassed := slices.Contains(format.DecodeRoster(it.Value).Sampled, s.sampleName())
	s.hasFullSample = s.isNew || !hasPassed || s.expiry.history.AddsExpires(s.Rank())
	if !s.hasFullSample {
		return KnownSample, nil
	}
	size := &UpkeepOf(s.n).SampleSize
	if size.Load() == 0 {
		tables, err := countFilledTables(ctx, s.n)
		if err != nil {
			return 0, err
		}
		size.Store(int64(shareOfBudget(tables)))
	}
	return int(size.Load()), nil
}

// shareOfBudget returns the size of a full sample in a store with some tables.
func shareOfBudget(tables int) int {
	share := sampleBudget / 2 / max(tables, 1)
	return min(max(share, MinSample), maxSample)
}

// countFilledTables counts the tables that have a record, as far as their number matters. It asks
// the store, because a Prepare does not know which others the program is going to call.
func countFilledTables(ctx context.Context, n *kv.Node) (count int, _ error) {
	for l, err := range rawtable.Tables(ctx, n) {
		if err != nil {
			return 0, err
		}
		for _, err := range n.Reader(ctx).Scan([]byte(l.Records()), kv.KeysOnly(), kv.Limit(1)) {
			if err != nil {
				return 0, err
			}
			count++
		}
		if shareOfBudget(count) == MinSample {
			break
		}
	}
	return count, nil
}

// sampleName represents the build in Roster.Sampled. One executable may declare other indexes in
// another role.
func (s *startup) sampleName() string {
	return format.HashOf(s.entry.Executable, format.HashOf(s.entry.Indexes...))
}

// noteSample stores what an accepted start means for the samples of later ones.
func (s *startup) noteSample(all *notes) {
	r := &all.roster
	if s.isNew {
		r.Sampled = nil
	}
	if s.hasFullSample && !s.leavesKeys {
		r.Sampled = union(r.Sampled, s.sampleName())
	}
}

// requireFullSamples makes each build read a full sample at its next start. It must precede a
// repair that changes keys, which may be interrupted.
func requireFullSamples(ctx context.Context, n *kv.Node, t *table.Table) error {
	return unlessFull(steps.Transact(ctx, n, func(tx *kv.Tx) error {
		it, err := table.LookUp(tx, t.Keys.Roster())
		if err != nil {
			return err
		}
		r := format.DecodeRoster(it.Value)
		if r.Sampled != nil {
			r.Sampled = nil
			tx.Set(t.Keys.Roster(), r.Encode(), kv.Reserved())
		}
		return nil
	}))
}
