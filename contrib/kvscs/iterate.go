package kvscs

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"strings"
	"sync"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/internal/adapt"
)

// hashMark begins what AllCtx returns in place of a token. No token of scs has a colon.
const hashMark = "sha256:"

// AllCtx returns the data of all sessions. The store does not know their tokens, so it names each
// by a hash, which Commit and Delete accept, and Find does not. Only a session that was last
// written below feature level 9 is named by its token.
//
// Without sessions the map is empty, and not nil. It is no snapshot: a session that begins or ends
// meanwhile may be in it or not.
func (s *Store) AllCtx(ctx context.Context) (map[string][]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	bounded, cancel := adapt.Bound(ctx)
	defer cancel()
	all := map[string][]byte{}
	// Sessions move from plain keys to hashed ones, so in this order none is missed.
	for it, err := range s.node.Scan(bounded, []byte(s.secrets.Plain), kv.Linearizable()) {
		if err != nil {
			return nil, err
		}
		all[string(it.Key[len(s.secrets.Plain):])] = it.Value
	}
	tokens := make(map[string]string, len(all)) // by their hashed keys
	for token := range all {
		tokens[string(s.secrets.PlaceOf(token).Hashed)] = token
	}
	for it, err := range s.node.Scan(bounded, []byte(s.secrets.Hashed), kv.Linearizable()) {
		if err != nil {
			return nil, err
		}
		name, moved := tokens[string(it.Key)]
		if !moved {
			name = hashMark + string(it.Key[len(s.secrets.Hashed):])
		}
		all[name] = it.Value
	}
	s.listed.keep(ctx, all)
	return all, nil
}

// placeOf takes a token, or a name that AllCtx has returned.
func (s *Store) placeOf(token string) adapt.Place {
	token = s.listed.undoHash(token)
	hash, marked := strings.CutPrefix(token, hashMark)
	if marked && len(s.secrets.Hashed)+len(token) < kv.MaxKeySize {
		return adapt.Place{Hashed: []byte(s.secrets.Hashed + hash)}
	}
	return s.secrets.PlaceOf(token)
}

// listing has the names that AllCtx has last returned, by the hashes that scs makes of them. With
// HashTokenInStore, scs v2.9.0 hashes those names within Iterate as if they were tokens.
type listing struct {
	mu    sync.RWMutex
	names map[string]string
	calls int // of AllCtx, whose contexts have not ended
}

// keep replaces the names. They go when the contexts of all calls have ended.
func (l *listing) keep(ctx context.Context, all map[string][]byte) {
	names := make(map[string]string, len(all))
	for name := range all {
		hash := sha256.Sum256([]byte(name))
		names[base64.RawURLEncoding.EncodeToString(hash[:])] = name
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.names = names
	l.calls++
	context.AfterFunc(ctx, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.calls--
		if l.calls == 0 {
			l.names = nil
		}
	})
}

// undoHash returns the name that has this hash, or else the token as it is.
func (l *listing) undoHash(token string) string {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if name, found := l.names[token]; found {
		return name
	}
	return token
}
