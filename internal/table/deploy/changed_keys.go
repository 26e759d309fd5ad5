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
// repairs the index, unless it has an opponent: another running build that declares the index, and
// would go on writing and looking for other keys. Beside an opponent, a build starts only if it has
// started before, or if an accepted build agrees with it. It then leaves the repair to the
// background check.

// maxSamples bounds how often a start takes its sample, if the record that it has asked about
// changes before the rivals answer.
const maxSamples = 3

// contradiction is a record that would get other keys in an index.
type contradiction struct {
	err      error
	question format.Question
}

// judgeKeys refuses the build, or chooses the indexes that the start repairs.
func (s *suspicion) judgeKeys(ctx context.Context, found *sample) error {
	for samples := 1; ; samples++ {
		if s.isNew && found.unfit != nil {
			return found.unfit
		}
		refusal, err := s.judgeContradictions(ctx, found)
		if err != nil || refusal == nil {
			return err
		}
		var stillHolds bool
		err = steps.Persist(ctx, func() (err error) {
			stillHolds, err = s.agreesWith(s.n.Reader(ctx, kv.Linearizable()), refusal.question)
			return err
		})
		if err != nil {
			return err
		}
		if stillHolds || samples == maxSamples {
			return refusal.err
		}
		found, err = s.takeSample(ctx)
		if err != nil {
			return err
		}
	}
}

// judgeContradictions is judgeKeys for one sample. It returns the first contradiction that refuses
// the build, or nil.
func (s *startup) judgeContradictions(ctx context.Context, found *sample) (*contradiction, error) {
	s.toRepair = nil
	s.leavesKeys = false
	var questions []format.Question
	for _, x := range s.Indexes {
		if c := found.otherKeys[x.Name]; c != nil {
			questions = append(questions, c.question)
		}
	}
	if questions == nil {
		return nil, nil
	}
	verdicts, err := s.awaitVerdicts(ctx, questions)
	if err != nil {
		return nil, err
	}
	for i, v := range verdicts {
		q := questions[i]
		switch {
		case v.opponents == nil:
			s.toRepair = append(s.toRepair, s.IndexNamed(q.Index))
		case s.isNew && !v.isEndorsed:
			return &contradiction{opposedError(found.otherKeys[q.Index].err, v), q}, nil
		default:
			s.leavesKeys = true
			s.isCheckUrgent = true
		}
	}
	return nil, nil
}

// opposedError adds the opponent and the remedies to the error of a contradiction.
func opposedError(err error, v verdict) error {
	err = fmt.Errorf("%w; another build that declares it runs on %q, so give it a new name, which "+
		"is always safe, or stop that build first; to go back to an earlier function, deploy the "+
		"executable that had it", err, v.opponents[0].Nodes)
	if v.hasMute {
		return fmt.Errorf("%w; that build has not said which keys it gives the record, so if the "+
			"function has not changed, call Check in that build", err)
	}
	return err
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
	if err := requireFullSamples(ctx, s.n, s.Table); err != nil {
		return err
	}
	return s.edit(ctx, func(_ *kv.Tx, all *notes) { all.registerBuild(s.entry.Build()) })
}
