package compat

import (
	"context"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/kvscs"
)

// checkSessions finds each session of package kvscs, and logs it out. It renews every second one
// before that, which moves a session from below level 9 to the hash of its token.
func (s *State) checkSessions(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	store := kvscs.New(n, "shop")
	has := func(token, want string) {
		data, found, err := store.FindCtx(ctx, token)
		if string(data) != want || !found || err != nil {
			t.Errorf("the session %s has %q, %v, %v; want %q", token, data, found, err, want)
		}
	}
	for i, token := range s.Sessions {
		has(token, token)
		if i%2 == 1 {
			must(t, store.CommitCtx(ctx, token, []byte("renewed"), time.Now().Add(time.Hour)))
			has(token, "renewed")
		}
		must(t, store.DeleteCtx(ctx, token))
		if _, found, err := store.FindCtx(ctx, token); found || err != nil {
			t.Errorf("after its logout, the session %s is found: %v, %v", token, found, err)
		}
	}
}
