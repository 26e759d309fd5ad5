package main

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// turnstile gives an update its turn at a key. An update begins again whenever the key is written
// after its read, so GETSET might never get through beside a stream of INCRs. The turnstile only
// ensures progress: what makes an update right is its condition.
type turnstile struct{ stripes [64]*semaphore.Weighted }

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
	h := uint32(2166136261)
	for _, b := range key { // FNV-1a
		h = (h ^ uint32(b)) * 16777619
	}
	stripe := t.stripes[h%uint32(len(t.stripes))]
	if err := stripe.Acquire(ctx, int64(s)); err != nil {
		return err
	}
	defer stripe.Release(int64(s))
	return f()
}
