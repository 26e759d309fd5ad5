//go:build heavy

package scenario

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// losesProposals is a coordinator that grants leases, and loses every proposal while lost is set.
type losesProposals struct {
	cluster.Coordinator
	cluster.Keeper
	lost *atomic.Bool
}

func (l losesProposals) Propose(ctx context.Context, c cluster.Command) (cluster.View, error) {
	if l.lost.Load() {
		return cluster.View{}, context.DeadlineExceeded
	}
	return l.Coordinator.Propose(ctx, c)
}

// The proposal to add a replica to the in-sync set is lost. The replica lags for a moment, and the
// proposal to remove it is lost too. When it has caught up again on the same link, it enters the
// set, although the primary has never stopped waiting for it.
func TestReplicaThatLaggedWhileItsEntryWasLost(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var lost atomic.Bool
		c := kvtest.NewCluster(t, 2, kvtest.WithOptions(func(i int, o *kv.Options) {
			o.LagTimeout, o.LinkTimeout = time.Second, time.Minute
			if i == 0 {
				o.Coordinator = losesProposals{o.Coordinator, o.Coordinator.(cluster.Keeper), &lost}
			}
		}))
		ctx := within(t, time.Minute)
		must(t, c.Node(0).Join(ctx, "g"))
		lost.Store(true)
		must(t, c.Node(1).Replicate(ctx, "n1", kv.Async()))
		c.WaitState(1, replica.Following)
		time.Sleep(time.Second)

		c.Network.Hang("n1", "n2")
		must(t, c.Node(0).Set(ctx, []byte("k"), []byte("v"), kv.AckLocal()))
		time.Sleep(2 * time.Second)
		c.Network.Heal()
		time.Sleep(time.Second)

		lost.Store(false)
		time.Sleep(5 * time.Second)
		if !counts(c, 1) {
			t.Errorf("n2 has everything, and is not in sync: %v", c.Coordinator.View())
		}
	})
}
