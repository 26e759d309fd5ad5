// Shop is a service with customers, products, orders and transfers, on a cluster that can grow.
// The same program runs on each host:
//
//	shop -id n1 -peers n1=10.0.0.1:7001,n2=10.0.0.2:7001,n3=10.0.0.3:7001 -dir data
//
// Package store has all its transactions, and README.md shows its requests.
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

	"github.com/hessonite/kv/examples/shop/store"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
)

func main() {
	o := kvhost.Options{Cluster: "shop", Spread: true, Log: slog.Default()}
	flag.StringVar(&o.ID, "id", "", "this host, by its ID in -peers")
	flag.StringVar(&o.Dir, "dir", "", "directory for this host's data")
	flag.StringVar(&o.Advertise, "advertise", "", "HOST:PORT of a further host, not in -peers")
	peers := flag.String("peers", "", "the first hosts: n1=HOST:PORT,n2=HOST:PORT,n3=HOST:PORT")
	addr := flag.String("http", "127.0.0.1:8001", "address for clients")
	flag.Parse()
	o.Peers = strings.Split(*peers, ",")

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	if err := run(ctx, kvhost.Recommended(o), *addr); err != nil {
		fmt.Fprintln(os.Stderr, "shop:", err)
		os.Exit(1)
	}
}

// run is the service, until ctx ends.
func run(ctx context.Context, o kvhost.Options, addr string) error {
	h, err := kvhost.Open(ctx, o)
	if err != nil {
		return err
	}
	defer h.Close() // its primaries hand over first

	mux := api(store.Store{Node: h.Node()})
	mux.Handle("/readyz", h.Health())
	mux.Handle("/admin/", h.Admin(kvhttp.AdminOptions{Token: os.Getenv("KVCTL_TOKEN")}))
	server := &http.Server{Addr: addr, Handler: mux, ReadTimeout: 10 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	end, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
	defer cancel()
	return server.Shutdown(end) // waits for the requests that are under way
}
