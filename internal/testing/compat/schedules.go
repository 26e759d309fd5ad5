package compat

import (
	"context"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/rawqueue/periodic"
	"github.com/hessonite/kv/kvqueue"
)

// With State.Deployments, the service has left two schedules of Periodic. In the queue "reminders",
// the second build has removed "removed", which is held and has no run. In the queue "invoices",
// each build has declared "yearly", which has had one run. In the cluster, a later process of the
// same program has had no parts, so "yearly" is dropped there. It still has its next run.

// checkSchedules declares both again.
func (s *State) checkSchedules(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	if !s.Deployments {
		return
	}
	resumesReminders(ctx, t, n)
	s.keepsLastInvoice(ctx, t, n)
}

// startWith does with a schedule what the start of a host does.
func startWith(ctx context.Context, t testing.TB, n *kv.Node, schedule kv.Part) {
	t.Helper()
	ctx, start := periodic.Begin(ctx, n)
	must(t, schedule.Prepare(ctx, n))
	must(t, start.Accept(ctx))
}

// resumesReminders checks that the held schedule runs only once it is declared.
func resumesReminders(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	q := kvqueue.New[string]("reminders", kvqueue.Options{})
	working, stop := context.WithTimeout(ctx, 5*time.Second)
	defer stop()
	_ = q.Work(working, n, 1, func(_ context.Context, j *kvqueue.Job[string]) error {
		t.Errorf("the held schedule has a run for %v", j.Period)
		return nil
	})
	held := schedule(t, q, n.Reader(ctx))
	if !held.Held || held.Name != "removed" || held.Value != "reminder" {
		t.Errorf("the schedule that was removed is %+v", held)
	}
	startWith(ctx, t, n, kvqueue.Periodic(q, held.Name, held.Schedule, held.Value))
	resumed := schedule(t, q, n.Reader(ctx))
	if resumed.Held || resumed.JobID == "" || !resumed.Period.Equal(held.Period) {
		t.Errorf("got the schedule %+v, want a run for the held period %v", resumed, held.Period)
	}
	runsExactly(ctx, t, n, q, []string{"reminder"})
}

// keepsLastInvoice checks that a start keeps the last run, which the jobs dashboard shows.
func (s *State) keepsLastInvoice(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	q := kvqueue.New[string]("invoices", kvqueue.Options{})
	yearly := kvqueue.Schedule{Cron: "0 9 1 7 *"}
	startWith(ctx, t, n, kvqueue.Periodic(q, "yearly", yearly, "invoice"))
	all, err := kv.Collect(rawqueue.Named("invoices").AllSeries(n.Reader(ctx)))
	if len(all) != 1 || err != nil {
		t.Fatalf("the invoices have the schedules %+v: %v", all, err)
	}
	last := all[0].Last
	if age := s.Written.Sub(last.Ended); last.State() != rawqueue.IsDone || age < 0 || age > time.Hour {
		t.Errorf("the last run is %+v; want one that was done shortly before %v", last, s.Written)
	}
}
