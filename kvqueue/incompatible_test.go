//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// rollBack deploys the field cents, puts a job with it, and goes back to the type before.
func rollBack(t *testing.T, n *kv.Node, opts ...PutOption) {
	t.Helper()
	deploy[whole](t, n, time.Second)
	deploy[inCents](t, n, time.Second)
	putRefund(t, n, inCents{"a", "500"}, opts...)
	if ran := deploy[whole](t, n, time.Minute); ran != 0 {
		t.Fatal("the job has run without its field")
	}
}

// wantIncompatible checks what the status learns of the queue.
func wantIncompatible(t *testing.T, n *kv.Node, count int, fields string) {
	t.Helper()
	got, err := refunds[whole]().store.Trouble(t.Context(), n)
	must(t, err)
	if got.Incompatible != count || got.UnknownFields != fields {
		t.Errorf("got %d incompatible jobs with %q, want %d with %q", got.Incompatible,
			got.UnknownFields, count, fields)
	}
}

// onlyJob returns the ID of the queue's one job.
func onlyJob(t *testing.T, n *kv.Node) string {
	t.Helper()
	for j, err := range refunds[whole]().List(n.Reader(t.Context()), Filter{}) {
		must(t, err)
		return j.ID
	}
	t.Fatal("the queue has no job")
	return ""
}

func TestAfterARollbackAJobWaitsForItsField(t *testing.T) {
	testkit.Slow(t)
	for _, opts := range [][]PutOption{nil, {Lane("acme")}, {Unique("a")}, {Coalesce("a")}} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			rollBack(t, n, opts...)
			putRefund(t, n, inCents{Order: "b"}) // its new field has no value
			if ran := deploy[whole](t, n, 2*time.Hour); ran != 1 {
				t.Errorf("the old consumer has run %d jobs, want 1", ran)
			}
			wantIncompatible(t, n, 1, "lines[].cents")
			if s := stats(t, n, refunds[whole]()); s.Failures != 0 || s.Incompatible != 1 {
				t.Errorf("got %+v, want one incompatible job and no failure", s)
			}
			if ran := deploy[inCents](t, n, 5*time.Minute+time.Second); ran != 1 {
				t.Errorf("the new consumer has run %d jobs, want 1", ran)
			}
			wantIncompatible(t, n, 0, "")
		})
	}
}

func TestAHotfixOnTopOfARollbackDropsNoField(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		rollBack(t, n)
		if ran := deploy[asAmount](t, n, time.Minute); ran != 0 {
			t.Error("the job has run without its field")
		}
		wantIncompatible(t, n, 1, "lines[].cents")
	})
}

func TestAProducerMayBeDeployedBeforeItsConsumers(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		byOld := keepWorking[whole](n)
		putRefund(t, n, inCents{"a", "500"})
		synctest.Sleep(time.Minute)
		byNew := keepWorking[inCents](n)
		within(t, time.Minute, "the job", func() bool { return byOld.Load()+byNew.Load() == 1 })
		if byOld.Load() != 0 {
			t.Error("the job has run without its field")
		}
	})
}

func TestAJobRunsWithoutAFieldInDropped(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		rollBack(t, n)
		putRefund(t, n, withBoth{"b", "500", "5.00"})
		q := New[refund[whole]]("q", Options{Dropped: []string{"Lines[].Cents"}})
		var ran []string
		workFor(t, n, q, time.Minute, func(_ context.Context, j *Job[refund[whole]]) error {
			ran = append(ran, j.Value.Lines[0].Order)
			return nil
		})
		if len(ran) != 1 || ran[0] != "a" {
			t.Errorf("got the jobs %q, want only a", ran)
		}
		wantIncompatible(t, n, 1, "lines[].amount")
	})
}

func TestOnlyAnOperatorsRunNowDropsAField(t *testing.T) {
	testkit.Slow(t)
	for _, wait := range []time.Duration{0, time.Hour} { // after an hour, the job is due
		bubble(t, func(t *testing.T, n *kv.Node) {
			q := New[refund[inCents]]("q", Options{Backoff: steady})
			runNow := func(f rawqueue.Filter) func(*kv.Tx, string) error {
				return func(tx *kv.Tx, id string) error { return q.store.Select(f).RunNow(tx, id, 0) }
			}
			deploy[whole](t, n, time.Second)
			putRefund(t, n, inCents{"a", "500"})
			workFor(t, n, q, time.Second, func(context.Context, *Job[refund[inCents]]) error {
				return errors.New("the release is broken")
			})
			id := onlyJob(t, n)
			for i, run := range []func(*kv.Tx, string) error{
				runNow(rawqueue.Filter{}), // nobody has been told of the field yet
				runNow(rawqueue.Filter{Failing: true}),
				q.RunNow,
			} {
				must(t, steer(t, n, run, id))
				if ran := deploy[whole](t, n, time.Second); ran != 0 {
					t.Fatalf("after call %d, the job has run without its field", i)
				}
			}
			synctest.Sleep(wait)
			must(t, steer(t, n, runNow(rawqueue.Filter{}), id))
			wantIncompatible(t, n, 0, "")
			if ran := deploy[whole](t, n, time.Second); ran != 1 {
				t.Errorf("got %d runs, want 1", ran)
			}
		})
	}
}

func TestAJobThatIsCancelledOrFailsIsNoLongerIncompatible(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		rollBack(t, n)
		must(t, steer(t, n, refunds[whole]().Cancel, onlyJob(t, n)))
		wantIncompatible(t, n, 0, "")
		rollBack(t, n)
		q := New[refund[inCents]]("q", Options{})
		workFor(t, n, q, time.Minute, func(context.Context, *Job[refund[inCents]]) error {
			return errors.New("503")
		})
		wantIncompatible(t, n, 0, "")
	})
}
