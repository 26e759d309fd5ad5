package main

import (
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
)

func TestMailsOutlastAHost(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		must := func(err error) {
			if t.Helper(); err != nil {
				t.Fatal(err)
			}
		}
		ctx, sent := t.Context(), make(chan string, 10)
		send = func(to, text string) error { sent <- to + " " + text; return nil }
		await := func(want string) {
			for got := ""; got != want; {
				select {
				case got = <-sent:
				case <-time.After(time.Minute):
					t.Fatal("this mail is missing: ", want)
				}
			}
		}
		c := kvtest.NewHosts(t, 3,
			kvtest.WithHostOptions(func(_ int, o *kvhost.Options) { o.Parts = parts }))
		_, err := signUp(ctx, c.Node(0), "ann@example.com")
		must(err)
		c.Kill(0)
		await("ann@example.com welcome")

		n := c.Node(1)
		all, err := kv.Collect(reports.Schedules(n.Reader(ctx))) // do not wait until nine o'clock
		must(err)
		must(n.Transact(ctx, func(tx *kv.Tx) error { return reports.RunNow(tx, all[0].JobID) }))
		await("boss@example.com users: 1")
	})
}
