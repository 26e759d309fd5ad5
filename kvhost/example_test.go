package kvhost_test

import (
	"context"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
)

// The same program runs on the hosts a, b and c.
func ExampleOpen() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	h, err := kvhost.Open(ctx, kvhost.Options{
		Cluster: "orders",
		Dir:     "/var/lib/orders",
		Peers:   []string{"a=a.example:7000", "b=b.example:7000", "c=c.example:7000"},
		Logger:  kv.SlogLogger(slog.Default()),
		Node:    kv.Options{Sync: kv.SyncAlways}, // so that writes survive a loss of power

		WaitForAllPeers: true,      // so that emptied peers never create a second cluster
		RaiseLevelAfter: time.Hour, // so that an upgrade finishes by itself
	})
	if err != nil {
		log.Fatal(err)
	}
	defer h.Close()

	if err := h.Ready(ctx); err != nil {
		log.Print(err) // names each peer that is missing, and why
		return
	}
	log.Print(h.Node().Add(ctx, []byte("starts"), 1))
	<-ctx.Done()
}
