package kvlimiter

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/ulule/limiter/v3"
	"github.com/ulule/limiter/v3/drivers/store/common"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/internal/adapt"
)

// Store implements limiter.Store. Its methods are safe for concurrent use.
type Store struct {
	node   *kv.Node
	gate   *adapt.Gate
	prefix string
}

var _ limiter.Store = (*Store)(nil)

// New returns a store. All stores of a cluster that have the same name share their counts.
func New(n *kv.Node, name string) *Store {
	return &Store{n, adapt.NewGate(n), adapt.Prefix("limiter", name)}
}

func (s *Store) key(client string) []byte { return []byte(s.prefix + adapt.Digest(client)) }

// window is what a client has used. The zero value is a window that has not begun.
type window struct {
	count int64
	end   time.Time
}

func (w window) report(rate limiter.Rate, now time.Time) limiter.Context {
	if w.end.IsZero() {
		w.end = now.Add(rate.Period)
	}
	return common.GetContextFromState(now, rate, w.end, w.count)
}

func (s *Store) read(ctx context.Context, key []byte) (window, error) {
	var it kv.Item
	err := s.gate.Read(ctx, key, func(ctx context.Context) (err error) {
		it, err = s.node.Lookup(ctx, key)
		return err
	})
	if errors.Is(err, kv.ErrNotFound) {
		return window{}, nil
	}
	if err != nil {
		return window{}, err
	}
	count, err := strconv.ParseInt(string(it.Value), 10, 64)
	if err != nil {
		return window{}, fmt.Errorf("%w: %s", kv.ErrNotInteger, key)
	}
	return window{count, it.ExpiresAt}, nil
}

// Get counts one request.
func (s *Store) Get(ctx context.Context, key string, rate limiter.Rate) (limiter.Context, error) {
	return s.Increment(ctx, key, 1, rate)
}

// Increment adds to the count of a client. A count that is over the limit rises no further, so a
// flood of requests writes nothing. A window without a period never ends, as in the library's store
// for Redis.
func (s *Store) Increment(
	ctx context.Context, key string, count int64, rate limiter.Rate,
) (limiter.Context, error) {
	bounded, cancel := adapt.Bound(ctx) // for the read and the write together
	defer cancel()
	stored := s.key(key)
	w, err := s.read(ctx, stored) // Add does not tell when the window ends
	if err != nil {
		return limiter.Context{}, err
	}
	if w.count > rate.Limit && count >= 0 {
		return w.report(rate, s.node.Now()), nil
	}
	var expiry []kv.WriteOption
	if rate.Period > 0 {
		expiry = append(expiry, kv.TTL(rate.Period))
	}
	err = s.gate.Write(ctx, stored, func(context.Context) (err error) {
		w.count, err = s.node.Add(bounded, stored, count, expiry...)
		return err
	})
	if err != nil {
		return limiter.Context{}, err
	}
	if w.end.Before(s.node.Now()) { // it has ended since the read, so this count is of a new one
		w.end = time.Time{}
	}
	return w.report(rate, s.node.Now()), nil
}

// Peek returns the state of a client, and counts nothing.
func (s *Store) Peek(ctx context.Context, key string, rate limiter.Rate) (limiter.Context, error) {
	w, err := s.read(ctx, s.key(key))
	if err != nil {
		return limiter.Context{}, err
	}
	return w.report(rate, s.node.Now()), nil
}

// Reset ends the window of a client.
func (s *Store) Reset(ctx context.Context, key string, rate limiter.Rate) (limiter.Context, error) {
	stored := s.key(key)
	err := s.gate.Write(ctx, stored, func(ctx context.Context) error {
		return s.node.Delete(ctx, stored)
	})
	if err != nil {
		return limiter.Context{}, err
	}
	return window{}.report(rate, s.node.Now()), nil
}
