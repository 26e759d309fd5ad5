package compat

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
)

// Bill is a job of the queue "bills", as the release has listed it. If the job has a key of Unique
// or Coalesce, that is its value, and the value says which kind of key it is.
type Bill struct {
	ID, Value, State, Lane, Error string
	Tries                         int
	Created, Started, Finished    time.Time
}

func billOf(j kvqueue.Info[string]) Bill {
	lane, _ := j.Lane.(string)
	return Bill{j.ID, j.Value, j.State.String(), lane, j.Error, j.Tries,
		j.Created, j.Started, j.Finished}
}

func (b Bill) inUTC() Bill {
	b.Created = b.Created.UTC()
	b.Started = b.Started.UTC()
	b.Finished = b.Finished.UTC()
	return b
}

// keyOptions returns the options with which the job was put, or nil if it has no key.
func (b Bill) keyOptions() (opts []kvqueue.PutOption) {
	switch {
	case strings.Contains(b.Value, "unique"):
		opts = append(opts, kvqueue.Unique(b.Value))
	case strings.Contains(b.Value, "coalesced"):
		opts = append(opts, kvqueue.Coalesce(b.Value))
	default:
		return nil
	}
	if b.Lane != "" {
		opts = append(opts, kvqueue.Lane(b.Lane))
	}
	return opts
}

// checkBills works on a queue with KeepDone. Its kept jobs are found, each key of Unique and
// Coalesce is still taken, and the tenants have their schedules.
func (s *State) checkBills(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	if len(s.Bills) == 0 {
		return
	}
	q := kvqueue.New[string]("bills", kvqueue.Options{KeepDone: time.Hour})
	r := n.Reader(ctx, kv.Linearizable())
	var listed []Bill
	for j, err := range q.List(r, kvqueue.Filter{}) {
		must(t, err)
		listed = append(listed, billOf(j).inUTC())
	}
	if len(listed) != len(s.Bills) {
		t.Errorf("the queue lists %d jobs, not %d", len(listed), len(s.Bills))
	}
	var due []string
	for _, want := range s.Bills {
		want = want.inUTC()
		j, err := q.Get(r, want.ID)
		if got := billOf(j).inUTC(); err != nil || got != want || !slices.Contains(listed, want) {
			t.Errorf("got %+v, %v; want %+v, also in the list %+v", got, err, want, listed)
		}
		opts := want.keyOptions()
		if opts == nil {
			continue
		}
		var added kvqueue.Added
		must(t, n.Transact(ctx, func(tx *kv.Tx) (err error) {
			added, err = q.Add(tx, want.Value, opts...)
			return err
		}))
		if added != (kvqueue.Added{ID: want.ID, Duplicate: true}) {
			t.Errorf("a second job with the key %q: got %+v, want %s", want.Value, added, want.ID)
		}
		if want.State == kvqueue.Waiting.String() {
			due = append(due, want.Value)
		}
	}

	var tenants []string
	for p, err := range q.Schedules(r) {
		must(t, err)
		tenant, _ := p.Lane.(string)
		tenants = append(tenants, tenant)
		if p.Name != "usage" || p.Value != "usage of "+tenant ||
			p.Schedule != (kvqueue.Schedule{Cron: "@yearly", Zone: "Europe/Berlin"}) {
			t.Errorf("a schedule is %+v", p)
		}
		must(t, n.Transact(ctx, func(tx *kv.Tx) error { return q.RunNow(tx, p.JobID) }))
		due = append(due, p.Value)
	}
	slices.Sort(tenants)
	if !slices.Equal(tenants, []string{"ann", "bob"}) {
		t.Errorf("%q have a schedule; want ann and bob", tenants)
	}
	runsExactly(ctx, t, n, q, due)
	s.hasDoneBills(t, q, r, due)
	must(t, n.Transact(ctx, func(tx *kv.Tx) error {
		return q.StopRepeatingTx(tx, "usage", kvqueue.Lane("ann"))
	}))
}

// hasDoneBills checks that one list has the jobs that the release has finished, and those that have
// just run. Their keys differ in form if the release was below level 9.
func (s *State) hasDoneBills(t testing.TB, q *kvqueue.Queue[string], r kv.Reader, ran []string) {
	t.Helper()
	want := slices.Clone(ran)
	for _, b := range s.Bills {
		if b.State == kvqueue.Done.String() {
			want = append(want, b.Value)
		}
	}
	var got []string
	for j, err := range q.List(r, kvqueue.Filter{State: kvqueue.Done}) {
		must(t, err)
		got = append(got, j.Value)
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("%q are listed as done; want %q", got, want)
	}
}

// runsExactly works on a queue until as many jobs are done as are wanted, and compares them.
func runsExactly(
	ctx context.Context, t testing.TB, n *kv.Node, q *kvqueue.Queue[string], want []string,
) {
	t.Helper()
	var ran []string
	working, stop := context.WithCancel(ctx)
	defer stop()
	err := q.Work(working, n, 1, func(ctx context.Context, j *kvqueue.Job[string]) error {
		err := n.Transact(ctx, j.Done)
		ran = append(ran, j.Value)
		if len(ran) == len(want) {
			stop()
		}
		return err
	})
	slices.Sort(ran)
	slices.Sort(want)
	if !errors.Is(err, context.Canceled) || !slices.Equal(ran, want) {
		t.Errorf("%q have run (%v); want %q", ran, err, want)
	}
}
