package compat

import (
	"context"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/kvscs"
)

// checkSessions finds each session of package kvscs, and logs it out.
func (s *State) checkSessions(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	store := kvscs.New(n, "shop")
	for _, token := range s.Sessions {
		data, found, err := store.FindCtx(ctx, token)
		if string(data) != token || !found || err != nil {
			t.Errorf("the session %s has %q, %v, %v", token, data, found, err)
		}
		must(t, store.DeleteCtx(ctx, token))
		if _, found, err := store.FindCtx(ctx, token); found || err != nil {
			t.Errorf("after its logout, the session %s is found: %v, %v", token, found, err)
		}
	}
}
