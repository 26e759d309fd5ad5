package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file has what a start does about an index in which a stored record would get other keys. It
// repairs the index, unless it has a rival: another running build that declares the index, and so
// would go on writing and looking for the old keys. Beside a rival, a new build is refused, and one
// that has run before leaves the repair to the background check.

// judgeKeys refuses the build, or chooses the indexes that the start repairs.
func (s *startup) judgeKeys(ctx context.Context, found *sample) error {
	if s.isNew && found.unfit != nil {
		return found.unfit
	}
	s.toRepair = nil
	for _, x := range s.Indexes {
		contradiction := found.otherKeys[x.Name]
		if contradiction == nil {
			continue
		}
		rivals, err := s.liveRivals(ctx, x)
		if err != nil {
			return err
		}
		switch {
		case len(rivals) == 0:
			s.toRepair = append(s.toRepair, x)
		case s.isNew:
			return fmt.Errorf("%w; another build that declares it runs on %q, so give it a new "+
				"name if its function has changed, or else call Check in that build; to go back "+
				"to an earlier function, deploy the executable that had it",
				contradiction, rivals[0].Nodes)
		default:
			s.isCheckUrgent = true
		}
	}
	return nil
}

// liveRivals returns some rivals for an index, if there are any. One may be dead, and still in the
// roster. So a new build waits until a rival renews its entry, or all have timed out.
func (s *startup) liveRivals(ctx context.Context, x *table.Index) ([]rosterEntry, error) {
	before, err := s.readRivals(ctx, x)
	if err != nil {
		return nil, err
	}
	if len(before) == 0 || !s.isNew {
		return before, nil
	}
	hook.NodeOf(s.n).Logger().Warn("an index has other keys, and the start waits to see whether "+
		"another build that declares it still runs", "table", s.Name, "index", x.Name,
		"hosts", before[0].Nodes, "limit", SilenceLimit)
	isSilent := func(p rosterEntry) bool {
		return slices.ContainsFunc(before,
			func(old rosterEntry) bool { return old.Is(p) && old.Seen.Equal(p.Seen) })
	}
	for steps.Sleep(ctx, SweepRest) {
		rivals, err := s.readRivals(ctx, x)
		if err != nil {
			return nil, err
		}
		if len(rivals) == 0 {
			return nil, nil
		}
		live := slices.DeleteFunc(rivals, isSilent)
		if len(live) > 0 {
			return live, nil
		}
	}
	return nil, fmt.Errorf("%s has other keys, and another build that declares it may still run "+
		"on %q: %w", x.Title(), before[0].Nodes, ctx.Err())
}

// readRivals takes those that have timed out from the roster, and returns the others. A restart
// beside hosts of its own build counts those too, because their check does the repair.
func (s *startup) readRivals(ctx context.Context, x *table.Index) ([]rosterEntry, error) {
	site := format.SiteOf(s.n)
	var rivals []rosterEntry
	err := s.edit(ctx, func(_ *kv.Tx, all *notes) {
		rivals = nil
		for _, p := range site.Running(all.roster) {
			runsElsewhere := !slices.Equal(p.Nodes, []string{site.ID})
			startsWithUs := s.isNew && p.Build().Is(s.entry.Build())
			if runsElsewhere && !startsWithUs && p.Build().Declares(x.Name) {
				rivals = append(rivals, p)
			}
		}
	})
	return rivals, err
}

// repairKeys gives all records this build's keys in some indexes. Only a new build fails for a
// record that cannot get them. In another one, the background check reports that.
func (s *startup) repairKeys(ctx context.Context, indexes []*table.Index) error {
	if len(indexes) == 0 {
		return nil
	}
	if err := s.announceRepair(ctx, indexes); err != nil {
		return err
	}
	part := s.WithIndexes(func(x *table.Index) bool { return slices.Contains(indexes, x) })
	a := &indexing.Audit{Table: part, N: s.n, Unasked: true}
	if err := a.ExamineAll(ctx, steps.FullSpeed); err != nil {
		return err
	}
	r := &indexing.Repairer{Table: part, N: s.n}
	err := r.Run(ctx, a)
	if !s.isNew && steps.IsFinal(err) {
		return nil
	}
	if err != nil {
		return unlessFull(err)
	}
	if !s.isNew {
		return nil
	}
	return cmp.Or(r.Duplicate, r.Unfit)
}

// repairOrDropKeys is repairKeys for PrepareInBackground. It only drops the indexes on which no
// write relies, and returns those, to be built again. Their queries so fail rather than miss.
func (s *startup) repairOrDropKeys(ctx context.Context) (dropped []*table.Index, _ error) {
	var needed []*table.Index
	for _, x := range s.toRepair {
		isForeignKey := slices.ContainsFunc(s.References,
			func(ref *table.Reference) bool { return ref.Name == x.Name })
		if x.Unique || isForeignKey {
			needed = append(needed, x)
		} else {
			dropped = append(dropped, x)
		}
	}
	if err := s.repairKeys(ctx, needed); err != nil {
		return nil, err
	}
	if dropped == nil {
		return nil, nil
	}
	if err := s.announceRepair(ctx, dropped); err != nil {
		return nil, err
	}
	for _, x := range dropped {
		stored, err := steps.CurrentIndex(ctx, s.n, s.Table, x.Name)
		if err != nil {
			return nil, err
		}
		if err := steps.AdvanceIndex(ctx, s.n, s.Table, stored, stored.AsDropped()); err != nil {
			return nil, err
		}
	}
	return dropped, nil
}

// announceRepair gives the build its place in the checks before it changes a key. So the build
// before it checks again, even if this start fails or is killed.
func (s *startup) announceRepair(ctx context.Context, indexes []*table.Index) error {
	for _, x := range indexes {
		hook.NodeOf(s.n).Logger().Warn("an index has other keys than this build gives the "+
			"records, and is repaired", "table", s.Name, "index", x.Name)
	}
	return s.edit(ctx, func(_ *kv.Tx, all *notes) { all.registerBuild(s.entry.Build()) })
}
