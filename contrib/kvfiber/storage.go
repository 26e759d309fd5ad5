package kvfiber

import (
	"context"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/internal/adapt"
)

// Storage implements fiber.Storage. Its methods are safe for concurrent use. They keep no key or
// value that they are given, so Fiber may reuse its buffers.
type Storage struct {
	node    *kv.Node
	secrets *adapt.Secrets
	// ofSessions says that a deleted key cannot be set again.
	ofSessions bool
}

// Sessions returns a storage for the session middleware. A session that was deleted stays so for a
// day, even if a request that began before the logout saves it. It has the same keys as a storage
// of New with that name, so a service can change over without ending its sessions.
func Sessions(n *kv.Node, name string) *Storage {
	s := New(n, name)
	s.ofSessions = true
	return s
}

// New returns a storage in which a deleted key can be set again, as a cache needs it. For sessions,
// use [Sessions]. All storages of a cluster that have the same name share their keys. Give each
// middleware a name of its own.
func New(n *kv.Node, name string) *Storage {
	return &Storage{node: n, secrets: adapt.NewSecrets(n, "fiber", name)}
}

// GetWithContext returns the value of a key, or nil and no error if it has none.
func (s *Storage) GetWithContext(ctx context.Context, key string) ([]byte, error) {
	value, _, err := s.secrets.Get(ctx, key)
	return value, err
}

// SetWithContext sets a value that expires after ttl: never if that is zero, and at once if it is
// negative. It ignores an empty key or value, as Fiber requires.
func (s *Storage) SetWithContext(
	ctx context.Context, key string, value []byte, ttl time.Duration,
) error {
	if key == "" || len(value) == 0 {
		return nil
	}
	if ttl < 0 {
		return s.DeleteWithContext(ctx, key)
	}
	var opts []kv.WriteOption
	if ttl > 0 {
		opts = append(opts, kv.TTL(ttl))
	}
	p := s.secrets.PlaceOf(key)
	if s.ofSessions {
		return s.secrets.SaveSession(ctx, p, value, opts...)
	}
	return s.secrets.Change(ctx, p, nil, func(c adapt.Change) { c.Set(value, opts...) })
}

// DeleteWithContext deletes the value of a key, if it has one.
func (s *Storage) DeleteWithContext(ctx context.Context, key string) error {
	p := s.secrets.PlaceOf(key)
	if s.ofSessions {
		return s.secrets.EndSession(ctx, p)
	}
	return s.secrets.Change(ctx, p, nil, func(c adapt.Change) { c.Delete() })
}

// ResetWithContext deletes all keys of this name, and no others. What is set meanwhile may stay.
// After an error some keys may be left: call it again.
func (s *Storage) ResetWithContext(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := adapt.Bound(ctx)
	defer cancel()
	if _, err := s.node.DeletePrefix(ctx, []byte(s.secrets.Plain)); err != nil {
		return err
	}
	_, err := s.node.DeletePrefix(ctx, []byte(s.secrets.Hashed))
	return err
}

// Get is GetWithContext without a context.
func (s *Storage) Get(key string) ([]byte, error) {
	return s.GetWithContext(context.Background(), key)
}

// Set is SetWithContext without a context.
func (s *Storage) Set(key string, value []byte, ttl time.Duration) error {
	return s.SetWithContext(context.Background(), key, value, ttl)
}

// Delete is DeleteWithContext without a context.
func (s *Storage) Delete(key string) error { return s.DeleteWithContext(context.Background(), key) }

// Reset is ResetWithContext without a context.
func (s *Storage) Reset() error { return s.ResetWithContext(context.Background()) }

// Close does nothing. The node belongs to the caller, and stays open.
func (s *Storage) Close() error { return nil }
