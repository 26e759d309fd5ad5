package kvscs

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/internal/adapt"
)

// Store implements Store, CtxStore, IterableStore and IterableCtxStore of package scs. Its methods
// are safe for concurrent use.
type Store struct {
	node   *kv.Node
	gate   *adapt.Gate
	prefix string
}

// New returns a store. All stores of a cluster that have the same name share their sessions.
func New(n *kv.Node, name string) *Store {
	return &Store{n, adapt.NewGate(n), adapt.Prefix("scs", name)}
}

func (s *Store) key(token string) []byte { return []byte(s.prefix + token) }

// fits is false for a token that cannot have been stored. Clients may send any token.
func (s *Store) fits(token string) bool { return len(s.prefix)+len(token) <= kv.MaxKeySize }

// FindCtx returns the data of a session. A token that is unknown, expired or malformed is no error.
func (s *Store) FindCtx(ctx context.Context, token string) (data []byte, found bool, err error) {
	if !s.fits(token) {
		return nil, false, nil
	}
	key := s.key(token)
	err = s.gate.Read(ctx, key, func(ctx context.Context) (err error) {
		data, err = s.node.Get(ctx, key, kv.Linearizable())
		return err
	})
	if errors.Is(err, kv.ErrNotFound) {
		return nil, false, nil
	}
	return data, err == nil, err
}

// CommitCtx sets the data of a session, and its expiry by the cluster's time. An expiry in the
// past ends the session. So does the zero time.
func (s *Store) CommitCtx(ctx context.Context, token string, data []byte, expiry time.Time) error {
	if !expiry.After(s.node.Now()) {
		return s.DeleteCtx(ctx, token)
	}
	key := s.key(token)
	return s.gate.Write(ctx, key, func(ctx context.Context) error {
		return s.node.Set(ctx, key, data, kv.ExpireAt(expiry))
	})
}

// DeleteCtx ends a session, if there is one.
func (s *Store) DeleteCtx(ctx context.Context, token string) error {
	if !s.fits(token) {
		return nil
	}
	key := s.key(token)
	return s.gate.Write(ctx, key, func(ctx context.Context) error {
		return s.node.Delete(ctx, key)
	})
}

// AllCtx returns the data of all sessions by their tokens. Without sessions the map is empty, and
// not nil. It is no snapshot: a session that begins or ends meanwhile may be in it or not.
func (s *Store) AllCtx(ctx context.Context) (map[string][]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	ctx, cancel := adapt.Bound(ctx)
	defer cancel()
	all := map[string][]byte{}
	for it, err := range s.node.Scan(ctx, []byte(s.prefix), kv.Linearizable()) {
		if err != nil {
			return nil, err
		}
		all[string(it.Key[len(s.prefix):])] = it.Value
	}
	return all, nil
}

// Find is FindCtx without a context.
func (s *Store) Find(token string) (data []byte, found bool, err error) {
	return s.FindCtx(context.Background(), token)
}

// Commit is CommitCtx without a context.
func (s *Store) Commit(token string, data []byte, expiry time.Time) error {
	return s.CommitCtx(context.Background(), token, data, expiry)
}

// Delete is DeleteCtx without a context.
func (s *Store) Delete(token string) error { return s.DeleteCtx(context.Background(), token) }

// All is AllCtx without a context.
func (s *Store) All() (map[string][]byte, error) { return s.AllCtx(context.Background()) }
