package kvhost_test

import (
	"context"
	"log"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
)

// A server of your own can have TLS, show the status while the host is not ready, and admit kvctl
// by the cluster's secret.
func ExampleHost_Admin() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	o := kvhost.Options{Dir: "data", Log: slog.Default()}

	h, err := kvhost.Open(ctx, kvhost.Recommended(o))
	if err != nil {
		log.Fatal(err)
	}
	defer h.Close()

	// Listen before Ready: operators need the status most while the host is not ready.
	mux := http.NewServeMux()
	mux.Handle("/admin/", h.Admin(kvhttp.AdminOptions{})) // for whoever has the secret
	mux.Handle("/status/", http.StripPrefix("/status", kvhttp.Status(h.Node())))
	mux.Handle("/livez", h.Health())
	mux.Handle("/readyz", h.Health())
	server := &http.Server{Addr: "10.0.0.1:8001", Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	defer server.Close()
	go func() { log.Print(server.ListenAndServeTLS("cert.pem", "key.pem")) }()

	if err := h.Ready(ctx); err != nil {
		log.Print(err) // keep running, so that kvctl can reach this host
	}
	<-ctx.Done()
}
