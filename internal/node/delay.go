package node

import (
	"context"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/sched"
)

// Time-outs are set for quiet processes. While this process or a peer is starved, they stretch. So
// a node blames no peer for its own delay, and does not take a slow one for dead.

// delays returns the scheduling delays that the coordinator knows of.
func (c *Config) delays() cluster.Delays { return cluster.DelaysOf(c.Coordinator) }

// starved reports whether this process has a scheduling delay.
func (c *Config) starved() bool { return c.delays().Own > 0 }

// stretch returns a time-out for something that may involve any host.
func (c *Config) stretch(d time.Duration) time.Duration {
	return sched.Stretch(d, c.delays().Max())
}

// stretchFor returns a time-out for an exchange with one node.
func (c *Config) stretchFor(id cluster.NodeID, d time.Duration) time.Duration {
	return sched.Stretch(d, c.delays().With(id))
}

// withTimeout is context.WithTimeout with a stretched time-out.
func (c *Config) withTimeout(
	ctx context.Context, d time.Duration,
) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, c.stretch(d))
}

// whileSlow is withTimeout that also allows for a load that begins during the wait. The context has
// no Deadline of its own.
func (c *Config) whileSlow(
	ctx context.Context, d time.Duration,
) (context.Context, context.CancelFunc) {
	return sched.WithTimeout(ctx, d, func() time.Duration { return c.delays().Max() })
}
