package kvtable

import (
	"context"
	"sync"
	"time"

	"github.com/hessonite/kv"
)

// This file lets one process at a time check a table. If a lease is lost, two do no harm.

const (
	checkerLease = 10 * time.Second // after which another process takes over from a dead checker
	// lastWords is how long a process that is ending tries to store what it has done.
	lastWords = time.Second
)

func takeLease(ctx context.Context, n *kv.Node, key, value []byte) bool {
	return n.Set(ctx, key, value, kv.IfAbsent(), kv.TTL(checkerLease)) == nil
}

// withLease calls f, unless somebody else holds the lease.
func withLease(ctx context.Context, n *kv.Node, key []byte, value func() []byte, f func()) {
	if takeLease(ctx, n, key, value()) {
		keepLease(ctx, n, key, value, f)
	}
}

// keepLease renews a lease while f runs, and then gives it up.
func keepLease(ctx context.Context, n *kv.Node, key []byte, value func() []byte, f func()) {
	stop := repeat(ctx, func(ctx context.Context) {
		_ = n.Set(ctx, key, value(), kv.TTL(checkerLease)) // the next one may succeed
	})
	f()
	stop()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastWords)
	defer cancel()
	_ = n.Delete(ctx, key) // it expires otherwise
}

// repeat calls f several times in each lease, until stop is called.
func repeat(ctx context.Context, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var repeating sync.WaitGroup
	repeating.Go(func() {
		for sleep(ctx, checkerLease/4) {
			f(ctx)
		}
	})
	return func() {
		cancel()
		repeating.Wait()
	}
}
