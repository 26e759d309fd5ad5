package main

import (
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
)

func TestMailsOutlastAHost(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		must := func(err error) {
			if t.Helper(); err != nil {
				t.Fatal(err)
			}
		}
		c, ctx := kvtest.NewHosts(t, 3), t.Context()
		must(users.Prepare(ctx, c.Node(0)))
		must(signUp(ctx, c.Node(0), "ann@example.com"))
		c.Kill(0)

		n, sent := c.Node(1), make(chan string, 10)
		must(start(ctx, n, func(to, text string) error { sent <- to + " " + text; return nil }))
		if got := <-sent; got != "ann@example.com welcome" {
			t.Fatal(got)
		}

		for s, err := range reports.Schedules(n.Reader(ctx)) { // do not wait until nine o'clock
			must(err)
			must(n.Transact(ctx, func(tx *kv.Tx) error { return reports.RunNow(tx, s.JobID) }))
		}
		if got := <-sent; got != "boss@example.com users: 1" {
			t.Fatal(got)
		}
	})
}
