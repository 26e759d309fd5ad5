package config

import (
	"context"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock/sched"
)

// Timeouts are set for quiet processes. While this process or a peer is starved, they stretch. So
// a node blames no peer for its own delay, and does not take a slow one for dead.

// Delays returns the scheduling delays that the coordinator knows of.
func (c *Config) Delays() cluster.Delays { return cluster.DelaysOf(c.Coordinator) }

// Starved reports whether this process has a scheduling delay.
func (c *Config) Starved() bool { return c.Delays().Own > 0 }

// Stretch returns a timeout for something that may involve any host.
func (c *Config) Stretch(d time.Duration) time.Duration {
	return sched.Stretch(d, c.Delays().Max())
}

// StretchFor returns a timeout for an exchange with one node.
func (c *Config) StretchFor(id cluster.NodeID, d time.Duration) time.Duration {
	return sched.Stretch(d, c.Delays().With(id))
}

// WithTimeout is context.WithTimeout with a stretched timeout.
func (c *Config) WithTimeout(
	ctx context.Context, d time.Duration,
) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, c.Stretch(d))
}

// WhileSlow is WithTimeout that also allows for a load that begins during the wait. The context has
// no Deadline of its own.
func (c *Config) WhileSlow(
	ctx context.Context, d time.Duration,
) (context.Context, context.CancelFunc) {
	return sched.WithTimeout(ctx, d, func() time.Duration { return c.Delays().Max() })
}
