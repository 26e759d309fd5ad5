package expiry

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
)

// slack is more than the cluster's time can differ between two hosts.
const slack = 2 * time.Second

// IsLate reports whether Shorten would write.
//
// It is false while the primary may go by its own clock. If that clock were ahead, each call would
// prolong the entry instead, and the entry would never expire.
func IsLate(n *kv.Node, it kv.Item, ttl time.Duration) bool {
	inner := hook.NodeOf(n)
	return ttl > 0 && !it.ExpiresAt.IsZero() &&
		it.ExpiresAt.Sub(inner.Time().Latest())-slack > ttl && inner.SharesTime()
}

// Shorten makes an entry expire after ttl from now, if its expiry lies well beyond that. Its writer
// relies on no more than ttl since its last write, so that takes nothing from it. It is no error if
// the entry has changed meanwhile.
func Shorten(ctx context.Context, n *kv.Node, it kv.Item, ttl time.Duration) error {
	if !IsLate(n, it, ttl) {
		return nil
	}
	err := n.Expire(ctx, it.Key, ttl, kv.IfVersion(it.Version))
	if errors.Is(err, kv.ErrConflict) || errors.Is(err, kv.ErrNotFound) {
		return nil
	}
	return err
}
