//go:build heavy

package kvctl

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
)

func TestTheRecordsOfSchedules(t *testing.T) {
	testkit.Slow(t)
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		n, q := c.Node(0), kvqueue.New[string]("bills", kvqueue.Options{})
		d.kvctl("jobs schedules typo", 4, "there is no queue typo")
		d.must(q.Repeat(d.Context(), n, "usage", kvqueue.Schedule{Every: time.Minute}, ""))
		d.must(n.Transact(d.Context(), func(tx *kv.Tx) error {
			return q.RepeatTx(tx, "rent", kvqueue.Schedule{Cron: "@yearly"}, "", kvqueue.Lane("acme"))
		}))
		d.kvctl("jobs pause bills", 0)
		n.Go(func(ctx context.Context) {
			_ = q.Work(ctx, n, 1, func(_ context.Context, j *kvqueue.Job[string]) error {
				if j.Period.Minute() < 4 {
					return nil
				}
				return kvqueue.Permanent(errors.New("no"))
			})
		})
		synctest.Sleep(190 * time.Second)
		d.kvctl("jobs resume bills", 0)
		synctest.Sleep(time.Minute)
		d.kvctl("jobs schedules", 0, "bills usage - every 1m0s", "bills rent acme @yearly in UTC",
			"next 2000-01-01T00:05:00.000Z", "last run 2000-01-01T00:04:00.000Z: dead", "last dead",
			"skipped 2000-01-01T00:02:00.000Z to 2000-01-01T00:03:00.000Z: the queue was paused")
		out := d.kvctl("jobs schedules -lane acme bills", 0, "rent")
		if strings.Contains(out, "usage") {
			t.Errorf("got a schedule outside the lane: %s", out)
		}
	})
}
