package compat

import (
	"context"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
)

// checkDigests declares the periodic job that the release has declared. It keeps its period.
func (s *State) checkDigests(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	if !s.Digests {
		return
	}
	q := kvqueue.New[string]("digests", kvqueue.Options{})
	yearly := kvqueue.Schedule{Cron: "0 9 1 7 *"}
	before := schedule(t, q, n.Reader(ctx))
	startWith(ctx, t, n, kvqueue.Periodic(q, "yearly", yearly, "digest"))
	after := schedule(t, q, n.Reader(ctx))
	if before.Schedule != yearly || after.JobID != before.JobID ||
		!after.Period.Equal(before.Period) {
		t.Errorf("the schedule was %+v, and is %+v", before, after)
	}
	must(t, n.Transact(ctx, func(tx *kv.Tx) error { return q.RunNow(tx, after.JobID) }))
	runsExactly(ctx, t, n, q, []string{"digest"})
}
