//go:build heavy

package scenario

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// justFailedOver returns a group of four whose new primary has not been reached by all replicas
// yet. The link of each replica is slower than that of the one before.
func justFailedOver(t *testing.T) (c *kvtest.Cluster, primary int) {
	c = kvtest.NewGroup(t, 4)
	for i := range c.Len() {
		for j := range i {
			a, b := cluster.NodeID(kvtest.ID(i)), cluster.NodeID(kvtest.ID(j))
			c.Network.Delay(a, b, time.Duration(i*i)*time.Millisecond)
		}
	}
	c.Kill(0)
	return c, c.Primary()
}

// The writes begin after the failover, and no further node dies. So none of them may fail.
func TestHandOverJustAfterAFailover(t *testing.T) {
	for _, how := range []string{"HandOver", "Shutdown"} {
		for wait := 1; wait <= 32; wait *= testkit.BySize(4, 2, 2) {
			t.Run(fmt.Sprint(how, "/", wait, "ms"), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					c, p := justFailedOver(t)
					ctx, via := within(t, time.Minute), c.Node(1+p%3)
					var writer sync.WaitGroup
					var stop atomic.Bool
					defer writer.Wait()
					defer stop.Store(true)
					writer.Go(func() {
						for ; !stop.Load(); time.Sleep(5 * time.Millisecond) {
							if err := via.Set(ctx, []byte("k"), nil); err != nil {
								t.Error(err)
							}
						}
					})
					time.Sleep(time.Duration(wait) * time.Millisecond)
					if how == "Shutdown" {
						must(t, c.Node(p).Shutdown(ctx))
					}
					for how == "HandOver" && c.Node(p).HandOver(ctx, "") != nil {
						must(t, ctx.Err())
						time.Sleep(time.Millisecond)
					}
					g, _ := c.Coordinator.View().Owner(0)
					if string(g.Primary.Node) == kvtest.ID(p) {
						t.Errorf("nobody has taken over: %v", g)
					}
				})
			})
		}
	}
}
