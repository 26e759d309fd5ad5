package kvhost_test

import (
	"context"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/hessonite/kv/kvhost"
)

// The same program runs on the hosts a, b and c.
func ExampleOpen() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	h, err := kvhost.Open(ctx, kvhost.Recommended(kvhost.Options{
		Cluster: "orders",
		Dir:     "/var/lib/orders",
		Peers:   []string{"a=a.example:7000", "b=b.example:7000", "c=c.example:7000"},
		Log:     slog.Default(),
	}))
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
