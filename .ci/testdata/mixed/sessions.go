// Orders for the sessions of package kvscs. The data of a session is its token.

package main

import (
	"context"
	"time"

	"github.com/hessonite/kv/contrib/kvscs"
	"github.com/hessonite/kv/kvhost"
)

func init() {
	orders["login"] = func(ctx context.Context, h *kvhost.Host, token string) (any, error) {
		expiry := time.Now().Add(time.Hour)
		return nil, kvscs.New(h.Node(), "shop").CommitCtx(ctx, token, []byte(token), expiry)
	}
	orders["logout"] = func(ctx context.Context, h *kvhost.Host, token string) (any, error) {
		return nil, kvscs.New(h.Node(), "shop").DeleteCtx(ctx, token)
	}
	orders["session"] = func(ctx context.Context, h *kvhost.Host, token string) (any, error) {
		data, found, err := kvscs.New(h.Node(), "shop").FindCtx(ctx, token)
		return found && string(data) == token, err
	}
}

// hasSession asks each peer.
func (s *site) hasSession(token string, want bool) {
	for _, id := range peerIDs {
		s.expect(id, "session "+token, want)
	}
}

// shareSessions lets each of two hosts begin, renew and end a session of each.
func (s *site) shareSessions(one, other string) {
	pair := []string{one, other}
	for _, begins := range pair {
		for _, renews := range pair {
			for _, ends := range pair {
				token := "token-" + begins + renews + ends
				s.do(begins, "login "+token)
				s.hasSession(token, true)
				s.do(renews, "login "+token)
				s.do(ends, "logout "+token)
				s.hasSession(token, false)
			}
		}
	}
}
