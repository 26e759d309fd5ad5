// Example is a service that uses each adapter. The same program runs on three hosts:
//
//	example -id n1 -peers n1=10.0.0.1:7001,n2=10.0.0.2:7001,n3=10.0.0.3:7001 -dir data
//
// Each library has a file, and a path such as /scs. ../README.md starts three hosts on one machine.
// The tests of this module try the adapters with the real libraries.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
)

// host is what the examples need of a kvhost.Host.
type host interface{ Node() *kv.Node }

func main() {
	id := flag.String("id", "", "this host, by its ID in -peers")
	peers := flag.String("peers", "", "all three hosts: n1=HOST:PORT,n2=HOST:PORT,n3=HOST:PORT")
	dir := flag.String("dir", "", "directory for this host's data")
	addr := flag.String("http", "127.0.0.1:8001", "address for clients")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	clients, err := net.Listen("tcp", *addr)
	if err == nil {
		err = run(ctx, clients, kvhost.Recommended(kvhost.Options{
			Cluster: "shop", ID: *id, Dir: *dir, Peers: strings.Split(*peers, ","),
			Log: slog.Default(),
		}))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "example:", err)
		os.Exit(1)
	}
}

// run is the service, until ctx ends.
func run(ctx context.Context, clients net.Listener, o kvhost.Options) error {
	h, err := kvhost.Open(ctx, o)
	if err != nil {
		return err
	}
	defer h.Close()
	if err := h.Ready(ctx); err != nil {
		return err
	}

	stopLocked, err := withLocker(h)
	if err != nil {
		return err
	}
	defer stopLocked()
	stopElected, err := withElector(h)
	if err != nil {
		return err
	}
	defer stopElected()
	magic, stopMagic := withCertmagic(h, localIssuer{})
	defer stopMagic()

	mux := http.NewServeMux()
	mux.Handle("/scs", withSCS(h))
	mux.Handle("/fiber", withFiber(h))
	mux.Handle("/httprate", withHTTPRate(h, http.HandlerFunc(hello)))
	mux.Handle("/limiter", withLimiter(h, http.HandlerFunc(hello)))
	mux.Handle("/gocron", showRuns(h))
	mux.Handle("/certmagic", showCertificate(magic))
	return serve(ctx, clients, mux)
}

func hello(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "hello") }

// serve answers requests until ctx ends, and then finishes those that are under way.
func serve(ctx context.Context, clients net.Listener, handler http.Handler) error {
	server := &http.Server{Handler: handler, ReadHeaderTimeout: 10 * time.Second}
	served := make(chan error, 1)
	go func() { served <- server.Serve(clients) }()
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	err := errors.Join(server.Shutdown(ctx), server.Close())
	<-served
	return err
}
