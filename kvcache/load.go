package kvcache

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv"
)

// loaded is what the store is to keep of a load.
type loaded struct {
	encoded []byte
	missing bool
	ttl     time.Duration // 0: nothing is kept
}

// load calls the flight's loader. It returns in time even if the loader ignores its context.
func (c *Cache[V]) load(f *flight[V]) (result[V], loaded) {
	if c.ctx.Err() != nil {
		return c.failed(errClosed), loaded{}
	}
	ctx, cancel := context.WithTimeout(f.values, c.o.LoadTimeout)
	defer cancel()
	var r result[V]
	var l loaded
	done := make(chan error, 1)
	c.guard(func() { r, l = c.callLoader(ctx, f) }, func(err error) { done <- err })
	var err error
	select {
	case err = <-done:
		if err == nil {
			return r, l
		}
	case <-ctx.Done():
		err = fmt.Errorf("kvcache: a load exceeded LoadTimeout: %w", ctx.Err())
	case <-c.ctx.Done():
		err = errClosed
	}
	return c.failed(err), loaded{}
}

func (c *Cache[V]) callLoader(ctx context.Context, f *flight[V]) (result[V], loaded) {
	good := c.now() + c.o.MaxStale
	v, err := f.load(ctx)
	if errors.Is(err, kv.ErrNotFound) { // an answer of the source, which can be outdated
		return result[V]{err: err, good: good}, loaded{missing: true, ttl: c.o.Missing}
	}
	if err != nil {
		return c.failed(err), loaded{}
	}
	b, err := c.codec.encode(v)
	if err != nil {
		return c.failed(fmt.Errorf("kvcache: encode: %w", err)), loaded{}
	}
	return result[V]{value: v, good: good}, loaded{encoded: b, ttl: c.o.TTL}
}
