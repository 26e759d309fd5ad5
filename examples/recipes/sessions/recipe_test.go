package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/examples/recipes/internal/failover"
)

func Example() {
	main()
	// Output:
	// cart: tea
	// -- the primary is gone
	// cart: tea, milk
	// logged out: true
}

func addX(data []byte) []byte { return append(data, 'x') }

func TestSessionsWithAKilledPrimary(t *testing.T) {
	failover.Test(t, 6, func(ctx context.Context, t *testing.T, g *failover.Group) {
		const idle = 6 * time.Second
		a, b := Sessions{g.A, idle}, Sessions{g.B, idle}
		begin := func() string {
			token, err := a.Begin(ctx, []byte("-"))
			failover.Check(t, err)
			return token
		}
		want := func(what, token, data string, wantErr error) {
			if got, err := b.Get(ctx, token); string(got) != data || !errors.Is(err, wantErr) {
				t.Errorf("%s: %q, %v; want %q, %v", what, got, err, data, wantErr)
			}
		}
		unused, read, changed, ended, fresh := begin(), begin(), begin(), begin(), ""
		over := time.Now().Add(idle + time.Second)
		time.Sleep(idle / 2)
		g.KillDuring(
			func() { fresh = begin() },
			func() { want("read", read, "-", nil) },
			func() { failover.Check(t, a.Change(ctx, changed, addX)) },
			func() { failover.Check(t, b.Change(ctx, changed, addX)) },
			func() { failover.Check(t, a.End(ctx, ended)) },
		)
		if err := b.Change(ctx, ended, addX); !errors.Is(err, kv.ErrNotFound) {
			t.Errorf("change after the end: %v", err)
		}
		time.Sleep(time.Until(over))
		want("unused", unused, "", kv.ErrNotFound)
		want("fresh", fresh, "-", nil)
		want("prolonged", read, "-", nil)
		want("changed", changed, "-xx", nil)
		time.Sleep(idle + time.Second)
		want("changed, then idle", changed, "", kv.ErrNotFound)
	})
}
