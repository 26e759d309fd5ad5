package kvhttprate

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/internal/adapt"
)

// Counter implements httprate.LimitCounter, for one limiter. After Config, its methods are safe for
// concurrent use.
type Counter struct {
	node    *kv.Node
	gate    *adapt.Gate
	prefix  string
	limit   int
	length  time.Duration // of a window
	refused *refused
}

// New returns a counter. All counters of a cluster that have the same name and length of window
// share their counts.
func New(n *kv.Node, name string) *Counter {
	return &Counter{node: n, gate: adapt.NewGate(n), prefix: adapt.Prefix("httprate", name),
		refused: new(refused)}
}

// Config sets the limit and the length of a window. httprate calls it when it makes the limiter.
func (c *Counter) Config(limit int, windowLength time.Duration) {
	c.limit, c.length = limit, windowLength
}

// key gives each client a tag, so that one request reads both of its windows.
func (c *Counter) key(client string, window time.Time) []byte {
	return fmt.Appendf(nil, "%s{%s}/%d/%d",
		c.prefix, adapt.Digest(client), c.length, window.UnixNano())
}

// Increment counts one request.
func (c *Counter) Increment(key string, window time.Time) error {
	return c.IncrementBy(key, window, 1)
}

// IncrementBy adds to the count of a client in the window that begins at that time. If that has
// ended, a positive amount goes to the present one: httprate chooses the window before a request
// waits for its turn, and would never read a count that is older.
func (c *Counter) IncrementBy(key string, window time.Time, amount int) error {
	if c.length <= 0 {
		return fmt.Errorf("%w: a rate limit's window of %v", kv.ErrInvalid, c.length)
	}
	if late := time.Since(window); late > 0 && amount > 0 {
		window = window.Add(late.Truncate(c.length))
	}
	stored := c.key(key, window)
	defer c.refused.forget(stored)
	// Node.Add would leave a receipt for each request, and nobody needs the sum. A count is read
	// for two windows. The third is for hosts whose clocks are behind.
	var b kv.Batch
	b.Add(stored, int64(amount), kv.TTL(3*c.length))
	return c.gate.Write(context.Background(), stored, func(ctx context.Context) error {
		_, err := c.node.Write(ctx, &b)
		return err
	})
}

// Get returns the counts of a client in two windows. Those of a client that is at its limit may
// lack what other hosts have added in the last quarter of a second.
func (c *Counter) Get(key string, current, previous time.Time) (int, int, error) {
	stored := c.key(key, current)
	if counts, ok := c.refused.get(stored); ok && c.atLimit(counts, current) {
		return counts[0], counts[1], nil
	}
	var items []kv.Item
	err := c.gate.Read(context.Background(), stored, func(ctx context.Context) (err error) {
		items, err = c.node.GetMany(ctx, [][]byte{stored, c.key(key, previous)})
		return err
	})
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
	if c.atLimit(counts, current) {
		c.refused.put(stored, counts)
	}
	return counts[0], counts[1], nil
}

// atLimit reports whether httprate would refuse a request now. It weighs the previous window by the
// part of the current one that is left.
func (c *Counter) atLimit(counts [2]int, current time.Time) bool {
	left := max(0, 1-float64(time.Since(current))/float64(c.length))
	return math.Round(float64(counts[0])+float64(counts[1])*left) >= float64(c.limit)
}
