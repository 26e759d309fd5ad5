package main

import (
	"context"
	"time"

	"github.com/hessonite/kv"
)

// Limiter allows each client Limit requests in a Window, which begins with the first of them.
type Limiter struct {
	Node   *kv.Node
	Limit  int64
	Window time.Duration
}

// Allow counts a request, and reports whether it is within the limit.
func (l Limiter) Allow(ctx context.Context, client string) (bool, error) {
	// The TTL applies only when Add makes the key, so later requests do not prolong the window.
	count, err := l.Node.Add(ctx, []byte("rate/"+client), 1, kv.TTL(l.Window))
	return err == nil && count <= l.Limit, err
}
