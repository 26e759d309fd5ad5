package kvscs

import (
	"context"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/internal/adapt"
)

// Store implements Store, CtxStore, IterableStore and IterableCtxStore of package scs. Its methods
// are safe for concurrent use.
type Store struct {
	node    *kv.Node
	secrets *adapt.Secrets
	listed  listing
}

// New returns a store. All stores of a cluster that have the same name share their sessions.
func New(n *kv.Node, name string) *Store {
	return &Store{node: n, secrets: adapt.NewSecrets(n, "scs", name)}
}

// FindCtx returns the data of a session. A token that is unknown, expired or malformed is no error.
func (s *Store) FindCtx(ctx context.Context, token string) (data []byte, found bool, err error) {
	return s.secrets.Get(ctx, token)
}

// CommitCtx sets the data of a session, and its expiry by the cluster's time. An expiry in the
// past ends the session. So does the zero time. For a session that was ended within the last day,
// it does nothing: the request began before the logout.
func (s *Store) CommitCtx(ctx context.Context, token string, data []byte, expiry time.Time) error {
	if !expiry.After(s.node.Now()) {
		return s.DeleteCtx(ctx, token)
	}
	return s.secrets.SaveSession(ctx, s.placeOf(token), data, kv.ExpireAt(expiry))
}

// DeleteCtx ends a session for good, if there is one.
func (s *Store) DeleteCtx(ctx context.Context, token string) error {
	return s.secrets.EndSession(ctx, s.placeOf(token))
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
