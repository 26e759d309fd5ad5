//go:build heavy

package kvtest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

func withParts(parts ...kv.Part) kvtest.Option {
	return kvtest.WithHostOptions(func(_ int, o *kvhost.Options) { o.Parts = parts })
}

// The list is in the worst order, and has a server, which must not listen.
func TestEachHostRunsThePartsAtEachStart(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		type ticket struct{ ID, Org string }
		tickets := kvtable.New("tickets", func(t ticket) kvtable.Key { return kvtable.K(t.ID) })
		byOrg := tickets.Index("org", func(t ticket) kvtable.Key { return kvtable.K(t.Org) })
		digests, counts := kvqueue.New[string]("digests", kvqueue.Options{}), make(chan int)
		digest := func(ctx context.Context, n *kv.Node, j *kvqueue.Job[string]) error {
			count, err := byOrg.Count(n.Reader(ctx), kvtable.Query{Prefix: kvtable.K(j.Value)})
			if errors.Is(err, kvtable.ErrBuilding) {
				t.Error("a job runs before the table is prepared")
			} else if err == nil {
				select {
				case counts <- count:
				case <-ctx.Done():
				}
			}
			return err
		}
		c := kvtest.NewHosts(t, 3, withParts(
			kvhost.Serve("no port", kvhttp.AdminOptions{}, nil),
			kvqueue.Worker(digests, 1, digest),
			kvqueue.Periodic(digests, "all", kvqueue.Schedule{Every: time.Second}, "acme"),
			tickets))
		for want, id := range []string{"1", "2"} {
			err := c.Node(want).Transact(t.Context(),
				func(tx *kv.Tx) error { return tickets.Insert(tx, ticket{id, "acme"}) })
			if err != nil {
				t.Fatal(err)
			}
			c.Kill(want)
			c.Restart(0, 1, 2)
			for got := 0; got != want+1; {
				select {
				case got = <-counts:
				case <-time.After(2 * time.Minute):
					t.Fatalf("no digest has counted %d tickets", want+1)
				}
			}
		}
	})
}

func TestFullStoreDelaysOnlyTheSchedule(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		q := kvqueue.New[int]("q", kvqueue.Options{})
		var parts []kv.Part
		c := kvtest.NewHosts(t, 1,
			kvtest.WithHostOptions(func(_ int, o *kvhost.Options) { o.Parts = parts }))
		c.FillDisk(0, 200<<20)
		parts = append(parts, kvqueue.Periodic(q, "p", kvqueue.Schedule{Cron: "@daily"}, 0))
		c.Restart(0)
		for want := range 2 {
			time.Sleep(15 * time.Second)
			if got, err := kv.Collect(q.Schedules(c.Node(0).Reader(t.Context()))); len(got) != want {
				t.Fatalf("got %v and %v, want %d schedules", got, err, want)
			}
			c.HealDisk(0)
		}
	})
}

func TestStopWaitsForALongGrace(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		q := kvqueue.New[int]("q", kvqueue.Options{Grace: 70 * time.Second})
		began := make(chan struct{})
		c := kvtest.NewHosts(t, 1, withParts(kvqueue.Worker(q, 1,
			func(ctx context.Context, _ *kv.Node, _ *kvqueue.Job[int]) error {
				close(began)
				<-ctx.Done()
				return nil
			})))
		err := c.Node(0).Transact(t.Context(), func(tx *kv.Tx) error { return q.Put(tx, 1) })
		if err != nil {
			t.Fatal(err)
		}
		<-began
		stopping := time.Now()
		if c.Stop(0); time.Since(stopping) < 70*time.Second {
			t.Errorf("the host has stopped after %v", time.Since(stopping))
		}
	})
}
