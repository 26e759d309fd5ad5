//go:build heavy

package overload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/kvtest"
)

// The link to one replica carries a fifth of what is written. The replica is sidelined, falls out
// of the log, restarts and syncs. The report asks to act until the link is repaired.
func TestAlarmOfALaggingReplicaLastsUntilItIsCloser(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3, kvtest.WithOptions(func(_ int, o *kv.Options) {
			o.LogBytes, o.JournalBytes = 4<<20, 8<<20
		}))
		c.Settle()
		p := c.Primary(hot)
		n, slow, value := c.Node(p), (p+1)%3, noise(20_000)
		setRate := func(rate int64) {
			c.Network.Rate(cluster.NodeID(kvtest.ID(p)), cluster.NodeID(kvtest.ID(slow)), rate)
		}
		setRate(200_000)
		var writers sync.WaitGroup
		writers.Go(func() {
			offerEvenly(t, 50, 1, 40*time.Second, time.Second, func(ctx context.Context) error {
				return n.Set(ctx, fmt.Append(nil, rand.Int()), value)
			})
		})
		defer writers.Wait()
		look := func() kvhttp.ClusterReport {
			time.Sleep(time.Second / 2)
			r, err := kvhttp.Survey(t.Context(), n)
			must(t, err)
			return r
		}
		for end := time.Now().Add(15 * time.Second); look().Verdict != report.VerdictAct; {
			if time.Now().After(end) {
				t.Fatal("the report does not ask to act")
			}
		}
		lasts := func(when string, d time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); {
				if r := look(); r.Verdict != report.VerdictAct {
					t.Errorf("%s, the report says: %s", when, r.Text)
					return
				}
			}
		}
		lasts("while it falls out of the log", 15*time.Second)
		c.Kill(slow)
		lasts("while it is down", 3*time.Second)
		c.Start(slow)
		lasts("after its restart", 8*time.Second)
		setRate(0)
		for end := time.Now().Add(20 * time.Second); look().Verdict == report.VerdictAct; {
			if time.Now().After(end) {
				t.Fatalf("after the repair, the report says: %s", look().Text)
			}
		}
	})
}
