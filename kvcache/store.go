package kvcache

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/wait"
)

// What a key holds in the store begins with one of these bytes. Anything else counts as a miss.
const (
	tagValue   = 1 // what Encode returned follows
	tagMissing = 2 // the load returned kv.ErrNotFound
	tagMark    = 3 // somebody loads; random bytes follow, by which it knows its own mark
)

const (
	// evictableLevel is the feature level that kv.Evictable needs.
	evictableLevel = 3
	// unsureTries is how often a mark or a deletion is sent while its outcome stays unknown.
	unsureTries = 3
	// Who waits for another node's load looks again after a pause, which doubles between these two.
	minLook, maxLook = time.Millisecond, 100 * time.Millisecond
)

func (c *Cache[V]) storeKey(key string) []byte { return []byte(c.o.Prefix + key) }

// briefly limits a call to the store: a cache that is slower than its source is of no use.
func (c *Cache[V]) briefly(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, max(c.o.LoadTimeout/10, time.Second))
}

// fetch reads the key until it holds a result, or until it is this flight's turn to load. values
// is the context from which that of the load is derived.
func (c *Cache[V]) fetch(values context.Context, f *flight[V]) result[V] {
	key, unsure := c.storeKey(f.key), 0
	var mine []byte
	for pause := range wait.Pauses(minLook, maxLook) {
		if unsure >= unsureTries {
			break
		}
		asked := c.now()
		it, err := c.lookup(key)
		switch {
		case errors.Is(err, kv.ErrNotFound):
		case errors.Is(err, kv.ErrTooLarge):
			return c.failed(err)
		case err != nil:
			return c.fill(values, f, kv.Version{})
		case mine != nil && bytes.Equal(it.Value, mine):
			return c.fill(values, f, it.Version)
		case len(it.Value) > 0 && it.Value[0] == tagMark && !it.ExpiresAt.IsZero():
			if !c.rest(f, pause) {
				return c.failed(context.Canceled)
			}
			continue
		}
		if r, ok := c.decode(it, asked); ok {
			return r
		}
		if mine == nil {
			mine = append([]byte{tagMark}, rand.Text()...)
		}
		switch mark, err := c.replace(key, it.Version, mine, kv.TTL(c.o.LoadTimeout)); {
		case errors.Is(err, kv.ErrUnconfirmed):
			unsure++
		case !errors.Is(err, kv.ErrConflict):
			return c.fill(values, f, mark)
		}
	}
	return c.fill(values, f, kv.Version{})
}

// lookup is linearizable. Another read may show what a failover drops, and no event would say so.
func (c *Cache[V]) lookup(key []byte) (kv.Item, error) {
	ctx, cancel := c.briefly(c.ctx)
	defer cancel()
	it, err := c.n.Lookup(ctx, key, kv.Linearizable())
	if err != nil || it.ExpiresAt.IsZero() || time.Now().Before(it.ExpiresAt) {
		return it, err
	}
	// Clocks differ, or the primary's disk is too full to delete the entry. A condition tells which.
	var b kv.Batch
	b.Require(key, it.Version)
	if _, err := c.n.Write(ctx, &b); errors.Is(err, kv.ErrFull) {
		return kv.Item{}, err
	}
	return it, nil
}

// decode returns the result in an item that was read after the time asked, if it holds one.
func (c *Cache[V]) decode(it kv.Item, asked time.Duration) (r result[V], ok bool) {
	r.version, r.good = it.Version, asked+c.o.MaxStale
	r.keep = asked + max(0, min(c.o.MaxStale, time.Until(it.ExpiresAt)))
	switch {
	case len(it.Value) == 1 && it.Value[0] == tagMissing:
		r.err = kv.ErrNotFound
		return r, true
	case len(it.Value) > 0 && it.Value[0] == tagValue:
		r.value, r.err = c.o.Decode(it.Value[1:])
		return r, r.err == nil
	}
	return r, false
}

