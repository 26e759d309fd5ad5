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
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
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
	api := func(n *kv.Node) http.Handler { return Service{n}.api() }
	admin, metrics := kvhttp.AdminOptions{Token: os.Getenv("KVCTL_TOKEN")}, prometheus.NewRegistry()
	all := parts(post)
	if c.ops == "" {
		all = append(all, kvhost.Serve(c.http, admin, api))
	} else {
		all = append(all, kvhost.Serve(c.http, kvhttp.AdminOptions{}, api),
			kvhost.Serve(c.ops, admin, operators(c.password, metrics)))
	}
	if c.archive != nil {
		all = append(all, kvarchive.Part(c.archive, c.cuts))
	}
	h, err := kvhost.Start(ctx, c.host, all...)
	if err != nil {
		return err
	}
	measure(metrics, h)
	<-ctx.Done()
	return h.Close() // requests finish, running jobs go back to their queue, and primaries hand over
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
