package main

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/examples/recipes/internal/failover"
	"github.com/hessonite/kv/kvtest"
)

func Example() {
	main()
	// Output:
	// a takes invoice 1, and hangs
	// -- the primary is gone
	// b takes invoice 1, and finishes it
	// a is too late: true
	// times booked: 1
}

const lease = 4 * time.Second

// drain finishes jobs until none is due.
func drain(ctx context.Context, t *testing.T, n *kv.Node) {
	job, err := Take(ctx, n, lease)
	for ; err == nil; job, err = Take(ctx, n, lease) {
		failover.Check(t, Finish(ctx, n, job, result(job)))
	}
	if !errors.Is(err, kv.ErrNotFound) {
		t.Error(err)
	}
}

func TestQueueWithAKilledPrimary(t *testing.T) { failover.Test(t, 12, killPrimary) }

func TestQueueInASplitCluster(t *testing.T) { failover.Test(t, 4, killPrimary, kvtest.Split(2)) }

func killPrimary(ctx context.Context, t *testing.T, g *failover.Group) {
	wantBooked := func(want string) {
		got := ""
		for it, err := range g.A.Scan(ctx, []byte("booked/"), kv.Sorted()) {
			failover.Check(t, err)
			got += strings.Split(string(it.Key), "/")[1] + string(it.Value)
		}
		if got != want {
			t.Errorf("jobs and how often they were booked: %s, want %s", got, want)
		}
	}
	put := func(body string) { failover.Check(t, Put(ctx, g.A, []byte(body))) }
	put("a")
	put("b")
	put("c")
	orphan, err := Take(ctx, g.Node(0), lease) // its worker dies with the primary
	failover.Check(t, err)
	g.KillDuring(
		func() { put("d") },
		func() { drain(ctx, t, g.A) },
		func() { drain(ctx, t, g.B) },
	)
	drain(ctx, t, g.A)
	wantBooked("b1c1d1")

	time.Sleep(lease)
	drain(ctx, t, g.B)
	if err := Finish(ctx, g.A, orphan, result(orphan)); !errors.Is(err, kv.ErrConflict) {
		t.Errorf("finish after another worker: %v", err)
	}
	wantBooked("a1b1c1d1")
	if left, err := g.A.Count(ctx, []byte(prefix)); left != 0 || err != nil {
		t.Errorf("%d jobs are left, %v", left, err)
	}
	if _, err := Take(ctx, g.Node(0), lease); !errors.Is(err, kv.ErrClosed) {
		t.Errorf("at the dead node: %v", err)
	}
}

// Jobs lie in several groups, and come in the order in which they were put.
func TestJobsSpreadAndStayInOrder(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		const jobs = 40 // all of them in one group: once in 2^39 runs
		ctx, n := t.Context(), kvtest.NewGroup(t, 1, kvtest.Split(2)).Node(0)
		for i := range byte(jobs) {
			failover.Check(t, Put(ctx, n, []byte{i}))
			time.Sleep(time.Millisecond)
		}
		groups := map[cluster.GroupID]bool{}
		for i := range byte(jobs) {
			job, err := Take(ctx, n, lease)
			if err != nil || job.Value[0] != i {
				t.Fatalf("job %d is %v, %v", i, job.Value, err)
			}
			g, _ := n.View().Owner(cluster.KeySlot(job.Key))
			groups[g.ID] = true
		}
		if len(groups) != 2 {
			t.Errorf("the jobs lie in %d of 2 groups", len(groups))
		}
	})
}
