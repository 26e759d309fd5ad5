//go:build heavy

package nodetest

import (
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
)

// A failover may wait for seconds, until the old lease is over. If a replica's backoff grew
// meanwhile, the new primary's first write would wait for that replica about as long again.
func TestReplicaFollowsAtOnceAfterALongFailover(t *testing.T) {
	for _, lease := range []time.Duration{2 * time.Second, 3 * time.Second, 4 * time.Second} {
		kvtest.Bubble(t, func(t *testing.T) {
			c := kvtest.NewGroup(t, 3, kvtest.WithCoordinator(cluster.WithLease(lease)))
			c.Kill(0)
			_, err := c.Node(1).Failover(tc.Within(t, time.Minute), kv.FailoverOptions{})
			tc.Must(t, err)
			promoted := time.Now()
			tc.Must(t, c.Node(1).Set(tc.Within(t, time.Minute), []byte("k"), nil))
			if took := time.Since(promoted); took > 200*time.Millisecond {
				t.Errorf("with a lease of %v, the first write took %v", lease, took)
			}
		})
	}
}
