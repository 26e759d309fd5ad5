package kvhttprate

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/internal/adapt"
)

// Counter implements httprate.LimitCounter, for one limiter. After Config, its methods are safe for
// concurrent use.
type Counter struct {
	node   *kv.Node
	prefix string
	length time.Duration // of a window
}

// New returns a counter. All counters of a cluster that have the same name and length of window
// share their counts.
func New(n *kv.Node, name string) *Counter {
	return &Counter{node: n, prefix: adapt.Prefix("httprate", name)}
}

// Config sets the length of a window. httprate calls it when it makes the limiter.
func (c *Counter) Config(_ int, windowLength time.Duration) { c.length = windowLength }

// key gives each client a tag, so that one request reads both of its windows.
func (c *Counter) key(client string, window time.Time) []byte {
	return fmt.Appendf(nil, "%s{%s}/%d/%d",
		c.prefix, adapt.Digest(client), c.length, window.UnixNano())
}

// Increment counts one request.
func (c *Counter) Increment(key string, window time.Time) error {
	return c.IncrementBy(key, window, 1)
}

// IncrementBy adds to the count of a client in the window that begins at that time.
func (c *Counter) IncrementBy(key string, window time.Time, amount int) error {
	if c.length <= 0 {
		return fmt.Errorf("%w: a rate limit's window of %v", kv.ErrInvalid, c.length)
	}
	ctx, cancel := adapt.Bound(context.Background())
	defer cancel()
	// Node.Add would leave a receipt for each request, and nobody needs the sum. A count is read
	// for two windows. The third is for hosts whose clocks are behind.
	var b kv.Batch
	b.Add(c.key(key, window), int64(amount), kv.TTL(3*c.length))
	_, err := c.node.Write(ctx, &b)
	return err
}

// Get returns the counts of a client in two windows.
func (c *Counter) Get(key string, current, previous time.Time) (int, int, error) {
	ctx, cancel := adapt.Bound(context.Background())
	defer cancel()
	items, err := c.node.GetMany(ctx, [][]byte{c.key(key, current), c.key(key, previous)})
	if err != nil {
		return 0, 0, err
	}
	var counts [2]int
	for i, it := range items {
		if !it.Exists() {
			continue
		}
		if counts[i], err = strconv.Atoi(string(it.Value)); err != nil {
			return 0, 0, fmt.Errorf("%w: %s", kv.ErrNotInteger, it.Key)
		}
	}
	return counts[0], counts[1], nil
}
