// Webhooks delivers the events of tenants to their endpoints. It keeps its records in kvtable, and
// its deliveries in kvqueue. It starts as one process:
//
//	go run -C examples ./webhooks
//
// README.md lists its requests, and starts it on three hosts as in production.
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
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	c, err := configure(flag.CommandLine, os.Args[1:])
	if err == nil {
		err = run(ctx, c)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "webhooks:", err)
		os.Exit(1)
	}
}

// run is the service, until ctx ends.
func run(ctx context.Context, c config) error {
	h, err := kvhost.Open(ctx, c.host)
	if err != nil {
		return err
	}
	defer h.Close() // running jobs go back to their queue, and primaries hand over
	parts, ctx := errgroup.WithContext(ctx)
	if c.ops != "" { // at once: operators need the status most while the host is not ready
		parts.Go(func() error { return serve(ctx, c.ops, operators(h, c.password)) })
	}
	parts.Go(func() error {
		s := Service{h.Node(), post}
		// If Ready asks for an operator, keep running, so that kvctl can reach this host.
		for err := h.Ready(ctx); err != nil; err = h.Ready(ctx) {
			select {
			case <-ctx.Done():
				return err
			case <-time.After(5 * time.Second):
				slog.Error("not ready", "error", err)
			}
		}
		if err := s.start(ctx); err != nil {
			return err
		}
		if c.archive != nil {
			s.n.Go(func(ctx context.Context) {
				err := kvarchive.Run(ctx, s.n, c.archive, c.cuts)
				if ctx.Err() == nil {
					slog.Error("the archive has stopped", "error", err)
				}
			})
		}
		mux := s.api()
		mux.Handle("/readyz", h.Health())
		if c.ops == "" {
			mux.Handle("/admin/", admin(h))
		}
		return serve(ctx, c.http, mux)
	})
	return parts.Wait()
}

// serve answers requests until ctx ends, and then waits for those that are running.
func serve(ctx context.Context, addr string, h http.Handler) error {
	server := &http.Server{Addr: addr, Handler: h, ReadHeaderTimeout: 10 * time.Second,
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
	_ = answer.Body.Close()
	if answer.StatusCode/100 != 2 {
		return fmt.Errorf("the endpoint has answered %d", answer.StatusCode)
	}
	return nil
}
