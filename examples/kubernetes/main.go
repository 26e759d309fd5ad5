// Kubernetes is a small service for a StatefulSet. All pods run the same command, and each takes
// its ID from its host name. Clients read and write keys over HTTP, at any pod.
// README.md says how to deploy it.
package main

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/transport"
)

// requestTimeout is longer than a failover, so that clients see a pause and no error.
const requestTimeout = 10 * time.Second

func main() {
	o := kvhost.Options{
		Cluster: "store", Log: slog.Default(), Node: kv.Options{Patience: requestTimeout},
	}
	flag.StringVar(&o.Listen, "listen", ":7000", "address for the other hosts")
	flag.StringVar(&o.Dir, "dir", "", "directory for this host's data")
	peers := flag.String("peers", "", "all hosts: HOSTNAME=ADDRESS:PORT,…")
	addr := flag.String("http", "127.0.0.1:8080", "address for clients and probes")
	admin := flag.String("admin", "127.0.0.1:8081", "address for kvctl")
	flag.StringVar(&o.Node.StatusURL, "status-url", "", "where browsers find this host's /status/")
	ca := flag.String("ca", "", "in place of HESSONITE_SECRET: file with the authority")
	cert := flag.String("cert", "", "file with this host's certificate")
	key := flag.String("key", "", "file with its key")
	flag.Parse()
	o = kvhost.Recommended(o)
	o.Peers = strings.Split(*peers, ",")
	o.TLSFiles = transport.TLSFiles{CAFile: *ca, CertFile: *cert, KeyFile: *key}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, o, *addr, *admin); err != nil {
		fmt.Fprintln(os.Stderr, "store:", err)
		os.Exit(1)
	}
}

// run serves until ctx ends. It does not wait for Ready: the probes need an answer before that.
func run(ctx context.Context, o kvhost.Options, addr, adminAddr string) error {
	h, err := kvhost.Open(ctx, o)
	if err != nil {
		return err
	}
	defer func() {
		if err := h.Close(); err != nil {
			slog.Warn("the host did not close cleanly", "error", err)
		}
	}()

	server := newServer(addr, handler(h))
	defer server.Close()
	failed := make(chan error, 2)
	go func() { failed <- server.ListenAndServe() }()
	// Without a token, the handler admits whoever has the cluster's secret.
	admin := newServer(adminAddr, h.Admin(kvhttp.AdminOptions{Token: os.Getenv("KVCTL_TOKEN")}))
	defer admin.Close()
	go func() { failed <- admin.ListenAndServe() }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	end, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
	defer cancel()
	return server.Shutdown(end) // before the host closes: requests under way need it
}

func newServer(addr string, h http.Handler) *http.Server {
	return &http.Server{
		Addr:         addr,
		Handler:      h,
		ReadTimeout:  2 * requestTimeout,
		WriteTimeout: 3 * requestTimeout,
		IdleTimeout:  time.Minute,
	}
}
