package compat

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
)

// checkMails works on the queue "mails". The value of each job names the state in which the release
// has left it. "delayed" and "failed" are not due for a century, and the consumer of "running" was
// killed.
func (s *State) checkMails(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	if !s.Jobs {
		return
	}
	mails := kvqueue.New[string]("mails", kvqueue.Options{})
	for _, taken := range []string{"unique", "done"} {
		must(t, n.Transact(ctx, func(tx *kv.Tx) error {
			return mails.Put(tx, "duplicate", kvqueue.Unique(taken))
		}))
	}
	got, err := mails.Stats(ctx, n)
	must(t, err)
	got.OldestDue = 0
	// v0.4 has no keys for these two.
	got.Failing = 0
	got.Overdue = 0
	left := kvqueue.Stats{Due: 3, Scheduled: 2, Running: 1, Dead: 1, Failures: 2}
	if got != left {
		t.Errorf("the queue has %+v, not %+v", got, left)
	}
	for j, err := range mails.Dead(n.Reader(ctx), "") {
		must(t, err)
		if j.Value != "dead" || j.Tries != 1 || j.Error != "no such address" || j.Died.IsZero() {
			t.Errorf("the dead job is %+v", j)
		}
		must(t, n.Transact(ctx, func(tx *kv.Tx) error { return mails.Retry(tx, j.ID) }))
	}

	// Only the second period shows that the schedule was read.
	want := []string{"dead", "due", "running", "unique"}
	ran := []string{}
	periods := 0
	working, stop := context.WithCancel(ctx)
	defer stop()
	err = mails.Work(working, n, 1, func(_ context.Context, j *kvqueue.Job[string]) error {
		if j.Value == "periodic" && !j.Period.IsZero() {
			periods++
		} else {
			ran = append(ran, j.Value)
		}
		if periods >= 2 && len(ran) >= len(want) {
			stop()
		}
		return nil
	})
	slices.Sort(ran)
	if !errors.Is(err, context.Canceled) || !slices.Equal(ran, want) {
		t.Errorf("%q and %d periods have run (%v); want %q and 2", ran, periods, err, want)
	}
}
