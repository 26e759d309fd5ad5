package kvhost_test

import (
	"context"
	"flag"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
)

// A host in production has a log, an address for operators, and a continuous backup.
func Example_production() {
	id := flag.String("id", "", "this host, by its ID in -peers")
	dir := flag.String("dir", "", "directory for this host's data")
	peers := flag.String("peers", "", "all hosts, as ID=HOST:PORT,…")
	operators := flag.String("http", "127.0.0.1:8001", "address for operators")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := runHost(ctx, *id, *dir, *operators, strings.Split(*peers, ",")); err != nil {
		log.Fatal(err)
	}
}

func runHost(ctx context.Context, id, dir, operators string, peers []string) error {
	h, err := kvhost.Open(ctx, kvhost.Recommended(kvhost.Options{
		Cluster: "orders", ID: id, Dir: dir, Peers: peers, Log: slog.Default(),
	}))
	if err != nil {
		return err
	}
	defer h.Close() // a primary hands over first
	n := h.Node()

	// Listen before Ready: operators need the status most while the host is not ready.
	l, err := net.Listen("tcp", operators)
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.Handle("/admin/", h.Admin(kvhttp.AdminOptions{})) // for whoever has the secret
	mux.Handle("/status/", http.StripPrefix("/status", kvhttp.Status(n)))
	mux.Handle("/livez", h.Health())
	mux.Handle("/readyz", h.Health())
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	defer server.Close()
	go server.Serve(l)

	// If Ready asks for an operator, keep running, so that kvctl can reach this host.
	for err := h.Ready(ctx); err != nil; err = h.Ready(ctx) {
		select {
		case <-ctx.Done():
			return err
		case <-time.After(5 * time.Second):
			slog.Error("not ready", "error", err)
		}
	}
	n.Go(func(ctx context.Context) {
		store := kvarchive.Dir("/mnt/archive") // one directory that all hosts share
		if err := kvarchive.Run(ctx, n, store, kvarchive.Options{}); ctx.Err() == nil {
			slog.Error("the archive has stopped", "error", err)
		}
	})
	return serveClients(ctx, n) // prepares tables, runs jobs, and answers until ctx ends
}

func serveClients(ctx context.Context, n *kv.Node) error {
	_, err := n.Add(ctx, []byte("starts"), 1)
	if err == nil {
		<-ctx.Done()
	}
	return err
}
