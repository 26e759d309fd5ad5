package kvhost_test

import (
	"context"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/transport"
)

// The same program runs on the machines a, b and c, with the same HESSONITE_SECRET. Each host's ID
// is its machine's host name.
func ExampleStart_cluster() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	h, err := kvhost.Start(ctx, kvhost.Options{
		Cluster: "orders",
		Dir:     "/var/lib/orders",
		Peers:   []string{"a=a.example:7000", "b=b.example:7000", "c=c.example:7000"},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer h.Close() // a primary hands over
	<-ctx.Done()
}

// The host a has a certificate in place of the shared secret, and encrypts its directory.
func ExampleStart_certificatesAndEncryption() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	key, err := os.ReadFile("/run/secrets/store.key") // from: head -c 32 /dev/urandom
	if err != nil {
		log.Fatal(err)
	}
	h, err := kvhost.Start(ctx, kvhost.Options{
		Cluster:  "orders",
		ID:       "a",
		Dir:      "/var/lib/orders",
		Peers:    []string{"a=a.example:7000", "b=b.example:7000", "c=c.example:7000"},
		TLSFiles: transport.TLSFiles{CAFile: "ca.pem", CertFile: "a.pem", KeyFile: "a.key"},
		Node:     kv.Options{EncryptionKey: key},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer h.Close()
	<-ctx.Done()
}

// One port has the service's routes, the probes /livez and /readyz, and the admin API for kvctl.
func ExampleServe() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	routes := func(n *kv.Node) http.Handler {
		mux := http.NewServeMux()
		mux.HandleFunc("POST /visits", func(w http.ResponseWriter, r *http.Request) {
			_, err := n.Add(r.Context(), []byte("visits"), 1)
			w.WriteHeader(kvhttp.StatusCode(err))
		})
		return mux
	}
	admin := kvhttp.AdminOptions{Token: os.Getenv("KVCTL_TOKEN")}
	h, err := kvhost.Start(ctx, kvhost.Options{Dir: "data"}, kvhost.Serve(":8080", admin, routes))
	if err != nil {
		log.Fatal(err)
	}
	defer h.Close() // running requests finish first
	<-ctx.Done()
}
