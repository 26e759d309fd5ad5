//go:build heavy

package kvtest_test

import (
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

func TestRoundTripsOfAWorker(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		const trip = 10 * time.Millisecond
		c := kvtest.NewHosts(t, 3)
		worker := c.AddWorker()
		c.Ready(worker)
		ctx, n := t.Context(), c.Node(worker)
		articles := kvtable.New("articles", func(a article) kvtable.Key { return kvtable.K(a.ID) })
		err := n.Transact(ctx, func(tx *kv.Tx) error { return articles.Put(tx, article{}) })
		if err != nil {
			t.Fatal(err)
		}
		for host := range 3 {
			c.SlowLink(worker, host, trip)
		}
		takes := func(name string, trips time.Duration, f func() error) {
			began := time.Now()
			if err := f(); err != nil || time.Since(began)/trip != trips {
				t.Errorf("%s: got %v after %v, want %v", name, err, time.Since(began), trips*trip)
			}
		}
		takes("Stats", 1, func() error {
			return failure(kvqueue.New[int]("jobs", kvqueue.Options{}).Stats(ctx, n))
		})
		takes("Update", 2, func() error {
			return n.Transact(ctx, func(tx *kv.Tx) error {
				return failure(articles.Update(tx, kvtable.K(0), func(*article) error { return nil }))
			})
		})
	})
}
