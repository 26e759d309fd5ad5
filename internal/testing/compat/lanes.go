package compat

import (
	"context"
	"errors"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
)

// checkLanes works on the queue "reports". The release has left it paused, with jobs in lanes, a
// coalesced job and a cron job.
func (s *State) checkLanes(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	if !s.Lanes {
		return
	}
	q := kvqueue.New[string]("reports", kvqueue.Options{PerLane: 1})
	must(t, n.Transact(ctx, func(tx *kv.Tx) error { // neither makes a further job
		return errors.Join(q.Put(tx, "duplicate", kvqueue.Lane(7), kvqueue.Unique("seven")),
			q.Put(tx, "coalesced", kvqueue.Coalesce("sync")))
	}))
	got, err := q.Stats(ctx, n)
	if err != nil || got.Due != 4 || got.Scheduled != 2 || !got.Paused {
		t.Errorf("the queue has %+v, %v; want a pause, 4 due jobs and 2 scheduled ones", got, err)
	}
	yearly := schedule(t, q, n.Reader(ctx))
	if yearly.Name != "yearly" || yearly.Period.UTC().Format("Jan 2 15:04") != "Jul 1 00:00" ||
		yearly.Schedule != (kvqueue.Schedule{Cron: "0 9 1 7 *", Zone: "Asia/Tokyo"}) {
		t.Errorf("the schedule is %+v", yearly)
	}
	must(t, n.Transact(ctx, func(tx *kv.Tx) error {
		q.Resume(tx)
		return q.RunNow(tx, yearly.JobID)
	}))

	runsExactly(ctx, t, n, q, []string{"ann 1", "ann 2", "coalesced", "cron", "seven"})
	if next := schedule(t, q, n.Reader(ctx)); !next.Period.Equal(yearly.Period) {
		t.Errorf("after an extra run the period is %v, not %v", next.Period, yearly.Period)
	}
}

// schedule returns the first schedule of a queue.
func schedule(t testing.TB, q *kvqueue.Queue[string], r kv.Reader) (none kvqueue.Repeating[string]) {
	t.Helper()
	for s, err := range q.Schedules(r) {
		must(t, err)
		return s
	}
	return none
}
