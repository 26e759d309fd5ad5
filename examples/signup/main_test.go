package main

import (
	"testing"

	"github.com/hessonite/kv/kvtest"
)

func TestWelcomeOutlastsAHost(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c, ctx := kvtest.NewHosts(t, 3), t.Context()
		if err := users.Prepare(ctx, c.Node(0)); err != nil {
			t.Fatal(err)
		}
		if err := signUp(ctx, c.Node(0), "ann@example.com"); err != nil {
			t.Fatal(err)
		}
		c.Kill(0)

		sent := make(chan string, 1)
		send := func(to string) error { sent <- to; return nil }
		if err := start(ctx, c.Node(1), send); err != nil {
			t.Fatal(err)
		}
		if to := <-sent; to != "ann@example.com" {
			t.Fatal(to)
		}
	})
}
