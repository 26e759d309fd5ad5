// Package failover tests a recipe with a primary that is killed at each step of it in turn.
package failover

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// hop is how long a message takes. A write through a replica takes four hops.
const hop = time.Millisecond

// Group has three nodes. Node 0 is the primary. With kvtest.Split there are other groups beside it.
type Group struct {
	*kvtest.Cluster
	A, B  *kv.Node // the nodes that survive
	delay time.Duration
}

// Test runs test once for each of so many hops, in virtual time. Each run kills the primary one hop
// later. So some runs lose a request, and others lose the answer to a write that has happened.
func Test(
	t *testing.T, hops int, test func(ctx context.Context, t *testing.T, g *Group),
	opts ...kvtest.Option,
) {
	for i := range hops {
		delay := time.Duration(i)*hop + hop/2
		t.Run(delay.String(), func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) {
				network := transport.NewNetwork(transport.WithLatency(hop))
				c := kvtest.NewGroup(t, 3, append(opts, kvtest.WithNetwork(network))...)
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
				defer cancel()
				for i := range c.Len() { // connect now, so that no hop is spent on that
					Check(t, c.Node(i).Delete(ctx, []byte("nothing")))
				}
				test(ctx, t, &Group{Cluster: c, A: c.Node(1), B: c.Node(2), delay: delay})
			})
		})
	}
}

// KillDuring starts the functions, kills the primary, and waits for them.
func (g *Group) KillDuring(work ...func()) {
	var running sync.WaitGroup
	for _, f := range work {
		running.Go(f)
	}
	time.Sleep(g.delay)
	g.Kill(0)
	running.Wait()
}

// Check fails the test if there is an error. Any goroutine may call it.
func Check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Error(err)
	}
}
