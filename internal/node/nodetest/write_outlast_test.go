//go:build heavy

package nodetest

import (
	"errors"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

const outlastPatience = 20 * time.Second

// fencedWrite sends a write through a node. The primary n1 loses its lease while the write waits
// for n3, which is cut off. fencedWrite returns the outcome of the write after then has run.
func fencedWrite(t *testing.T, through, minInSync int, then func(*kvtest.Cluster)) error {
	c := kvtest.NewGroup(t, 3, kvtest.WithCoordinator(cluster.WithAutoFailover(false)),
		kvtest.WithOptions(func(_ int, o *kv.Options) {
			tc.Hooks(o).Hosted = true
			o.Patience, o.MinInSync = outlastPatience, minInSync
		}))
	c.CutCoordinator(0, true)
	c.Network.Partition("n1", "n3")
	n, ctx, done := c.Node(through), tc.Within(t, time.Hour), make(chan error, 1)
	go func() { done <- n.Set(ctx, []byte("k"), []byte("v")) }()
	c.WaitState(0, replica.Fenced)
	fenced := time.Now()
	then(c)
	err := <-done
	limit := outlastPatience
	if through != 0 {
		limit += time.Second // the primary keeps the last try for a lease
	}
	if took := time.Since(fenced); took > limit {
		t.Errorf("the write has waited for %v", took)
	}
	if g, _ := c.Coordinator.View().GroupOf("n1"); err == nil && len(g.InSync()) != 2 {
		t.Errorf("acknowledged while %v are in sync, and n3 lacks the write", g.InSync())
	}
	return err
}

func TestHostedWriteOutlastsAFence(t *testing.T) {
	renew := func(c *kvtest.Cluster) { c.CutCoordinator(0, false) }
	replace := func(c *kvtest.Cluster) {
		c.Network.Partition("n2", "n3")
		c.CutCoordinator(1, true)
		ctx, cancel := c.Context()
		defer cancel()
		if _, err := c.Node(2).Failover(ctx, kv.FailoverOptions{}); err != nil {
			t.Error(err)
		}
		renew(c)
	}
	for _, test := range []struct {
		name      string
		minInSync int
		then      func(*kvtest.Cluster)
		want      error
	}{
		{"the lease comes back", 2, renew, nil},
		{"too few copies are left", 3, renew, kv.ErrUnconfirmed},
		{"the lease stays away", 2, func(*kvtest.Cluster) {}, kv.ErrUnconfirmed},
		{"the primary ends", 2, func(c *kvtest.Cluster) { c.Kill(0) }, kv.ErrUnconfirmed},
		{"a failover drops the write", 2, replace, kv.ErrUnconfirmed},
	} {
		for through, way := range []string{"local", "forwarded"} {
			t.Run(test.name+"/"+way, func(t *testing.T) {
				tc.Bubble(t, func(t *testing.T) {
					err := fencedWrite(t, through, test.minInSync, test.then)
					if !errors.Is(err, test.want) {
						t.Errorf("got %v, want %v", err, test.want)
					}
				})
			})
		}
	}
}
