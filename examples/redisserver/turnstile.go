package main

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// turnstile gives an update its turn at a key. An update begins again whenever the key is written
// after its read, so GETSET might never get through beside a stream of INCRs. The turnstile ensures
// progress: what makes an update right is its condition. See also watchedKeys.turn.
type turnstile struct{ stripes [stripes]*semaphore.Weighted }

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

func stripeOf(key []byte) uint32 {
	h := uint32(2166136261)
	for _, b := range key { // FNV-1a
		h = (h ^ uint32(b)) * 16777619
	}
	return h % stripes
}
