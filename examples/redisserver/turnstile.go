package main

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/hessonite/kv"
	"golang.org/x/sync/semaphore"
)

// turnstile gives an update its turn at a key. An update begins again whenever the key is written
// after its read, so GETSET might never get through beside a stream of INCRs. The turnstile ensures
// progress: what makes an update right is its condition. See also watchedKeys.turn.
type turnstile struct {
	stripes [stripes]*semaphore.Weighted
	// losers counts the updates that have lost a try and go on. SET and MSET take turns only while
	// there are some: a turn would cost them a good part of their time.
	losers atomic.Int32
}

const stripes = 64

// share is how much of a turn a command takes.
type share int64

const (
	withOthers share = 1       // it is one step at the primary
	byItself   share = 1 << 30 // it reads, then writes
)

func (t *turnstile) open() {
	for i := range t.stripes {
		t.stripes[i] = semaphore.NewWeighted(int64(byItself))
	}
}

// pass runs f in its turn. Turns are given in the order of arrival.
func (t *turnstile) pass(ctx context.Context, key []byte, s share, f func() error) error {
	stripe := t.stripes[stripeOf(key)]
	if err := stripe.Acquire(ctx, int64(s)); err != nil {
		return err
	}
	defer stripe.Release(int64(s))
	return f()
}

// passAll is pass for several keys. It takes the stripes in order, so that no two callers wait for
// each other.
func (t *turnstile) passAll(ctx context.Context, keys [][]byte, s share, f func() error) error {
	var needed [stripes]bool
	for _, key := range keys {
		needed[stripeOf(key)] = true
	}
	for i, stripe := range &t.stripes {
		if !needed[i] {
			continue
		}
		if err := stripe.Acquire(ctx, int64(s)); err != nil {
			return err
		}
		defer stripe.Release(int64(s))
	}
	return f()
}

// passUntilWon is passAll for an update. After a lost try, the next one has the keys to itself.
func (t *turnstile) passUntilWon(
	ctx context.Context, keys [][]byte, first share, try func() error,
) error {
	err := t.passAll(ctx, keys, first, try)
	if !lost(err) {
		return err
	}
	t.losers.Add(1)
	defer t.losers.Add(-1)
	for lost(err) {
		err = t.passAll(ctx, keys, byItself, try)
	}
	return err
}

// lost reports whether another writer came first, so that nothing has happened.
func lost(err error) bool {
	return errors.Is(err, kv.ErrConflict) && !errors.Is(err, kv.ErrUnconfirmed)
}

// update runs Update in its turn. That tries again by itself, and is a loser from then on.
func (t *turnstile) update(
	ctx context.Context, n *kv.Node, key []byte, f func(kv.Item, *kv.Batch) error,
	opts []kv.WriteOption,
) error {
	tries := 0
	err := t.pass(ctx, key, byItself, func() error {
		_, err := n.Update(ctx, key, func(old kv.Item, b *kv.Batch) error {
			tries++
			if tries == 2 {
				t.losers.Add(1)
			}
			return f(old, b)
		}, opts...)
		return err
	})
	if tries >= 2 {
		t.losers.Add(-1)
	}
	return err
}

// setKey is Node.Set, in its turn if it needs one.
func (c *client) setKey(key, value []byte, opts []kv.WriteOption) error {
	if c.s.turns.losers.Load() == 0 {
		return c.s.node.Set(c.ctx, key, value, opts...)
	}
	return c.s.turns.pass(c.ctx, key, withOthers, func() error {
		return c.s.node.Set(c.ctx, key, value, opts...)
	})
}

// setKeys writes a batch of Sets, in its turn if it needs one. Only then does it ask for the keys.
func (c *client) setKeys(b *kv.Batch, keys func() [][]byte) error {
	write := func() error {
		_, err := c.s.node.Write(c.ctx, b, c.writes...)
		return err
	}
	if c.s.turns.losers.Load() == 0 {
		return write()
	}
	return c.s.turns.passAll(c.ctx, keys(), withOthers, write)
}

func stripeOf(key []byte) uint32 {
	h := uint32(2166136261)
	for _, b := range key { // FNV-1a
		h = (h ^ uint32(b)) * 16777619
	}
	return h % stripes
}
