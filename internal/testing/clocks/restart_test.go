//go:build heavy

package clocks

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
)

// TestRestartOfAllHosts cuts the power, and starts the hosts one by one. The first host comes back
// with a wrong clock. The full size runs each order with each clock.
func TestRestartOfAllHosts(t *testing.T) {
	count, stride := 0, testkit.BySize(7, 3, 1)
	for _, order := range [][3]int{{0, 1, 2}, {1, 0, 2}, {0, 2, 1}, {2, 0, 1}, {1, 2, 0}, {2, 1, 0}} {
		for _, shift := range []time.Duration{year, to1970, 8 * time.Hour, -8 * time.Hour,
			2 * time.Second, -2 * time.Second} {
			if count++; count%stride == 1%stride {
				t.Run(fmt.Sprintf("%v,%v", order, shift), func(t *testing.T) {
					kvtest.Bubble(t, func(t *testing.T) { restartAll(t, order, shift) })
				})
			}
		}
	}
}

const (
	outage      = time.Hour
	betweenBoot = 6 * time.Second
	period      = 2 * time.Second
	entryLife   = 4 * time.Second
)

func restartAll(t *testing.T, order [3]int, shift time.Duration) {
	c, ctx := kvtest.NewHosts(t, 3), t.Context()
	r := &restarted{t: t, periods: map[int64]int{}, delayed: map[int64]int{}, slack: time.Second,
		jobs: kvqueue.New[time.Time]("jobs", kvqueue.Options{Lease: 5 * time.Second})}
	if shift.Abs() < time.Minute { // such a dispute stops nothing, and makes things late
		r.slack += shift.Abs()
	}
	n := c.Node(witness)
	must(t, n.Set(ctx, []byte("long"), nil, kv.TTL(2*outage)))
	must(t, n.Set(ctx, []byte("short"), nil, kv.TTL(outage/2)))
	must(t, r.jobs.Repeat(ctx, n, "each", kvqueue.Schedule{Every: period}, time.Time{}))
	for _, delay := range []time.Duration{outage / 2, outage + 3*betweenBoot, 2 * outage} {
		must(t, n.Transact(ctx, func(tx *kv.Tx) error {
			return r.jobs.Put(tx, time.Now().Add(delay), kvqueue.Delay(delay))
		}))
	}
	n.Go(func(ctx context.Context) { _ = r.jobs.Work(ctx, n, 2, r.runJob) })
	time.Sleep(period + period/2) // one period has run, and none is under way

	cutPower(c, outage)
	c.ShiftClock(first, shift)
	for _, i := range order {
		c.Start(i)
		n := c.Node(i)
		n.Go(func(ctx context.Context) { _ = r.jobs.Work(ctx, n, 2, r.runJob) })
		n.Go(func(ctx context.Context) { r.useEntries(ctx, n, i) })
		time.Sleep(betweenBoot)
	}
	time.Sleep(2 * betweenBoot)

	n = c.Node(witness)
	if _, err := n.Get(ctx, []byte("long")); err != nil {
		t.Errorf("an entry with an hour left is lost: %v", err)
	}
	if _, err := n.Get(ctx, []byte("short")); !errors.Is(err, kv.ErrNotFound) {
		t.Errorf("an entry that has expired in the outage: got %v, want it gone", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.delayed) != 2 || time.Since(r.lastPeriod) > period+r.slack || r.expired < 3 {
		t.Errorf("got %d delayed jobs, the last period %v ago and %d expired entries, "+
			"want 2, a recent one and at least 3", len(r.delayed), time.Since(r.lastPeriod), r.expired)
	}
}

// restarted is a service on hosts that restart. It compares what it sees with the true time.
type restarted struct {
	t     *testing.T
	jobs  *kvqueue.Queue[time.Time] // a job's value is when it is due
	slack time.Duration

	mu               sync.Mutex
	periods, delayed map[int64]int // runs, by when they were due
	lastPeriod       time.Time
	expired          int
}

func (r *restarted) runJob(_ context.Context, j *kvqueue.Job[time.Time]) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	runs, due := r.delayed, j.Value
	if !j.Period.IsZero() {
		runs, due, r.lastPeriod = r.periods, j.Period, j.Period
	}
	if runs[due.UnixNano()]++; runs[due.UnixNano()] > 1 || time.Until(due) > time.Second {
		r.t.Errorf("got run %d of a job at %v, want one from %v on", runs[due.UnixNano()],
			time.Now().UTC(), due.UTC())
	}
	return nil
}

// useEntries writes one entry after the other, and watches each until it has expired.
func (r *restarted) useEntries(ctx context.Context, n *kv.Node, host int) {
	for i := 0; wait.Sleep(ctx, 100*time.Millisecond) == nil; i++ {
		key := fmt.Appendf(nil, "%d/%d", host, i)
		var wrote time.Time
		err := n.Transact(ctx, func(tx *kv.Tx) error {
			if wrote = time.Now(); i%2 == 0 {
				tx.Set(key, nil, kv.TTL(entryLife))
			} else {
				tx.Set(key, nil, kv.ExpireAt(tx.Now().Add(entryLife)))
			}
			return nil
		})
		if err == nil {
			r.awaitExpiry(ctx, n, key, wrote.Add(entryLife), time.Now().Add(entryLife))
		}
	}
}

func (r *restarted) awaitExpiry(ctx context.Context, n *kv.Node, key []byte, from, by time.Time) {
	for wait.Sleep(ctx, 500*time.Millisecond) == nil {
		asked := time.Now()
		switch _, err := n.Get(ctx, key, kv.Linearizable()); {
		case errors.Is(err, kv.ErrNotFound):
			if early := time.Until(from); early > 100*time.Millisecond {
				r.t.Errorf("%s is lost %v before its expiry", key, early)
			}
			r.mu.Lock()
			defer r.mu.Unlock()
			r.expired++
			return
		case err == nil && asked.Sub(by) > r.slack:
			r.t.Errorf("got %s %v after its expiry, want it gone", key, asked.Sub(by))
			return
		}
	}
}