// replace writes a key if it is still at the version old, or still absent if that is zero. Close
// does not cut it short, or a mark could be left that nobody knows of.
func (c *Cache[V]) replace(
	key []byte, old kv.Version, value []byte, opts ...kv.WriteOption,
) (v kv.Version, err error) {
	ctx, cancel := c.briefly(context.Background())
	defer cancel()
	unchanged := kv.IfAbsent()
	if !old.IsZero() {
		unchanged = kv.IfVersion(old)
	}
	opts = append(opts, unchanged, kv.AckInSync(), kv.WriteVersion(&v))
	if err := c.n.Set(ctx, key, value, opts...); err != nil {
		return kv.Version{}, err
	}
	return v, nil
}

// fill loads, and puts the outcome in the place of the mark. Without a mark it stores nothing,
// because it could not tell whether the key was deleted meanwhile.
func (c *Cache[V]) fill(values context.Context, f *flight[V], mark kv.Version) result[V] {
	key, began := c.storeKey(f.key), c.now()
	l := c.load(values, f)
	if l.stored == nil {
		c.unmark(key, mark)
		if errors.Is(l.err, kv.ErrNotFound) { // an answer of the source, which can be outdated
			return result[V]{err: l.err, good: began + c.o.MaxStale}
		}
		return c.failed(l.err)
	}
	r := result[V]{value: l.value, err: l.err, good: began + c.o.MaxStale}
	if mark.IsZero() {
		r.keep = began + min(c.o.MaxStale, l.ttl)
		return r
	}
	opts := []kv.WriteOption{kv.TTL(l.ttl)}
	if c.n.View().Level >= evictableLevel {
		opts = append(opts, kv.Evictable())
	}
	asked := c.now()
	switch v, err := c.replace(key, mark, l.stored, opts...); {
	case err == nil:
		r.version, r.good, r.keep = v, asked+c.o.MaxStale, asked+min(c.o.MaxStale, l.ttl)
	case errors.Is(err, kv.ErrConflict):
		r.good = began
	default:
		c.running.Go(func() { c.unmark(key, mark) }) // the callers have waited long enough
	}
	return r
}

// unmark lets the next one load at once. If it fails, the mark expires.
func (c *Cache[V]) unmark(key []byte, mark kv.Version) {
	if mark.IsZero() {
		return
	}
	ctx, cancel := c.briefly(context.Background())
	defer cancel()
	_ = c.n.Delete(ctx, key, kv.IfVersion(mark))
}

// remove deletes a key on the whole in-sync set, or a failover would bring the old value back.
// Deleting twice costs a load at most.
func (c *Cache[V]) remove(ctx context.Context, key string) (err error) {
	for range unsureTries {
		err = c.n.Delete(ctx, c.storeKey(key), kv.AckInSync())
		if !errors.Is(err, kv.ErrUnconfirmed) || ctx.Err() != nil {
			break
		}
	}
	return err
}

// loaded is the outcome of a load.
type loaded[V any] struct {
	value  V
	err    error
	stored []byte // for the store; nil: the outcome is not kept
	ttl    time.Duration
}

// load calls the flight's loader. It returns in time even if the loader ignores its context.
func (c *Cache[V]) load(values context.Context, f *flight[V]) loaded[V] {
	if c.ctx.Err() != nil {
		return loaded[V]{err: errClosed}
	}
	ctx, cancel := context.WithTimeout(values, c.o.LoadTimeout)
	defer cancel()
	var l loaded[V]
	done := make(chan error, 1)
	c.guard(func() { l = c.encode(f.load(ctx)) }, func(err error) { done <- err })
	select {
	case err := <-done:
		if err != nil {
			return loaded[V]{err: err}
		}
		return l
	case <-ctx.Done():
		return loaded[V]{err: fmt.Errorf("kvcache: a load exceeded LoadTimeout: %w", ctx.Err())}
	case <-c.ctx.Done():
		return loaded[V]{err: errClosed}
	}
}

func (c *Cache[V]) encode(v V, err error) loaded[V] {
	if errors.Is(err, kv.ErrNotFound) && c.o.Missing > 0 {
		return loaded[V]{err: err, stored: []byte{tagMissing}, ttl: c.o.Missing}
	}
	if err != nil {
		return loaded[V]{err: err}
	}
	b, err := c.o.Encode(v)
	if err != nil {
		return loaded[V]{err: fmt.Errorf("kvcache: encode: %w", err)}
	}
	return loaded[V]{value: v, stored: append([]byte{tagValue}, b...), ttl: c.o.TTL}
}
