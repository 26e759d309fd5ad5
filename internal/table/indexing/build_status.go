package indexing

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/steps"
)

const (
	// recountEvery is how often a pass counts the records that are left. Writers add records
	// meanwhile, and other processes pass some.
	recountEvery = time.Minute
	// countTimeout bounds how long a count may hold up the pass.
	countTimeout = 5 * time.Second
)

// buildStatus is what the cluster's status shows of one process's part in a pass.
type buildStatus struct {
	table *table.Table
	index string

	passed atomic.Int64
	left   atomic.Int64 // -1 until the first count

	sinceCount clock.Stopwatch // since the last count, or the beginning of the pass
	countAfter time.Duration
}

// newBuildStatus begins the account of a pass. A short pass never counts its records.
func newBuildStatus(t *table.Table, index string) *buildStatus {
	s := &buildStatus{table: t, index: index, sinceCount: clock.Start(),
		countAfter: steps.ProgressEvery}
	s.left.Store(-1)
	return s
}

func (s *buildStatus) progress() survey.Progress {
	return survey.Progress{Kind: survey.IndexBuild, Name: s.table.Name, Index: s.index,
		Done: s.passed.Load(), Left: s.left.Load()}
}

// advance notes a step that this process has made, and counts the records after it if that is due.
func (s *buildStatus) advance(ctx context.Context, n *kv.Node, step buildStep) {
	s.passed.Add(int64(step.passed))
	if left := s.left.Load(); left > 0 {
		s.left.Store(max(left-int64(step.passed), 0))
	}
	if s.sinceCount.Elapsed() < s.countAfter {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	records := s.table.Keys.Records()
	after := kv.After([]byte(records + step.reached))
	left, err := n.Count(ctx, []byte(records), kv.Sorted(), after)
	if err == nil { // otherwise the status goes without
		s.left.Store(int64(left))
	}
	s.sinceCount, s.countAfter = clock.Start(), recountEvery
}
