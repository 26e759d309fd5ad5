//go:build heavy

package scenario

import (
	"context"
	"errors"
	"flag"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

var countTo = flag.Int64("count-to", testkit.BySize[int64](1000, 1000, 3000),
	"how far TestCountThroughFailovers counts")

// counting is a group in which writers count, on nodes that are not the primary.
type counting struct {
	replicas           atomic.Pointer[[]*kv.Node]
	begun              atomic.Int64 // calls that run or have returned nil
	acked, unconfirmed atomic.Int64
	turn               atomic.Int64
}

func (c *counting) node() *kv.Node {
	nodes := *c.replicas.Load()
	return nodes[int(c.turn.Add(1))%len(nodes)]
}

func (c *counting) add(ctx context.Context) error {
	_, err := c.node().Add(ctx, []byte("k"), 1)
	return err
}

func (c *counting) update(ctx context.Context) error {
	_, err := c.node().Update(ctx, []byte("k"), func(old kv.Item, b *kv.Batch) error {
		n, _ := strconv.ParseInt(string(old.Value), 10, 64)
		b.Set(old.Key, strconv.AppendInt(nil, n+1, 10))
		return nil
	})
	return err
}

// once gives up long before a failover is over, and goes on at another node.
func (c *counting) once(ctx context.Context) error {
	for id := kv.NewRequestID(); ; {
		try, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
		_, err := c.node().Add(try, []byte("k"), 1, kv.Once(id))
		if cancel(); !errors.Is(err, kv.ErrUnconfirmed) || ctx.Err() != nil {
			return err
		}
	}
}

// write counts until the goal is reached.
func (c *counting) write(t *testing.T, count func(*counting, context.Context) error, goal int64) {
	for c.begun.Add(1) <= goal {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		err := count(c, ctx)
		if cancel(); err == nil {
			c.acked.Add(1)
		} else if errors.Is(err, kv.ErrUnconfirmed) {
			c.unconfirmed.Add(1)
		} else {
			t.Error(err)
		}
	}
	c.begun.Add(-1)
}

// 64 writers count while 20 primaries are killed. A call that outlasts the failover learns its
// outcome, so the count is exact.
func TestCountThroughFailovers(t *testing.T) {
	testkit.Slow(t)
	for name, count := range map[string]func(*counting, context.Context) error{
		"Add": (*counting).add, "Update": (*counting).update, "Once": (*counting).once,
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) { countThroughFailovers(t, count) })
		})
	}
}

func countThroughFailovers(t *testing.T, count func(*counting, context.Context) error) {
	const writers, kills, latency = 64, 20, 100 * time.Microsecond
	network := transport.NewNetwork(transport.WithLatency(latency))
	g := testcluster.NewGroup(t, 3, kvtest.WithNetwork(network))
	var c counting
	for round := range int64(kills) {
		p, goal := g.Primary(), *countTo*(round+1)/kills
		c.replicas.Store(&[]*kv.Node{g.Node((p + 1) % 3), g.Node((p + 2) % 3)})
		var wg sync.WaitGroup
		for range writers {
			wg.Go(func() { c.write(t, count, goal) })
		}
		for c.begun.Load() < goal-writers {
			time.Sleep(latency)
		}
		time.Sleep(time.Duration(round%8) * latency / 2) // the kill meets each step of a write
		g.Kill(p)
		wg.Wait()
		g.Restart(p)
	}
	if acked := c.acked.Load(); acked != *countTo {
		t.Errorf("%d calls returned nil, %d ErrUnconfirmed", acked, c.unconfirmed.Load())
	}
	wantCount(t, g.Node(0), int(*countTo))
}
