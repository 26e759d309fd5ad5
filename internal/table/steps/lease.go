package steps

import (
	"context"
	"sync"
	"time"

	"github.com/hessonite/kv"
)

// This file lets one process at a time check a table. If a lease is lost, two do no harm.

const (
	LeaseTime = 10 * time.Second // after which another process takes over from a dead checker
	// ShutdownTimeout is how long a process that is ending tries to store what it has done.
	ShutdownTimeout = time.Second
)

// TakeLease reports whether it has got a lease that nobody held.
func TakeLease(ctx context.Context, n *kv.Node, key, value []byte) bool {
	return n.Set(ctx, key, value, kv.IfAbsent(), kv.TTL(LeaseTime)) == nil
}

// WithLease calls f, unless somebody else holds the lease.
func WithLease(ctx context.Context, n *kv.Node, key []byte, value func() []byte, f func()) {
	if TakeLease(ctx, n, key, value()) {
		KeepLease(ctx, n, key, value, f)
	}
}

// KeepLease renews a lease while f runs, and then gives it up.
func KeepLease(ctx context.Context, n *kv.Node, key []byte, value func() []byte, f func()) {
	stop := Repeat(ctx, func(ctx context.Context) {
		_ = n.Set(ctx, key, value(), kv.TTL(LeaseTime)) // the next one may succeed
	})
	f()
	stop()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), ShutdownTimeout)
	defer cancel()
	_ = n.Delete(ctx, key) // it expires otherwise
}

// Repeat calls f several times in each lease, until stop is called.
func Repeat(ctx context.Context, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var repeating sync.WaitGroup
	repeating.Go(func() {
		for Sleep(ctx, LeaseTime/4) {
			f(ctx)
		}
	})
	return func() {
		cancel()
		repeating.Wait()
	}
}
