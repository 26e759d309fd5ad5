package kvcache

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
)

// ErrPanicked is the error of a Get whose load, Encode or Decode has panicked or ended its
// goroutine. The text has the panic's value and the stack.
var ErrPanicked = errors.New("kvcache: a callback did not return")

var errClosed = fmt.Errorf("kvcache: the cache was closed: %w", kv.ErrClosed)

// Cache holds values of type V under one prefix. It is safe for concurrent use.
type Cache[V any] struct {
	n     *kv.Node
	o     Options[V]
	codec codec[V]
	now   func() time.Duration // goes on in a suspend, so near entries age then too

	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu      sync.RWMutex
	near    near[V]
	flights map[string]*flight[V] // those that a Get may join
	outages map[outage]bool
}

// New returns a cache on a node. It does not wait for the store. Options that make no sense are
// kv.ErrInvalid. Close the cache before the node.
func New[V any](n *kv.Node, o Options[V]) (*Cache[V], error) {
	if n == nil {
		return nil, invalid("the node is nil")
	}
	if err := o.complete(); err != nil {
		return nil, err
	}
	c := &Cache[V]{n: n, o: o, codec: newCodec(o), now: clock.Recent(clock.New()),
		flights: map[string]*flight[V]{}, outages: map[outage]bool{}}
	c.near.limit, c.near.byKey = o.Near, map[string]*nearEntry[V]{}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	if o.Near > 0 {
		c.running.Go(c.listen)
	}
	return c, nil
}

// Get returns what is cached under key, or calls load: once for all who ask at that time, on all
// nodes. All callers in this process share the value, so do not change what it points to.
//
// load runs in a goroutine of its own. Its context has the values of the first caller's, but ends
// only after LoadTimeout or with Close. Its error goes to those who wait in this process, and is
// not kept, except for kv.ErrNotFound (see Options.Missing). A panic becomes ErrPanicked.
//
// Get waits for one load of another node, and no longer than LoadTimeout. If that load stores
// nothing, this node loads too.
//
// If the store refuses or does not answer, each node loads for itself. The store gets a tenth of
// LoadTimeout, and at least a second. A read gets at most half of the time that ctx has left, but
// 100 ms in any case. After one such wait, no Get waits for that group until it answers again.
func (c *Cache[V]) Get(
	ctx context.Context, key string, load func(context.Context) (V, error),
) (V, error) {
	var none V
	if load == nil {
		return none, invalid("load is nil")
	}
	for began := c.now(); ; {
		c.mu.RLock()
		r := c.near.get(key, began)
		c.mu.RUnlock()
		if r != nil {
			return r.value, r.err
		}
		r, err := c.await(ctx, key, load)
		if err != nil {
			return none, err
		}
		// A flight that was under way may bring what another node has deleted since. The next one
		// begins after this call, so its result will do.
		if began <= r.good {
			return r.value, r.err
		}
	}
}

// deletesAtOnce is how many keys of one Delete are under way at a time. They may be of different
// groups, so a batch would not do.
const deletesAtOnce = 32

// Delete removes keys. Call it after their source was changed. If it returns nil, no later Get of
// this Cache returns what was loaded before. Other nodes follow when they hear of it, at most
// MaxStale later. After an error some of the keys may be left: call it again.
func (c *Cache[V]) Delete(ctx context.Context, keys ...string) error {
	if c.ctx.Err() != nil {
		return errClosed
	}
	// Afterwards, because until then a Get can still read the old value from the store.
	defer c.forget(keys)
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(deletesAtOnce)
	for _, key := range keys {
		all.Go(func() error {
			if err := c.remove(ctx, key); err != nil {
				return fmt.Errorf("kvcache: delete %.100q: %w", key, err)
			}
			return nil
		})
	}
	return all.Wait()
}

func (c *Cache[V]) forget(keys []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, key := range keys {
		c.near.drop(key)
		delete(c.flights, key)
	}
}

// Close cancels the running loads and waits for them, so a load must not call it. Get and Delete
// return kv.ErrClosed from then on. The node stays open, and the entries stay in the store. Close
// is idempotent.
func (c *Cache[V]) Close() error {
	c.mu.Lock()
	c.cancel()
	c.near.clear()
	clear(c.flights)
	c.mu.Unlock()
	c.running.Wait()
	return nil
}
