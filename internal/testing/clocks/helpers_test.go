//go:build heavy

package clocks

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtest"
)

func TestMain(m *testing.M) {
	testkit.ManyStores()
	m.Run()
}

const (
	day  = 24 * time.Hour
	year = 365 * day
	// to1970 leads from the start of virtual time to that year.
	to1970 = -(30*year + 7*day)
)

var must = testkit.Must

// await fails the test unless check returns nil within limit.
func await(t *testing.T, limit time.Duration, check func() error) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		err := check()
		if err == nil {
			return
		} else if time.Since(began) > limit {
			t.Fatalf("after %v: %v", limit, err)
		}
	}
}

// near fails the test unless a time is right within a second.
func near(t *testing.T, what string, got, want time.Time) {
	t.Helper()
	if got.Sub(want).Abs() > time.Second {
		t.Fatalf("%s: got %v, want %v", what, got.UTC(), want.UTC())
	}
}

// named returns the hosts that problems of one kind name in the cluster's report.
func named(t *testing.T, n *kv.Node, kind string) (hosts []string) {
	t.Helper()
	r, err := kvhttp.Survey(t.Context(), n)
	must(t, err)
	for _, p := range r.Problems {
		if p.Kind == kind {
			hosts = append(hosts, p.Nodes...)
		}
	}
	slices.Sort(hosts)
	return hosts
}

func makePrimary(t *testing.T, c *kvtest.Hosts, i int) {
	t.Helper()
	if from := c.Primary([]byte("any")); from != i {
		must(t, c.Node(from).HandOver(t.Context(), kvtest.ID(i)))
	}
}

// shiftAll makes the cluster believe a wrong time, or the right one.
func shiftAll(t *testing.T, c *kvtest.Hosts, d time.Duration) {
	t.Helper()
	for i := range c.Len() {
		c.ShiftClock(i, d)
	}
	for i := range c.Len() {
		if c.Running(i) {
			near(t, "Now of "+kvtest.ID(i), c.Node(i).Now(), time.Now().Add(d))
		}
	}
}

const keep = 6 * time.Second

// archive runs an archive on a node, with a cut each second.
func archive(n *kv.Node, s kvarchive.Store) {
	n.Go(func(ctx context.Context) {
		_ = kvarchive.Run(ctx, n, s, kvarchive.Options{Every: time.Second, Keep: keep})
	})
}
