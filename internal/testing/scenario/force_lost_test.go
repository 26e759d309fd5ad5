//go:build heavy

package scenario

import (
	"context"
	"sync"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
)

// beforeBegin is a coordinator that calls a function before it passes a Begin on.
type beforeBegin struct {
	wholeCoordinator
	do func()
}

func (b beforeBegin) Propose(ctx context.Context, c cluster.Command) (cluster.View, error) {
	if _, ok := c.(cluster.Begin); ok {
		b.do()
	}
	return b.wholeCoordinator.Propose(ctx, c)
}

// The replica is in sync when Failover is called, and misses a write before the failover begins.
func TestForceReportsALossThatCameMeanwhile(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		var c *kvtest.Cluster
		missAWrite := sync.OnceFunc(func() {
			c.Network.Isolate("n2")
			tc.Must(t, c.Node(0).Set(t.Context(), []byte("k"), nil))
		})
		c = kvtest.NewGroup(t, 2, kvtest.WithOptions(func(i int, o *kv.Options) {
			if i == 1 {
				o.Coordinator = beforeBegin{o.Coordinator.(wholeCoordinator), missAWrite}
			}
		}))
		r, err := c.Node(1).Failover(tc.Within(t, time.Minute), kv.FailoverOptions{Force: true})
		if err != nil || !r.Lost {
			t.Errorf("%+v, %v; want success, with Lost set", r, err)
		}
	})
}
