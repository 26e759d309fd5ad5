// Webhooks delivers the events of tenants to their endpoints. It keeps its records in kvtable, and
// its deliveries in kvqueue. It starts as one process:
//
//	go run -C examples ./webhooks
//
// README.md lists its requests, and starts it on three hosts.
package main

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
)

func main() {
	o := kvhost.Options{Cluster: "webhooks", WaitForAllPeers: true, RaiseLevelAfter: time.Hour,
		Logger: kv.SlogLogger(slog.Default()), Node: kv.Options{Sync: kv.SyncAlways}}
	flag.StringVar(&o.ID, "id", "a", "this host, by its ID in -peers")
	dir := flag.String("dir", "data", "directory in which each host keeps a folder")
	peers := flag.String("peers", "a=127.0.0.1:7001", "all hosts: a=HOST:PORT,b=HOST:PORT,…")
	addr := flag.String("http", "127.0.0.1:8001", "address for clients")
	flag.Parse()
	o.Dir, o.Peers = filepath.Join(*dir, o.ID), strings.Split(*peers, ",")

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	if err := run(ctx, o, *addr); err != nil {
		fmt.Fprintln(os.Stderr, "webhooks:", err)
		os.Exit(1)
	}
}

// run is the service, until ctx ends.
func run(ctx context.Context, o kvhost.Options, addr string) error {
	h, err := kvhost.Open(ctx, o)
	if err != nil {
		return err
	}
	defer h.Close() // running jobs go back to their queue, and primaries hand over
	s := Service{h.Node(), post}
	if err := h.Ready(ctx); err != nil {
		return err
	} else if err := s.start(ctx); err != nil {
		return err
	}

	mux := s.api()
	mux.Handle("/readyz", h.Health())
	mux.Handle("/admin/", h.Admin(kvhttp.AdminOptions{Token: os.Getenv("KVCTL_TOKEN")}))
	server := &http.Server{Addr: addr, Handler: mux, ReadHeaderTimeout: 10 * time.Second,
		BaseContext: func(net.Listener) context.Context { return ctx }} // so the feeds end
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	slog.Info("serving", "address", addr)
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	end, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
	defer cancel()
	return server.Shutdown(end)
}

// post sends an event to an endpoint. It follows no redirect.
func post(ctx context.Context, url, id string, body []byte) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Idempotency-Key", id)
	answer, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		return err
	}
	if _ = answer.Body.Close(); answer.StatusCode/100 != 2 {
		return fmt.Errorf("the endpoint has answered %d", answer.StatusCode)
	}
	return nil
}
