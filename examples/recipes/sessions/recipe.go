package main

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/hessonite/kv"
)

// Sessions keeps data for each token, until it was not used for Idle.
type Sessions struct {
	Node *kv.Node
	Idle time.Duration
}

func key(token string) []byte { return []byte("session/" + token) }

// Begin makes a session. Once lets the call repeat the write in a failover.
func (s Sessions) Begin(ctx context.Context, data []byte) (token string, err error) {
	token = rand.Text()
	return token, s.Node.Set(ctx, key(token), data, kv.TTL(s.Idle), kv.Once(kv.NewRequestID()))
}

// Get returns the data and prolongs the session. kv.ErrNotFound means that it has ended.
func (s Sessions) Get(ctx context.Context, token string) ([]byte, error) {
	it, err := s.Node.Touch(ctx, key(token), s.Idle)
	return it.Value, err
}

// Change replaces the data by what f makes of it, and prolongs the session. f may run again.
func (s Sessions) Change(ctx context.Context, token string, f func([]byte) []byte) error {
	_, err := s.Node.Update(ctx, key(token), func(old kv.Item, b *kv.Batch) error {
		if !old.Exists() {
			return kv.ErrNotFound // a Set would undo the logout
		}
		b.Set(old.Key, f(old.Value), kv.TTL(s.Idle)) // without TTL it would never expire
		return nil
	})
	return err
}

// End ends a session on all nodes.
func (s Sessions) End(ctx context.Context, token string) error {
	return s.Node.Delete(ctx, key(token), kv.Once(kv.NewRequestID()))
}
