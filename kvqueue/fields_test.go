//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
)

// The types of several deployments. The fields are nested, as they may be at any depth.
type (
	refund[Line any] struct{ Lines []Line }

	whole    struct{ Order string }
	inCents  struct{ Order, Cents string }
	asAmount struct {
		Order  string
		Amount string `json:",omitempty"`
	}
	withBoth struct{ Order, Cents, Amount string }
)

func refunds[Line any]() *Queue[refund[Line]] { return New[refund[Line]]("q", Options{Tries: 1}) }

func putRefund[Line any](t *testing.T, n *kv.Node, line Line, opts ...PutOption) {
	put(t, n, refunds[Line](), refund[Line]{[]Line{line}}, opts...)
}

// deploy runs a consumer for a while, and returns how many jobs its handler has had.
func deploy[Line any](t *testing.T, n *kv.Node, d time.Duration) (ran int64) {
	workFor(t, n, refunds[Line](), d, func(context.Context, *Job[refund[Line]]) error {
		ran++
		return nil
	})
	return ran
}

// keepWorking starts a consumer, and counts its jobs.
func keepWorking[Line any](n *kv.Node) *atomic.Int64 {
	var ran atomic.Int64
	work(n, refunds[Line](), 2, func(context.Context, *Job[refund[Line]]) error {
		ran.Add(1)
		time.Sleep(100 * time.Millisecond)
		return nil
	})
	time.Sleep(time.Millisecond)
	return &ran
}

func TestAJobIsLeftToTheConsumerThatKnowsItsFields(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		byOld, byNew := keepWorking[whole](n), keepWorking[inCents](n)
		for range 10 {
			putRefund(t, n, inCents{"a", "250"})
			putRefund(t, n, inCents{"a", "250"}, Lane("acme"), Delay(time.Second))
		}
		within(t, time.Minute, "all jobs", func() bool { return byOld.Load()+byNew.Load() == 20 })
		if s := stats(t, n, refunds[whole]()); byOld.Load() != 0 || s.Failures != 0 {
			t.Errorf("the old consumer has run %d jobs; %+v", byOld.Load(), s)
		}
	})
}

func TestConsumersThatEachLackAFieldDoNotPassAJobAround(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		deploy[withBoth](t, n, time.Second)
		a, b := keepWorking[inCents](n), keepWorking[asAmount](n)
		putRefund(t, n, withBoth{"a", "250", "2.50"})
		within(t, time.Second, "the job", func() bool { return a.Load()+b.Load() == 1 })
	})
}

func TestAFieldMayBeDroppedAndAnotherAddedLater(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		deploy[inCents](t, n, time.Second)
		putRefund(t, n, inCents{"a", "250"})
		putRefund(t, n, inCents{"b", "250"}, Delay(2*time.Second))
		if a, b := deploy[whole](t, n, time.Second), deploy[asAmount](t, n, 2*time.Second); a*b != 1 {
			t.Errorf("got %d and %d jobs, want one for each", a, b)
		}
	})
}

func TestAJobWithARenamedFieldFails(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q := refunds[whole]()
		deploy[inCents](t, n, time.Second)
		putRefund(t, n, inCents{"a", "250"})
		ran := deploy[asAmount](t, n, time.Second)
		putRefund(t, n, asAmount{"b", "2.50"})
		ran += deploy[inCents](t, n, time.Second) // a rollback
		dead := deadJobs(t, n, q)
		if ran != 0 || len(dead) != 1 || stats(t, n, q).Incompatible != 1 ||
			!strings.Contains(dead[0].Error, `"lines[].cents" and lacks "lines[].amount"`) {
			t.Fatalf("%d jobs have run, and these are dead: %+v", ran, dead)
		}
		// The advice of the error works, and the old field can go afterwards.
		must(t, steer(t, n, q.Retry, dead[0].ID))
		ran = deploy[withBoth](t, n, 10*time.Second)
		putRefund(t, n, inCents{"c", "250"})
		if ran += deploy[asAmount](t, n, time.Second); ran != 3 {
			t.Errorf("got %d jobs, want 3", ran)
		}
	})
}

func TestAnUnexportedFieldWithDataIsRefused(t *testing.T) {
	type mail struct{ To, subject string }
	bubble(t, func(t *testing.T, n *kv.Node) {
		q := New[mail]("q", Options{})
		put(t, n, q, mail{To: "ann"})
		err := n.Transact(t.Context(), func(tx *kv.Tx) error { return q.Put(tx, mail{"ann", "hi"}) })
		if !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("got %v, want ErrInvalid", err)
		}
	})
}
