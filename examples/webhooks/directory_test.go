package main

import (
	"archive/zip"
	"context"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// testdata/557936d6.zip is a directory that this example wrote at that commit. Never write it anew.
// The tenant acme has two endpoints and three events. All have reached endpoint 1, and each has
// failed twice at endpoint 2.
func TestADirectoryOfTheEarlierRelease(t *testing.T) {
	must := func(t *testing.T, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	files, err := zip.OpenReader("testdata/557936d6.zip")
	must(t, err)
	defer files.Close()
	dir := t.TempDir()
	must(t, os.CopyFS(dir, files))
	kvtest.Bubble(t, func(t *testing.T) {
		afterItWasClosed := time.Date(2027, 1, 4, 2, 0, 0, 0, time.UTC)
		time.Sleep(time.Until(afterItWasClosed))
		const addr = "127.0.0.1:22001" // the directory knows its host by that; nothing listens
		end, err := transport.NewNetwork().Listen(
			transport.MemoryOptions{NodeID: "a", ClusterID: "webhooks", Addr: addr})
		must(t, err)
		defer end.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var posts atomic.Int32
		h, err := kvhost.Start(ctx, kvhost.Options{Cluster: "webhooks", Dir: dir,
			Peers: []string{"a=" + addr}, Transport: end,
		}, parts(func(context.Context, string, string, []byte) error {
			posts.Add(1)
			return nil
		})...)
		must(t, err)
		defer h.Close()
		s := Service{h.Node()}
		must(t, s.Publish(ctx, "acme", Event{ID: "order-1", Body: []byte("0")})) // it exists
		must(t, s.Publish(ctx, "acme", Event{ID: "order-4", Body: []byte("4")}))

		r := s.n.Reader(ctx)
		acme, err := tenantsByName.Get(r, k("acme"))
		must(t, err)
		for done := 0; done < 8; time.Sleep(100 * time.Millisecond) {
			done, err = deliveriesByStatus.Count(r, kvtable.Query{Prefix: k(acme.ID, "delivered")})
			must(t, err)
		}
		got, err := traffic.Get(r, k(acme.ID, "2", "delivered"))
		if bytes := int64(3*len(`{"total":1}`) + 1); got.Count != 4 || got.Sum != bytes {
			t.Errorf("got %+v, %v, want 4 requests with %d bytes", got, err, bytes)
		}
		if posts.Load() != 5 {
			t.Errorf("got %d requests, want 3 for old events and 2 for the new one", posts.Load())
		}
	})
}
