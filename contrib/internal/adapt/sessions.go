package adapt

import (
	"context"
	"strings"
	"time"

	"github.com/hessonite/kv"
)

// endedFor is how long a logout is remembered. It outlasts the requests that were under way.
const endedFor = 24 * time.Hour

// endedKey returns the key that says that a session has ended.
func (s *Secrets) endedKey(p Place) []byte {
	return append([]byte(strings.TrimSuffix(s.Hashed, "/")+"ended/"), p.Hashed[len(s.Hashed):]...)
}

// SaveSession sets the value of a session. If EndSession has ended it within the last day, it does
// nothing: the request that saves it began before the logout.
func (s *Secrets) SaveSession(
	ctx context.Context, p Place, value []byte, opts ...kv.WriteOption,
) error {
	return s.Change(ctx, p, s.endedKey(p), func(c Change) {
		if !c.Marked {
			c.Set(value, opts...)
		}
	})
}

// EndSession deletes a session for good, if there is one.
func (s *Secrets) EndSession(ctx context.Context, p Place) error {
	return s.Change(ctx, p, nil, func(c Change) {
		if c.Delete() { // a logout must work in a full store, and frees as much as it takes
			c.Tx.Set(s.endedKey(p), nil, kv.TTL(endedFor), kv.Reserved())
		}
	})
}
